#include "fs/postgres/redo/summary_task.h"

#include <string.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/cpu_limit.h"
#include "base/log.h"
#include "fs/postgres/pgfiles.h"
#include "fs/postgres/redo/page_versions.h"
#include "fs/postgres/redo/redo_ahead.h"
#include "fs/postgres/redo/summary_cache.h"
#include "fs/volume/mirror.h"

#define BRANCHES_MAX 64 /* that may wait; others are noticed at their next segment */
#define SPANS_MIN    4  /* less WAL is quickly read when it is needed */
#define REST_FACTOR  9
#define AHEAD_PART   50                    /* of all CPUs' time, for hot pages */
#define WORK_NS      (PFS_NS_PER_S / 10)   /* before a rest */
#define POLL_NS      (10 * PFS_NS_PER_S)   /* at most: a deletion of the branch waits for it */
#define TRIM_NS      (5 * PFS_NS_PER_S)    /* interval between checks of free disk space */
#define UNUSED_NS    (900 * PFS_NS_PER_S)  /* after which a summary or a version is dropped */
#define QUIET_NS     (3600 * PFS_NS_PER_S) /* after a warning */

static struct pfs_task task;
static struct pfs_volume *volume;
static bool is_served, redoes_ahead;

/* These belong to the task. */
static uint64_t rests_until_ns, ahead_from_ns, quiet_until_ns;
static uint64_t ahead_ns;  /* of this run's time */
static uint32_t postponed; /* a branch whose hot pages are due at ahead_from_ns */

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static uint32_t waiting[BRANCHES_MAX]; /* guarded by mu, like their number */
static unsigned n_waiting;

void pfs_summary_task_nudge(uint32_t branch)
{
    bool is_new = branch != 0;

    pthread_mutex_lock(&mu);
    for (unsigned i = 0; i < n_waiting; i++)
        is_new &= waiting[i] != branch;
    if (is_new && n_waiting < BRANCHES_MAX)
        waiting[n_waiting++] = branch;
    pthread_mutex_unlock(&mu);
    pfs_task_nudge(&task);
}

/* The branch that has waited longest, or 0. */
static uint32_t take_branch(void)
{
    uint32_t branch = 0;

    pthread_mutex_lock(&mu);
    if (n_waiting > 0) {
        branch = waiting[0];
        memmove(waiting, waiting + 1, --n_waiting * sizeof(*waiting));
    }
    pthread_mutex_unlock(&mu);
    return branch;
}

/* Returns 1 if there is more to do after a rest. */
static int summarize_until(const struct pfs_crashed_cluster *c, pfs_lsn end)
{
    const uint64_t until_ns = pfs_mono_ns() + WORK_NS;
    const uint64_t done_bytes = pfs_summary_cache_stats().summarized_bytes;
    int err = 0;

    for (pfs_lsn from = c->control.redo; from + pfs_crashed_span_bytes(c) <= end && !err;) {
        struct pfs_wal_summary *s;

        if ((err = pfs_summary_cache_get(c, from, &s)) || !s)
            break;
        from = s->last.next;
        if (!pfs_summary_cache_has_space(volume) || s->bytes.data)
            err = PFS_ENOSPC;
        else if (pfs_mono_ns() > until_ns &&
                 pfs_summary_cache_stats().summarized_bytes > done_bytes)
            err = 1;
        pfs_summary_cache_put(s);
    }
    return err;
}

/* The CPU time of this thread, and of the workers that have ended. */
static uint64_t cpu_ns(void)
{
    struct rusage usage[2];
    uint64_t us = 0;

    (void)getrusage(RUSAGE_THREAD, &usage[0]);
    (void)getrusage(RUSAGE_CHILDREN, &usage[1]);
    for (const struct rusage *u = usage; u < usage + 2; u++)
        us += (uint64_t)((u->ru_utime.tv_sec + u->ru_stime.tv_sec) * 1000000 + u->ru_utime.tv_usec +
                         u->ru_stime.tv_usec);
    return us * 1000;
}

/* It is normal that the time is up, that a cluster doesn't suit, or that a page isn't at hand. */
static void log_failure(int err)
{
    const bool is_normal = err == PFS_ECANCELED || err == PFS_ENOTSUP || err == PFS_EAGAIN;

    if (is_normal || pfs_mono_ns() < quiet_until_ns) {
        pfs_log_debug("redo", "hot pages weren't redone ahead: %s", pfs_err_message());
        return;
    }
    pfs_log_warn("redo",
                 "hot pages weren't redone ahead, so a first copy may be slower (the mount option "
                 "noredo_ahead turns this work off): %s",
                 pfs_err_message());
    quiet_until_ns = pfs_mono_ns() + QUIET_NS;
}

