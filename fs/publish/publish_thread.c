/* Runs the publisher in the background, from start to stop. The tasks for rounds and for layers run
 * once an interval while the volume changes, and until the store has everything. After that, they
 * run only for periodic maintenance. A third task sweeps, so that no upload waits for a listing. */
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/publish/publish_impl.h"

#define PAUSE_NS_MAX    (10 * PFS_NS_PER_S)
#define URGENT_PAUSE_NS (2 * PFS_NS_PER_S) /* after a failure, while a commit waits for a root */
/* Between searches for what failed attempts have left. */
#define SWEEP_NS      (6 * 3600 * PFS_NS_PER_S)
#define SWEEP_RETRIES 10 /* of an incomplete sweep, within the time for which garbage stays */
#define HEAT_NS       (10 * PFS_NS_PER_S)  /* between updates of the heat of layers */
#define HOT_NS        (300 * PFS_NS_PER_S) /* between uploads of the list of hot layers */
/* After this time, an idle writer checks whether it was fenced. */
#define OWNER_NS (60 * PFS_NS_PER_S)

/* --- in the background ------------------------------------------------------------------------ */

/* Log when a problem begins, and when it is over. */
static void report(struct pfs_publisher *p, int err, enum pub_work who)
{
    int *last = &p->last_errors[who];
    const char *what = who == PUB_LAYERS ? "layers" : "journal";

    if (err && err != *last && err != PFS_EFENCED && err != PFS_ECANCELED)
        pfs_log_warn("remote", "%s: new %s can't be uploaded for now; retrying: %s",
                     p->config.store->url, what, pfs_err_message());
    if (err && err != PFS_ECANCELED)
        pfs_problem_set(pfs_volume_problems(p->config.volume),
                        err == PFS_EFENCED ? PFS_PROBLEM_FENCED : PFS_PROBLEM_STORE, p->errors[who],
                        0, "new %s can't be uploaded: %s", what, pfs_err_message());
    else
        pfs_problem_clear(pfs_volume_problems(p->config.volume), PFS_PROBLEM_STORE, p->errors[who]);
    if (!err && *last)
        pfs_log_info("remote", "%s: new %s can be uploaded again", p->config.store->url, what);
    pthread_mutex_lock(&p->mu);
    snprintf(p->errors[who], sizeof(p->errors[who]), "%s", err ? pfs_err_message() : "");
    pthread_mutex_unlock(&p->mu);
    *last = err;
}

/* After a round: remove what is no longer needed, in the store and locally. The caller holds
 * round_mu. */
static int tidy(struct pfs_publisher *p)
{
    struct pub_maintenance *done = &p->done;
    const uint64_t now = pfs_mono_ns();
    int err = pfs_pub_clean(p, p->config.garbage_ns, true, NULL);

    if (!err && now - done->owner_ns >= OWNER_NS) {
        err = pfs_pub_check_writer(p);
        if (err == PFS_ECHANGED) /* the next round finds out who replaced the root */
            err = 0;
        done->owner_ns = now;
    }
    if (now - done->heat_ns >= HEAT_NS || pfs_pub_lacks_space(p)) {
        pfs_pub_take_heat(p);
        done->heat_ns = now;
    }
    if (!err && now - done->hot_ns >= HOT_NS) {
        err = pfs_pub_put_heat(p);
        done->hot_ns = now;
    }
    return err;
}

/* When tidy() next has something to do. The caller holds round_mu. */
static uint64_t next_maintenance(struct pfs_publisher *p, uint64_t round_began_ns)
{
    uint64_t ns = p->done.owner_ns + OWNER_NS;

    if (p->done.heat_ns < round_began_ns) /* local layers may have to be evicted for new ones */
        ns = pfs_min64(ns, p->done.heat_ns + HEAT_NS);
    return pfs_min64(ns, pfs_pub_next_removal_ns(p));
}

/* Whether the last round has left something for the next one. The caller holds round_mu. */
static bool is_unfinished(struct pfs_publisher *p)
{
    for (const struct pub_branch *b = pfs_pub_branches(p); b; b = b->next)
        if (pfs_pub_is_damaged(p, b) || (b->busy && (b->lag > 0 || !pfs_pub_is_whole(&p->root, b))))
            return true;
    return p->behind || p->unsure;
}

static bool is_fenced(struct pfs_publisher *p)
{
    bool fenced;

    pthread_mutex_lock(&p->mu);
    fenced = p->stats.fenced;
    pthread_mutex_unlock(&p->mu);
    return fenced;
}

