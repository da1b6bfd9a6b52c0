/* The upkeep task of a store: flushes frozen memtables, trims the journal, prepares segments, and
 * limits how long data stays only in memory or unsynced. No fsync waits for it. While the branch is
 * written, it runs once a second; afterwards only at the deadlines of what is still pending.
 *
 * All stores share a few threads, which are divided into independent groups called *lanes*
 * (base/workers.h). These rules keep stores from starving each other:
 * 1. Upkeep that may wait for a quorum or a pageserver has a lane of its own. It never delays the
 *    flushes and syncs of local stores, nor the renewals of states (store_served.c).
 * 2. Merges have a lane of their own, and hold no lock for long that a flush needs.
 * 3. No task waits for another one. On a full disk, a flush fails and is tried again later.
 * 4. A store whose flushes or merges are so far behind that its writers notice hurries its task,
 *    which then runs even if all threads of its lane are stuck.
 * 5. A run flushes one memtable or makes one merge, and then lets other stores have their turn.
 * Time marks don't depend on any task: commits write them (marks.c). */
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/store/merge/store_prune.h"
#include "fs/store/store_impl.h"

#define TICK_NS        PFS_NS_PER_S
#define READY_FROM     (UINT64_C(256) << 20) /* with less free space, no segments are prepared */
#define SYNC_EVERY_NS  (5 * PFS_NS_PER_S)    /* like ext4's commit=5 */
#define FLUSH_EVERY_NS (600 * PFS_NS_PER_S)  /* maximum age of a memtable */

void pfs_store_upkeep_kick(struct pfs_store *s)
{
    if (s->n_frozen >= PFS_FROZEN_MAX)
        pfs_task_hurry(&s->upkeep);
    pfs_task_wake(&s->upkeep);
}

void pfs_store_changed(struct pfs_store *s)
{
    pfs_task_nudge(&s->upkeep);
    if (s->config.changed)
        s->config.changed(s->config.ctx);
}

/* Keep some MiB of journal ready for each branch that is written to. On a full disk, others need
 * that space. */
static void prepare_segments(struct pfs_store *s)
{
    bool more = s->role == PFS_STORE_WRITER;

    if (more && s->config.reserve && s->config.reserve->available < READY_FROM) {
        pthread_mutex_lock(&s->commit_mu);
        pfs_journal_drop_ready(s->journal);
        pthread_mutex_unlock(&s->commit_mu);
        return;
    }
    while (more)
        if (pfs_journal_prepare(s->journal, &more) != 0)
            return; /* the writer that needs the segment will report the reason */
}

/* Freeze the active memtable if it is old, if its journal is to go, or if it is too large now that
 * there is less disk space. Returns the time at which it becomes old. */
static uint64_t freeze_if_due(struct pfs_store *s)
{
    uint64_t old_ns = PFS_NEVER;
    int err = 0;

    pthread_mutex_lock(&s->commit_mu);
    if (s->n_frozen == 0 && (pfs_store_memtable_full(s) || s->sheds_at == s->head ||
                             pfs_mono_ns() - s->active_since_ns >= FLUSH_EVERY_NS))
        err = pfs_store_freeze(s);
    if (pfs_memtable_count(s->active->mt) > 0)
        old_ns = err ? 0 : s->active_since_ns + FLUSH_EVERY_NS;
    pthread_mutex_unlock(&s->commit_mu);
    if (err)
        pfs_log_warn("store", "cannot freeze the memtable: %s", pfs_err_message());
    return old_ns;
}

/* Flush the oldest frozen memtable. Returns whether another one can follow at once. */
static bool flush(struct pfs_store *s)
{
    bool more;
    const int err = pfs_store_flush_one(s, &more);

    if (err && err != s->upkeep_error)
        pfs_log_error("store", "%s: cannot flush, writers will have to wait: %s", s->dir,
                      pfs_err_message());
    if (!err && s->upkeep_error)
        pfs_log_info("store", "%s: flushing works again", s->dir);
    s->upkeep_error = err;
    if (err) {
        pfs_problem_set(s->io->problems, PFS_PROBLEM_FLUSH, s, 0, "%s can't be flushed: %s", s->dir,
                        pfs_err_message());
        return false;
    }
    pfs_store_compact_kick(s);
    prepare_segments(s);
    return more;
}