static void redo_ahead(const struct pfs_crashed_cluster *c)
{
    const uint64_t began_ns = pfs_mono_ns(), began_cpu_ns = cpu_ns();
    const unsigned cpus = pfs_cpu_is_unlimited("") ? (unsigned)get_nprocs() : 1;
    const uint64_t part = pfs_max64(AHEAD_PART / cpus, 2);
    int err;

    if (began_ns < ahead_from_ns) {
        postponed = pfs_tree_id(c->tree);
        return;
    }
    if ((err = pfs_redo_ahead(c)))
        log_failure(err);
    if (err == PFS_ECANCELED)
        postponed = pfs_tree_id(c->tree);
    ahead_from_ns = began_ns + part * (cpu_ns() - began_cpu_ns);
    ahead_ns += pfs_mono_ns() - began_ns;
}

static int summarize_cluster(void *tree, uint64_t data)
{
    struct pfs_crashed_cluster c;
    pfs_lsn end = 0;
    int err = pfs_crashed_open(volume, tree, data, &c);

    if (!err)
        err = pfs_crashed_wal_end(&c, &end);
    if (!err && end >= c.control.redo + SPANS_MIN * pfs_crashed_span_bytes(&c)) {
        err = summarize_until(&c, end - end % c.first.segment_bytes);
        if (!err && redoes_ahead)
            redo_ahead(&c);
    }
    pfs_crashed_close(&c);
    if (err > 0)
        pfs_summary_task_nudge(pfs_tree_id(tree));
    return 0;
}

/* A pin would make a restore of the branch fail, so the state may expire while it is read. That can
 * only cut a summary short, since each record has a checksum and its own LSN. */
static void summarize_head(uint32_t branch, struct pfs_store *store)
{
    struct pfs_tree_config config = {.branch_id = branch, .atime = PFS_ATIME_NOATIME};
    struct pfs_tree *tree;

    config.name_seed = pfs_volume_dir_info(pfs_volume_get_dir(volume))->name_seed;
    if (pfs_store_view_open(store, pfs_store_head(store), &config.store))
        return;
    if (pfs_tree_open(&config, &tree) == 0) {
        (void)!pfs_pgfiles_each_dir(tree, summarize_cluster, tree);
        pfs_tree_close(tree);
    }
    (void)!pfs_store_close(config.store);
}

static bool may_be_copied(uint32_t branch)
{
    const struct pfs_catalog *c = pfs_volume_catalog(volume);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, branch);
    const bool may = ref && (ref->purpose == PFS_FOR_USER || ref->purpose == PFS_FOR_FOLLOWER ||
                             ref->purpose == PFS_FOR_MASKED || ref->purpose == PFS_FOR_DATABASE);

    pfs_volume_catalog_put(volume, c);
    return may;
}

/* A wait for object storage can't be canceled, so there this reads only what is at hand. One for a
 * pageserver can. */
static void summarize_branch(uint32_t branch)
{
    struct pfs_store *store;

    pfs_impatient(!is_served && pfs_volume_remote_branches(volume) != NULL);
    pfs_cancel_by(&task.stopping);
    pfs_cancel_at(pfs_mono_ns() + POLL_NS);
    if (pfs_mirror_borrow(volume, branch, NULL, &store) == 0 && store) {
        if (pfs_store_role(store) == PFS_STORE_WRITER)
            summarize_head(branch, store);
        pfs_mirror_borrow_end(volume, store);
    }
    pfs_cancel_at(0);
    pfs_cancel_by(NULL);
    pfs_impatient(false);
}

static uint64_t run(void *unused)
{
    const bool has_summaries = pfs_summary_cache_trim(volume, UNUSED_NS);
    const bool has_versions = pfs_page_versions_trim(UNUSED_NS);
    const uint64_t began_ns = pfs_mono_ns();
    uint32_t branch;

    (void)unused;
    if (began_ns < rests_until_ns)
        return pfs_min64(rests_until_ns, began_ns + TRIM_NS);
    if (postponed && began_ns >= ahead_from_ns) {
        pfs_summary_task_nudge(postponed);
        postponed = 0;
    }
    if (!(branch = take_branch()))
        return has_summaries || has_versions ? began_ns + TRIM_NS : PFS_NEVER;
    ahead_ns = 0;
    if (may_be_copied(branch) && pfs_summary_cache_has_space(volume))
        summarize_branch(branch);
    rests_until_ns = pfs_mono_ns() + REST_FACTOR * (pfs_mono_ns() - began_ns - ahead_ns);
    return 0;
}

int pfs_summary_task_start(const struct pfs_summary_task_config *of)
{
    const struct pfs_task_config config = {.workers = pfs_volume_workers(of->volume),
                                           .lane = PFS_LANE_VOLUME,
                                           .run = run,
                                           .period_ns = PFS_NS_PER_S};

    volume = of->volume;
    is_served = of->is_served;
    redoes_ahead = of->redoes_ahead;
    return pfs_task_start(&task, &config, PFS_NEVER);
}

void pfs_summary_task_stop(void)
{
    pfs_task_stop(&task);
    if (volume)
        (void)pfs_summary_cache_trim(volume, 0);
    (void)pfs_page_versions_trim(0);
    volume = NULL;
}