static uint64_t send_round(void *arg)
{
    struct pfs_publisher *p = arg;
    const uint64_t began_ns = pfs_mono_ns(), interval_ns = p->config.interval_ns;
    struct pfs_publisher_stats stats;
    uint64_t sequence, next_ns;
    bool hurries;
    int err;

    if (is_fenced(p))
        return PFS_NEVER;
    if (atomic_exchange(&p->is_root_wanted, false))
        p->retry_ns = p->urgent_retry_ns;
    if (began_ns < p->retry_ns)
        return p->retry_ns;
    pthread_mutex_lock(&p->round_mu);
    sequence = p->root.sequence;
    err = pfs_pub_round(p, PUB_NONE, false);
    if (!err)
        err = tidy(p);
    next_ns = next_maintenance(p, began_ns);
    /* After a new root, another round lets the stores drop the journal that it shows. */
    if (p->root.sequence != sequence || is_unfinished(p)) {
        next_ns = 0;
        pfs_task_nudge(p->tasks[PUB_LAYERS]);
    }
    hurries = p->has_more && !p->behind;
    pthread_mutex_unlock(&p->round_mu);
    report(p, err, PUB_JOURNAL);
    pfs_publisher_stats(p, &stats); /* logs an overdue upload, even if nobody asks */
    p->pause_ns =
        err ? pfs_min64(2 * p->pause_ns, pfs_max64(PAUSE_NS_MAX, interval_ns)) : interval_ns;
    /* A writer that used each turn to replace the root could never be taken over from. */
    p->retry_ns = err ? pfs_mono_ns() + p->pause_ns : began_ns + 2 * p->config.store->pace_ns;
    p->urgent_retry_ns =
        err ? pfs_min64(p->retry_ns, pfs_mono_ns() + URGENT_PAUSE_NS) : p->retry_ns;
    return err || hurries ? p->retry_ns : pfs_max64(next_ns, began_ns + interval_ns);
}

static bool is_production(struct pfs_publisher *p, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    const bool yes = pfs_mirror_is_production(p->config.volume, c, id);

    pfs_volume_catalog_put(p->config.volume, c);
    return yes;
}

static uint64_t send_layers(void *arg)
{
    struct pfs_publisher *p = arg;
    uint32_t *ids = NULL;
    unsigned n = 0;
    int err;

    if (is_fenced(p))
        return PFS_NEVER;
    err = pfs_pub_busy(p, &ids, &n);
    for (unsigned i = 0; i < n && !err; i++)
        if (is_production(p, ids[i]))
            err = pfs_pub_send_one(p, ids[i]);
    for (unsigned i = 0; i < n && !err; i++)
        if (!is_production(p, ids[i]))
            err = pfs_pub_send_one(p, ids[i]);
    free(ids);
    report(p, err, PUB_LAYERS);
    return err ? pfs_mono_ns() + p->config.interval_ns : PFS_NEVER;
}

void pfs_pub_collect_due(struct pfs_publisher *p)
{
    int err = p->is_swept ? 0 : pfs_pub_sweep(p, false);

    pthread_mutex_lock(&p->round_mu);
    if (!err)
        err = pfs_pub_clean(p, p->config.garbage_ns, true, NULL);
    pthread_mutex_unlock(&p->round_mu);
    if (err)
        pfs_log_debug("remote", "garbage stays for now: %s", pfs_err_message());
}

/* The first run is at the start, since the process may end before its first round. Rounds report a
 * store that fails. */
static uint64_t sweep(void *arg)
{
    struct pfs_publisher *p = arg;

    if (is_fenced(p))
        return PFS_NEVER;
    if (p->is_swept && pfs_pub_sweep(p, false))
        pfs_log_debug("remote", "the store can't be listed: %s", pfs_err_message());
    pfs_pub_collect_due(p);
    pfs_task_nudge(p->tasks[PUB_JOURNAL]); /* it removes the rest when that is due */
    return pfs_mono_ns() + (p->is_swept ? SWEEP_NS : p->config.garbage_ns / SWEEP_RETRIES);
}

void pfs_pub_stop_tasks(struct pfs_publisher *p)
{
    p->canceled = true; /* running uploads may take long */
    pfs_task_stop(&p->sweeper);
    for (unsigned i = 0; i < PUB_WORKS && p->tasks[i]; i++)
        pfs_task_stop(p->tasks[i]);
    p->runs = false;
    p->canceled = false;
}

int pfs_publisher_start(struct pfs_publisher *p)
{
    struct pfs_volume *vol = p->config.volume;
    const uint64_t ns = p->config.interval_ns;
    const struct pfs_task_config sweeper = {pfs_volume_workers(vol), PFS_LANE_PUBLISH, sweep, p, 0};
    int err;

    p->done.hot_ns = p->done.owner_ns = pfs_mono_ns();
    p->pause_ns = ns;
    pthread_mutex_lock(&p->round_mu); /* a round needs both tasks */
    if (p->config.commits_wait)
        pfs_pub_learn_names(p);
    err = pfs_mirror_watch(vol, PFS_WATCH_JOURNAL, send_round, p, ns, &p->tasks[PUB_JOURNAL]);
    p->runs = !err;
    if (!err)
        err = pfs_mirror_watch(vol, PFS_WATCH_LAYERS, send_layers, p, ns, &p->tasks[PUB_LAYERS]);
    pthread_mutex_unlock(&p->round_mu);
    if (!err && !p->settled) /* the last mount has left something, which is old already */
        pfs_task_wake(p->tasks[PUB_JOURNAL]);
    if (!err)
        err = pfs_task_start(&p->sweeper, &sweeper, 0);
    if (err)
        pfs_pub_stop_tasks(p);
    return err;
}