/* Returns whether all journal is gone that may go. */
static bool trim(struct pfs_store *s)
{
    const int err = pfs_store_trim(s);

    if (err)
        pfs_log_warn("store", "cannot trim the journal: %s", pfs_err_message());
    (void)pfs_store_shrink_journal(s);
    return pfs_store_stream_trim(s) && !err && s->n_retired == 0;
}

/* Sync what nobody else has synced, at most every few seconds; so the first write after a pause
 * doesn't wait that long. Returns when that is next due. A replica sends the journal out as it is
 * written, and waiting for that may take long. */
static uint64_t sync_if_due(struct pfs_store *s)
{
    if (s->replica || pfs_journal_poisoned(s->journal) || pfs_store_durable(s) == s->head)
        return PFS_NEVER;
    if (pfs_mono_ns() < s->sync_ns)
        return s->sync_ns;
    s->sync_ns = pfs_mono_ns() + SYNC_EVERY_NS;
    (void)!pfs_journal_sync(s->journal, s->head); /* a failure is logged, and poisons the journal */
    return PFS_NEVER;
}

/* An unused branch stays open for its children, and its spare and prepared segments may be many
 * times its data. Returns when they are due to go. */
static uint64_t rest_if_due(struct pfs_store *s)
{
    const pfs_lsn head = s->head;

    if (s->role != PFS_STORE_WRITER || s->config.rest_ns == 0)
        return PFS_NEVER;
    if (head != s->upkeep_head)
        s->written_ns = pfs_mono_ns();
    s->upkeep_head = head;
    if (pfs_mono_ns() - s->written_ns < s->config.rest_ns)
        return s->written_ns + s->config.rest_ns;
    (void)pfs_journal_drop_spares(s->journal);
    pthread_mutex_lock(&s->commit_mu);
    pfs_journal_rest(s->journal);
    pthread_mutex_unlock(&s->commit_mu);
    return PFS_NEVER;
}

/* If this store has grown while all memtables together are too large, idle ones may have to go. */
static void share_memory(struct pfs_store *s)
{
    const struct pfs_index_memory *all = s->config.index;
    const pfs_lsn moved = s->head + s->flushed;

    if (all && all->bytes > all->max && moved != s->upkeep_moved && s->config.reserve)
        pfs_reserve_nudge_stores(s->config.reserve);
    s->upkeep_moved = moved;
}

static uint64_t upkeep(void *arg)
{
    struct pfs_store *s = arg;
    uint64_t next_ns;
    bool more;

    prepare_segments(s);
    next_ns = freeze_if_due(s);
    more = s->n_frozen > 0 && flush(s);
    if (!s->upkeep_error || s->n_frozen == 0)
        pfs_problem_clear(s->io->problems, PFS_PROBLEM_FLUSH, s);
    share_memory(s);
    if (!trim(s) || s->n_frozen > 0)
        next_ns = 0;
    next_ns = pfs_min64(next_ns, rest_if_due(s));
    next_ns = pfs_min64(next_ns, sync_if_due(s));
    next_ns = pfs_min64(next_ns, pfs_store_copy_if_due(s));
    next_ns = pfs_min64(next_ns, pfs_store_renew_grant(s));
    next_ns = pfs_min64(next_ns, pfs_store_recheck_space(s));
    return more ? 0 : pfs_max64(next_ns, pfs_mono_ns() + TICK_NS);
}

int pfs_store_upkeep_start(struct pfs_store *s)
{
    const bool waits = s->config.replication || s->config.server;
    const struct pfs_task_config config = {
        s->config.workers, waits ? PFS_LANE_NETWORK : PFS_LANE_DISK, upkeep, s, TICK_NS};
    int err = s->config.server ? pfs_store_renewal_start(s) : pfs_store_compact_start(s);

    s->sync_ns = pfs_mono_ns() + SYNC_EVERY_NS;
    if (!err && s->journal)
        err = pfs_task_start(&s->upkeep, &config, 0);
    if (err)
        pfs_store_upkeep_stop(s);
    return err;
}

void pfs_store_upkeep_stop(struct pfs_store *s)
{
    pfs_task_stop(&s->renewal);
    pfs_task_stop(&s->upkeep);
    pfs_store_compact_stop(s);
    pfs_problem_clear(s->io->problems, PFS_PROBLEM_FLUSH, s);
    pfs_problem_clear(s->io->problems, PFS_PROBLEM_SPACE, s);
}
