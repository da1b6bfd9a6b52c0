/* Commits records: writes them to the journal, and then adds them to the memtable.
 *
 * Most of a commit's time under commit_mu is one system call, so concurrent commits share it. One
 * thread at a time is the *leader*. Commits that arrive meanwhile wait in a queue, and the next
 * leader writes their records together with its own. A thread that finds no leader becomes the
 * leader at once, so a single writer never waits, and the journal isn't idle while a thread wakes.
 *
 * The leader handles all that is unusual for its own record only: a full memtable, a time mark, a
 * new segment, an error. A record that it doesn't write stays in the queue, and that record's
 * thread becomes a leader later. So each commit gets its own error and message.
 *
 * Invariant: only the leader removes other threads' commits from the queue, and no thread leaves
 * the queue by itself while there is a leader. Source: the write groups of LevelDB. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "fs/store/store_impl.h"

#define SMALL     16 /* records with up to this many entries need no allocation */
#define GROUP_MAX 64 /* records */

/* The records of one write: the leader's own, and then the first ones of the queue. */
struct group {
    struct pfs_append records[GROUP_MAX];
    unsigned n;
};

/* --- the queue -------------------------------------------------------------------------------- */

/* The link that points to `c`; with NULL, the end of the queue. The caller holds queue.mu. */
static struct pfs_commit **link_to(struct pfs_store *s, const struct pfs_commit *c)
{
    struct pfs_commit **link = &s->queue.first;

    while (*link != c)
        link = &(*link)->next;
    return link;
}

/* Wait until a leader has committed the record, or until this thread can be the leader. */
static void await_turn(struct pfs_store *s, struct pfs_commit *c)
{
    const uint64_t began_ns = pfs_mono_ns();

    pfs_blocking();
    pthread_mutex_lock(&s->queue.mu);
    while (!c->is_done && s->queue.has_leader)
        pthread_cond_wait(&s->queue.changed, &s->queue.mu);
    if (!c->is_done) {
        *link_to(s, c) = c->next;
        s->queue.has_leader = true;
    }
    pthread_mutex_unlock(&s->queue.mu);
    s->commit_wait_ns += pfs_mono_ns() - began_ns;
}

/* Returns true if this thread has become the leader, and false if its record is committed. */
static bool become_leader(struct pfs_store *s, struct pfs_commit *c)
{
    bool must_wait;

    c->next = NULL;
    pthread_mutex_lock(&s->queue.mu);
    must_wait = s->queue.has_leader;
    if (must_wait)
        *link_to(s, NULL) = c;
    s->queue.has_leader = true;
    pthread_mutex_unlock(&s->queue.mu);
    if (must_wait)
        await_turn(s, c);
    return !c->is_done;
}

/* Stop being the leader. The first `n` commits of the queue were committed as `records`. */
static void resign(struct pfs_store *s, const struct pfs_append *records, unsigned n)
{
    bool has_waiters;

    pthread_mutex_lock(&s->queue.mu);
    has_waiters = s->queue.first != NULL;
    for (unsigned i = 0; i < n; i++) {
        struct pfs_commit *c = s->queue.first;

        assert(c && c->record.entries == records[i].entries);
        s->queue.first = c->next;
        c->record.end = records[i].end;
        c->is_done = true;
    }
    s->queue.has_leader = false;
    pthread_mutex_unlock(&s->queue.mu);
    if (has_waiters)
        pthread_cond_broadcast(&s->queue.changed);
}

/* Add the waiting records that could each be committed now to the leader's own. Returns the memory
 * that they need in the memtable. The caller is the leader, and holds commit_mu. */
static size_t add_waiting(struct pfs_store *s, struct group *g)
{
    uint64_t len = pfs_record_len(g->records[0].entries, g->records[0].n_entries);
    size_t index_bytes = 0;

    pthread_mutex_lock(&s->queue.mu);
    for (const struct pfs_commit *c = s->queue.first; c && g->n < GROUP_MAX; c = c->next) {
        if (s->head + len >= pfs_store_memtable_end(s) ||
            (s->config.server && !pfs_store_is_granted(s, c->record.op, len + c->len)))
            break;
        g->records[g->n++] = c->record;
        len += c->len;
        index_bytes += c->index_bytes;
    }
    pthread_mutex_unlock(&s->queue.mu);
    return index_bytes;
}

/* --- a full memtable -------------------------------------------------------------------------- */

/* Wait for a flush to free a memtable. The caller holds commit_mu, which is released while
 * waiting. */
