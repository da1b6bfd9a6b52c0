/* The background task that merges a store's layers, at low CPU and I/O priority. */
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/store/merge/compact.h"
#include "fs/store/merge/store_merge.h"

#define REAP_EVERY_NS  PFS_NS_PER_S
#define RETRY_AFTER_NS (30 * PFS_NS_PER_S)
#define IDLE_EVERY_NS  (3600 * PFS_NS_PER_S) /* there may be space for a merge by then */
#define TURN_POLL_NS   (PFS_NS_PER_S / 100)

/* A merge that had to give its space to writers is no fault, if the volume reports a full disk. */
static bool is_fault(const struct pfs_store *s, int err)
{
    return err && err != PFS_EBUSY && err != PFS_ECANCELED &&
           !(err == PFS_ENOSPC && s->config.lacks_space);
}

static void report(struct pfs_store *s, int err, int last)
{
    if (is_fault(s, err))
        pfs_problem_set(s->io->problems, PFS_PROBLEM_MERGE, s, 0,
                        "layers of %s can't be merged: %s", s->dir, pfs_err_message());
    else
        pfs_problem_clear(s->io->problems, PFS_PROBLEM_MERGE, s);
    if (is_fault(s, err) && err != last)
        pfs_log_error("store", "%s: cannot merge layers, reads will get slower: %s", s->dir,
                      pfs_err_message());
    if (!err && is_fault(s, last))
        pfs_log_info("store", "%s: merging layers works again", s->dir);
}

/* --- turns of other threads ------------------------------------------------------------------- */

/* A merge may have the lock for hours, so the wait can be canceled. */
int pfs_store_await_turn(struct pfs_store *s, const atomic_bool *stop)
{
    int err = 0;

    s->turn_waiters++;
    while (!err && pthread_mutex_trylock(&s->compact_mu) != 0)
        err = stop && *stop ? pfs_fail(PFS_EBUSY, "collecting was stopped")
                            : pfs_cancel_sleep(TURN_POLL_NS);
    s->turn_waiters--;
    return err;
}

void pfs_store_end_turn(struct pfs_store *s)
{
    pfs_store_reap(s);
    pthread_mutex_unlock(&s->compact_mu);
    if (s->replaced_layers > 0)
        pfs_task_nudge(&s->compactor);
    pfs_store_compact_kick(s); /* a merge may fit now, or have been interrupted */
}

/* --- the task --------------------------------------------------------------------------------- */

static uint64_t compactor(void *arg)
{
    struct pfs_store *s = arg;
    bool more;
    int err;

    pfs_low_priority_begin();
    pfs_layer_ignore_reads(true);
    err = pfs_store_compact_one(s, &more);
    report(s, err, s->compact_error);
    s->compact_error = err;
    pfs_layer_ignore_reads(false);
    pfs_low_priority_lift(more && pfs_store_compact_is_urgent(s));
    if (more)
        return s->turn_waiters > 0 ? pfs_mono_ns() + 2 * TURN_POLL_NS : 0;
    if (s->compact_stop)
        return PFS_NEVER;
    return err                      ? pfs_mono_ns() + RETRY_AFTER_NS
           : s->replaced_layers > 0 ? pfs_mono_ns() + REAP_EVERY_NS
           : s->n_runs > 1          ? pfs_mono_ns() + IDLE_EVERY_NS
                                    : PFS_NEVER;
}

void pfs_store_compact_kick(struct pfs_store *s)
{
    if (s->compactor.started && (s->compact_error || pfs_store_compact_due(s)))
        pfs_task_wake(&s->compactor);
}

int pfs_store_compact_start(struct pfs_store *s)
{
    const struct pfs_task_config config = {s->config.workers, PFS_LANE_MERGE, compactor, s,
                                           REAP_EVERY_NS};

    /* A merge may have been unfinished when the store was closed. */
    return pfs_task_start(&s->compactor, &config, pfs_store_compact_due(s) ? 0 : PFS_NEVER);
}

void pfs_store_compact_stop(struct pfs_store *s)
{
    s->compact_stop = true;
    pfs_task_stop(&s->compactor);
    pthread_mutex_lock(&s->compact_mu); /* wait for a merge in another thread, which stops, too */
    pthread_mutex_unlock(&s->compact_mu);
    pfs_problem_clear(s->io->problems, PFS_PROBLEM_MERGE, s);
    pfs_problem_clear(s->io->problems, PFS_PROBLEM_MERGE, &s->damage);
}

bool pfs_store_compact_is_urgent(const struct pfs_store *s)
{
    return s->n_runs >= PFS_COMPACT_SLOW_FROM || s->urgent_collections > 0 ||
           (s->config.reserve && s->config.reserve->claimed);
}

unsigned pfs_store_merge_backlog(const struct pfs_store *s)
{
    if (!s->config.server)
        return s->merge_total > 0 ? s->n_runs : 0;
    if (s->served_backlog < PFS_COMPACT_SLOW_FROM)
        return 0;
    /* A pageserver that is away merges nothing. */
    return pfs_problem_exists(s->io->problems, PFS_PROBLEM_PAGESERVER, NULL) ? 0
                                                                             : s->served_backlog;
}
