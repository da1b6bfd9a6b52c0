/* The background task that merges a store's layers, at low CPU and I/O priority. */
#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/store/merge/compact.h"
#include "fs/store/merge/store_merge.h"
#include "fs/store/merge/store_reclaim.h"

#define REAP_EVERY_NS  PFS_NS_PER_S
#define RETRY_AFTER_NS (30 * PFS_NS_PER_S)
#define IDLE_EVERY_NS  (3600 * PFS_NS_PER_S) /* there may be space for a merge by then */

#define COLLECT_EVERY_NS (5 * PFS_NS_PER_S)
#define COLLECT_PART     5 /* pause for this many times as long as it took: it reads all layers */

static void report(struct pfs_store *s, int err, int last)
{
    if (err && err != PFS_EBUSY && err != PFS_ECANCELED)
        pfs_problem_set(s->io->problems, PFS_PROBLEM_MERGE, s, 0,
                        "layers of %s can't be merged: %s", s->dir, pfs_err_message());
    else
        pfs_problem_clear(s->io->problems, PFS_PROBLEM_MERGE, s);
    if (err && err != last && err != PFS_EBUSY && err != PFS_ECANCELED)
        pfs_log_error("store", "%s: cannot merge layers, reads will get slower: %s", s->dir,
                      pfs_err_message());
    if (!err && last && last != PFS_EBUSY)
        pfs_log_info("store", "%s: merging layers works again", s->dir);
}

/* --- on a disk that is nearly full ------------------------------------------------------------ */

static uint64_t rule_now(struct pfs_store *s)
{
    uint64_t hash;

    pfs_merge_lock_manifest(s);
    hash = pfs_retain_hash(&s->retain);
    pfs_merge_unlock_manifest(s);
    return hash;
}

bool pfs_store_collect_wanted(struct pfs_store *s)
{
    return s->config.reserve && !s->config.remote_io && s->config.reserve->scarce &&
           s->n_runs > 0 && s->horizon > s->config.start && s->collected != rule_now(s);
}

static void collect(struct pfs_store *s)
{
    pthread_mutex_lock(&s->compact_mu);
    if (pfs_store_collect_wanted(s)) { /* unless another thread has just done it */
        const uint64_t began_ns = pfs_mono_ns(), rule = rule_now(s);

        if (pfs_store_collect(s))
            pfs_log_debug("store", "%s: %s", s->dir, pfs_err_message());
        s->collected = rule;
        s->collect_ns =
            pfs_mono_ns() + COLLECT_EVERY_NS + COLLECT_PART * (pfs_mono_ns() - began_ns);
    }
    pthread_mutex_unlock(&s->compact_mu);
}

bool pfs_store_collect_for_writer(struct pfs_store *s)
{
    if (!s->compactor.started || !pfs_store_collect_wanted(s))
        return false;
    pfs_blocking();
    s->space_waiters++;
    collect(s);
    s->space_waiters--;
    return true;
}

/* --- near a quota ----------------------------------------------------------------------------- */

/* The upkeep task flushes, and then wakes the compactor. */
void pfs_store_reclaim(struct pfs_store *s)
{
    s->reclaim_merges = s->horizon > pfs_store_reclaimed(s);
    s->reclaimed = s->horizon;
    s->is_reclaiming = true;
    s->flush_wanted = true;
    pfs_store_upkeep_kick(s);
}

pfs_lsn pfs_store_reclaimed(struct pfs_store *s)
{
    return s->is_reclaiming ? PFS_LSN_MAX : pfs_max64(s->reclaimed, s->config.start);
}

/* --- the task --------------------------------------------------------------------------------- */

static uint64_t compactor(void *arg)
{
    struct pfs_store *s = arg;
    uint64_t next_ns, garbage_ns;
    bool more;
    int err;

    pfs_low_priority_begin();
    pfs_layer_ignore_reads(true);
    if (atomic_exchange(&s->merge_all_wanted, false)) {
        if (s->reclaim_merges && pfs_store_reclaim_layers(s))
            pfs_log_debug("store", "%s: %s", s->dir, pfs_err_message());
        s->is_reclaiming = false;
        pfs_store_changed(s); /* its size is looked at again */
    }
    err = pfs_store_compact_one(s, &more);
    report(s, err, s->compact_error);
    s->compact_error = err;
    garbage_ns = s->compact_stop ? PFS_NEVER : pfs_store_garbage_step(s);
    if (!more && !s->compact_stop && pfs_mono_ns() >= s->collect_ns && pfs_store_collect_wanted(s))
        collect(s);
    pfs_layer_ignore_reads(false);
    pfs_low_priority_lift(more && pfs_store_compact_is_urgent(s));
    if (more || s->compact_stop)
        return more ? 0 : PFS_NEVER;
    next_ns = err                      ? pfs_mono_ns() + RETRY_AFTER_NS
              : s->replaced_layers > 0 ? pfs_mono_ns() + REAP_EVERY_NS
              : s->n_runs > 1          ? pfs_mono_ns() + IDLE_EVERY_NS
                                       : PFS_NEVER;
    next_ns = pfs_min64(next_ns, garbage_ns);
    return pfs_store_collect_wanted(s) ? pfs_min64(next_ns, s->collect_ns) : next_ns;
}

void pfs_store_collect_kick(struct pfs_store *s)
{
    uint64_t due_ns;

    if (!s->compactor.started)
        return;
    due_ns = pfs_store_garbage_due_ns(s);
    if (pfs_store_collect_wanted(s))
        due_ns = pfs_min64(due_ns, s->collect_ns);
    if (due_ns != PFS_NEVER)
        pfs_task_wake_at(&s->compactor, due_ns);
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
    return s->n_runs >= PFS_COMPACT_SLOW_FROM || s->is_reclaiming || s->space_waiters > 0 ||
           s->garbage.is_urgent || (s->config.reserve && s->config.reserve->claimed);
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