static int stall(struct pfs_store *s)
{
    uint64_t round;
    int err;

    s->stalls++;
    pfs_blocking();
    if (!s->upkeep.started) { /* without an upkeep task, the writer must flush by itself */
        bool more;

        pthread_mutex_unlock(&s->commit_mu);
        err = pfs_store_flush_one(s, &more);
        pthread_mutex_lock(&s->commit_mu);
        return err;
    }
    pthread_mutex_lock(&s->stall_mu);
    if (s->n_frozen <
        pfs_store_frozen_max(s)) { /* a flush has just ended, and there may be no other */
        pthread_mutex_unlock(&s->stall_mu);
        return 0;
    }
    round = s->flush_round;
    pthread_mutex_unlock(&s->commit_mu);
    pfs_store_upkeep_kick(s);
    while (s->flush_round == round && !s->flush_error)
        pthread_cond_wait(&s->stall_over, &s->stall_mu);
    err = s->flush_error;
    pthread_mutex_unlock(&s->stall_mu);
    pthread_mutex_lock(&s->commit_mu);
    return err ? pfs_fail(err, "the memtable can't be flushed: %s", pfs_err_text(err)) : 0;
}

/* Ensure that the active memtable isn't full. The caller holds commit_mu. While flushes fail for
 * lack of space, operations that free space may still use the full memtable, up to twice its normal
 * size. */
static int ensure_memtable_space(struct pfs_store *s, enum pfs_op op)
{
    while (pfs_store_memtable_full(s)) {
        int err;

        if (s->n_frozen >= pfs_store_frozen_max(s)) {
            const uint64_t began_ns = pfs_mono_ns();

            err = stall(s);
            s->flush_wait_ns += pfs_mono_ns() - began_ns;
            if (err == PFS_ENOSPC && pfs_op_frees_space(op) &&
                pfs_memtable_bytes(s->active->mt) < 2 * s->config.memtable_bytes)
                return 0;
            if (err)
                return err;
            continue;
        }
        err = pfs_store_freeze(s);
        if (err)
            return err;
        pfs_store_upkeep_kick(s);
    }
    return 0;
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Append the group's first record; as the leader, together with the records that wait. */
static int append_group(struct pfs_store *s, struct group *g, bool is_leader)
{
    size_t index_bytes = pfs_memtable_space_for(g->records[0].entries, g->records[0].n_entries);
    int err;

    g->n = 1;
    if (is_leader)
        index_bytes += add_waiting(s, g);
    err = pfs_memtable_reserve(s->active->mt, index_bytes);
    return err ? err : pfs_journal_append_group(s->journal, g->records, &g->n);
}

/* Like append_group(). If a time mark is due, it becomes the last entry of the first record. */
static int append_with_mark(struct pfs_store *s, struct group *g, bool is_leader,
                            unsigned char mark[PFS_TIME_MARK_BYTES])
{
    struct pfs_append *own = &g->records[0];
    struct pfs_entry *extra = &own->entries[own->n_entries];
    int err;

    if (!pfs_mark_next(s, mark, extra))
        return append_group(s, g, is_leader);
    own->n_entries++;
    err = append_group(s, g, is_leader);
    if (!err) {
        pfs_mark_made(s, extra, own->end);
    } else if (err == PFS_EAGAIN || err == PFS_ENOSPC || err == PFS_ENOMEM || err == PFS_EINVAL) {
        own->n_entries--; /* the mark may be the cause, so try without it */
        err = append_group(s, g, is_leader);
    }
    return err;
}

static void add_to_memtable(struct pfs_store *s, const struct group *g)
{
    uint64_t payload = 0;

    assert(g->records[0].end > s->head);
    for (const struct pfs_append *r = g->records; r < g->records + g->n; r++)
        for (unsigned i = 0; i < r->n_entries; i++) {
            pfs_memtable_insert(s->active->mt, &r->entries[i], r->end);
            payload += r->entries[i].len;
        }
    s->commits += g->n;
    s->journal_writes++;
    s->payload_bytes += payload;
}

/* Commit the group. The caller holds commit_mu, and the memtable has space. */
static int commit_group(struct pfs_store *s, struct group *g, bool is_leader)
{
    const uint64_t began_ns = pfs_mono_ns();
    unsigned char mark[PFS_TIME_MARK_BYTES];
    const int err = append_with_mark(s, g, is_leader, mark);

    if (!err)
        add_to_memtable(s, g);
    s->head = pfs_journal_end(s->journal); /* a failed append may have left an empty record */
    s->commit_busy_ns += pfs_mono_ns() - began_ns;
    return err;
}

/* Try once to commit, as the leader. *before_out is the head before the group was written. Errors:
 * also PFS_EAGAIN, try again. */
static int lead(struct pfs_store *s, struct pfs_commit *c, pfs_lsn *before_out)
{
    struct group g;
    bool is_leader = true, is_granted;
    int err;

    g.records[0] = c->record;
    pfs_mutex_lock(&s->commit_mu);
    /* Each writer waits for a flush by itself, since some may go on if the flush fails. */
    if (s->n_frozen >= pfs_store_frozen_max(s) && pfs_store_memtable_full(s)) {
        resign(s, NULL, 0);
        is_leader = false;
    }
    err = ensure_memtable_space(s, c->record.op);
    is_granted = pfs_store_is_granted(s, c->record.op, s->config.server ? c->len : 0);
    *before_out = s->head;
    if (!err && is_granted)
        err = commit_group(s, &g, is_leader);
    pthread_mutex_unlock(&s->commit_mu);
    if (is_leader)
        resign(s, g.records + 1, !err && is_granted ? g.n - 1 : 0);
    c->record.end = g.records[0].end;
    if (!err && !is_granted) {
        err = pfs_store_await_grant(s, c->record.op, c->len);
        if (err != PFS_ENOSPC)
            return err;
    }
    /* The record may have been part of another leader's failed write. Settling ensures that a crash
     * can't bring it back once PFS_ENOSPC was reported. */
    return err ? pfs_journal_settle(s->journal, err) : 0;
}

static int commit(struct pfs_store *s, struct pfs_commit *c)
{
    const uint64_t step = pfs_segment_size(&s->segment_id) / PFS_JOURNAL_AHEAD;
    pfs_lsn before;
    int err;

    do {
        if (!become_leader(s, c))
            return 0;
        err = lead(s, c, &before);
    } while (err == PFS_EAGAIN || (err == PFS_ENOSPC && pfs_store_use_reserve(s, c->record.op)));
    if (err)
        return err;
    pfs_journal_writeback(s->journal);
    if (before / step != s->head / step)
        pfs_store_upkeep_kick(s); /* it may be time to prepare more segments */
    return 0;
}

/* Wait while flushes, merges or syncs are behind, and check that there is disk space. */
static int admit(struct pfs_store *s, const struct pfs_append *record)
{
    uint64_t began_ns;
    int err;

    pfs_store_slow_down(s, record->entries, record->n_entries);
    err = pfs_store_check_space(s, record->op);
    if (!err && s->config.may_grow && !pfs_op_frees_space(record->op))
        err = s->config.may_grow(s->config.ctx, s->config.branch_id);
    if (err)
        return err;
    began_ns = pfs_mono_ns();
    err = pfs_journal_throttle(s->journal);
    s->sync_wait_ns += pfs_mono_ns() - began_ns;
    return err;
}

int pfs_store_commit(struct pfs_store *s, enum pfs_op op, const struct pfs_entry *given,
                     unsigned n_entries, pfs_lsn *lsn_out)
{
    struct pfs_entry small[SMALL + 1], *entries = small;
    struct pfs_commit c;
    int err;

    assert(s->role != PFS_STORE_FOLLOWER);
    if (s->role == PFS_STORE_READER)
        return pfs_fail(PFS_EROFS, "the volume is open read-only");
    if (n_entries > SMALL) {
        entries = malloc((n_entries + 1) * sizeof(*entries));
        if (!entries)
            return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    if (n_entries > 0)
        memcpy(entries, given, n_entries * sizeof(*entries));
    pfs_record_seal_payloads(entries, n_entries);
    c = (struct pfs_commit){.record = {.op = op, .entries = entries, .n_entries = n_entries},
                            .len = pfs_record_len(entries, n_entries),
                            .index_bytes = pfs_memtable_space_for(entries, n_entries)};
    pfs_mark_recover(s);
    err = admit(s, &c.record);
    if (!err)
        err = commit(s, &c);
    if (!err)
        *lsn_out = c.record.end;
    pfs_store_changed(s); /* a failed append may have left an empty record, too */
    if (entries != small)
        free(entries);
    return err;
}

int pfs_store_sync(struct pfs_store *s, pfs_lsn lsn)
{
    const uint64_t began_ns = pfs_mono_ns();
    int err;

    if (s->role != PFS_STORE_WRITER)
        return 0;
    err = pfs_journal_sync(s->journal, pfs_store_clamp(s, lsn));
    s->sync_wait_ns += pfs_mono_ns() - began_ns;
    return err;
}

int pfs_store_await_upload(struct pfs_store *s, pfs_lsn lsn)
{
    uint64_t began_ns;
    int err;

    if (s->role != PFS_STORE_WRITER || s->replica || !s->config.await_upload)
        return 0;
    began_ns = pfs_mono_ns();
    err = s->config.await_upload(s->config.ctx, s, pfs_store_clamp(s, lsn));
    s->sync_wait_ns += pfs_mono_ns() - began_ns;
    return err;
}
