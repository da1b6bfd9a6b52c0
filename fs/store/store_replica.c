/* Recovers a store whose journal is on a quorum of safekeepers (wal/replica.h), in each of its
 * roles.
 *
 * The local files are a cache of that journal, and were never synced. So their end, or damage in
 * them, says nothing about the journal. A writer first fetches the quorum's journal, which ends
 * where acquire() says. It opens the journal for appending before it replays it, so that full
 * memtables can be flushed on the way: a journal that was fetched completely may need far more
 * memory than there is.
 *
 * Readers and followers use only what is known to be committed. The rest may come from a writer
 * that was fenced, and not be part of history. A reader uses only the local files, a follower
 * fetches what is missing, and neither disturbs the writer. */
#include <assert.h>

#include "base/bytes.h"
#include "fs/store/store_impl.h"
#include "wal/reader.h"

static struct pfs_acquire what_is_here(struct pfs_store *s, pfs_lsn start)
{
    return (struct pfs_acquire){.io = s->io,
                                .dir = s->journal_dir,
                                .id = s->segment_id,
                                .first = pfs_segment_start(&s->segment_id, start),
                                /* Everything below is in layers, or was committed. */
                                .from = s->head,
                                .known = pfs_store_known_end(s),
                                .fresh = s->config.fresh,
                                .mode =
                                    s->config.if_free ? PFS_ACQUIRE_IF_FREE : PFS_ACQUIRE_TAKEOVER};
}

/* --- writers ---------------------------------------------------------------------------------- */

static int acquire(struct pfs_store *s, struct pfs_journal_open *how)
{
    const struct pfs_acquire what = what_is_here(s, how->start);
    struct pfs_replication *all = s->config.replication;
    struct pfs_replica *replica;
    int err = all->ops->acquire(all, &what, &replica, &how->end);

    if (err)
        return err;
    s->replica = replica;
    how->replica = replica;
    if (how->end < pfs_store_known_end(s))
        return pfs_fail(PFS_ECORRUPT,
                        "%s: the safekeepers' journal ends at LSN %s, but it was durable up to %s",
                        s->journal_dir, pfs_lsn_print(how->end).s,
                        pfs_lsn_print(pfs_store_known_end(s)).s);
    return 0;
}

static int recover_to_write(struct pfs_store *s, struct pfs_journal_open *how)
{
    int err = acquire(s, how);

    if (!err) {
        how->start = pfs_store_journal_start(s); /* older files may have been reused */
        err = pfs_reader_find_prev(s->io, s->journal_dir, &s->segment_id, s->manifest.flushed,
                                   s->manifest.flushed_prev, how->end, &how->prev);
    }
    if (!err)
        err = pfs_store_open_journal(s, how);
    if (err)
        return err;
    pfs_journal_attach(s->journal);
    return pfs_store_replay(s, how->end);
}

/* --- readers ---------------------------------------------------------------------------------- */
/* How far the journal is committed according to the records here. The last of these may not be part
 * of history. */
static int find_committed(struct pfs_store *s, pfs_lsn *committed)
{
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err = pfs_store_journal_reader(s, &reader);

    if (err)
        return err;
    *committed = pfs_store_known_end(s);
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0)
        *committed = pfs_max64(*committed, pfs_min64(rec.durable, rec.lsn));
    pfs_reader_destroy(reader);
    return err == PFS_ETORN ? 0 : err;
}

/* Replay the journal up to `committed`. On return, *how says how far that came. */
static int replay_committed(struct pfs_store *s, pfs_lsn committed, struct pfs_journal_open *how)
{
    uint64_t prev = s->manifest.flushed_prev;
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err = pfs_store_journal_reader(s, &reader);

    if (err)
        return err;
    pfs_reader_limit(reader, committed);
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0) {
        err = pfs_store_apply(s, &rec, entries, prev);
        if (err)
            break;
        prev = pfs_reader_prev(reader);
    }
    how->end = pfs_reader_position(reader);
    how->prev = pfs_reader_prev(reader);
    pfs_reader_destroy(reader);
    return err == PFS_ETORN ? 0 : err;
}

static int recover_to_read(struct pfs_store *s, struct pfs_journal_open *how)
{
    pfs_lsn committed;
    int err = find_committed(s, &committed);

    if (!err)
        err = replay_committed(s, committed, how);
    if (!err && how->end < pfs_store_known_end(s))
        err = pfs_fail(PFS_ENOENT,
                       "%s: the copy here ends at LSN %s, but the safekeepers have more, up to %s "
                       "at least; mount the volume to fetch it",
                       s->journal_dir, pfs_lsn_print(how->end).s,
                       pfs_lsn_print(pfs_store_known_end(s)).s);
    return err;
}

/* --- followers -------------------------------------------------------------------------------- */

/* Add a record to the memtable. Readers may look for its payload as soon as it is there, and
 * whoever freezes the memtable needs the checksum of its last record. */
int pfs_store_follow_record(struct pfs_store *s, const struct pfs_record *rec,
                            const struct pfs_entry *entries)
{
    const pfs_lsn end = rec->lsn + rec->len;
    uint64_t prev;
    int err;

    pthread_mutex_lock(&s->commit_mu);
    prev = pfs_journal_prev(s->journal);
    err = pfs_journal_extend(s->journal, end, prev);
    if (!err)
        err = pfs_store_apply(s, rec, entries, prev);
    if (!err)
        err = pfs_journal_extend(s->journal, end, rec->checksum);
    pthread_mutex_unlock(&s->commit_mu);
    pfs_store_changed(s);
    return err ? err : pfs_store_flush_some(s);
}

/* Padding after the last record contains nothing, but belongs to the journal, too. */
int pfs_store_follow_pads(struct pfs_store *s, pfs_lsn end, uint64_t prev)
{
    int err = 0;

    pthread_mutex_lock(&s->commit_mu);
    if (end > s->head) {
        err = pfs_journal_extend(s->journal, end, prev);
        if (!err)
            s->head = end;
        pfs_store_changed(s);
    }
    pthread_mutex_unlock(&s->commit_mu);
    return err;
}

/* Apply the records in the files here up to lsn. */
static int apply_up_to(struct pfs_store *s, pfs_lsn lsn)
{
    struct pfs_entry *entries;
    struct pfs_reader *reader;
    struct pfs_record rec;
    int err;

    if (lsn <= s->head)
        return 0;
    err = pfs_reader_create(s->io, s->journal_dir, &s->segment_id, s->head,
                            pfs_journal_prev(s->journal), &reader);
    if (err)
        return err;
    pfs_reader_limit(reader, lsn);
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0) {
        err = pfs_store_follow_record(s, &rec, entries);
        if (err)
            break;
    }
    if (err == PFS_ETORN)
        err = pfs_store_follow_pads(s, pfs_reader_position(reader), pfs_reader_prev(reader));
    pfs_reader_destroy(reader);
    return err;
}

static int fetch(struct pfs_store *s, pfs_lsn start, pfs_lsn lsn, pfs_lsn *committed)
{
    const struct pfs_acquire what = what_is_here(s, start);
    struct pfs_replication *all = s->config.replication;

    return all->ops->fetch(all, &what, lsn, committed);
}

/* Where the journal in the files here begins, or will begin. */
pfs_lsn pfs_store_files_begin(struct pfs_store *s)
{
    struct pfs_journal_stats stats;

    pfs_journal_stats(s->journal, &stats);
    return stats.start ? stats.start : s->head;
}

int pfs_store_barrier(struct pfs_store *s, pfs_lsn *out)
{
    struct pfs_replication *all = s->config.replication;

    return all->ops->barrier(all, &s->segment_id, out);
}

/* Where the next piece on the way to lsn ends: it is as long as one memtable's journal. */
static pfs_lsn piece_end(const struct pfs_store *s, pfs_lsn lsn)
{
    return pfs_min64(lsn, s->head + pfs_store_flush_bytes(s));
}

static int follow_piece(struct pfs_store *s, pfs_lsn lsn)
{
    const pfs_lsn head = s->head, to = piece_end(s, lsn);
    pfs_lsn committed;
    int err = pfs_store_check_intake(s, to - head);

    if (!err)
        err = fetch(s, pfs_store_files_begin(s), to, &committed);
    if (!err)
        err = apply_up_to(s, committed);
    if (!err && s->head == head)
        err = pfs_fail(PFS_ECORRUPT, "%s: the journal ends at LSN %s, but was durable up to %s",
                       s->journal_dir, pfs_lsn_print(head).s, pfs_lsn_print(lsn).s);
    return err;
}

/* Flushing between the pieces bounds the journal on this disk, which each fetch reads again. */
static int follow_in_pieces(struct pfs_store *s, pfs_lsn lsn)
{
    int err = 0;

    while (!err && s->head < lsn) {
        err = follow_piece(s, lsn);
        if (!err && s->head < lsn)
            err = pfs_store_flush(s);
    }
    return err;
}

int pfs_store_follow(struct pfs_store *s, pfs_lsn lsn)
{
    int err = lsn ? 0 : pfs_store_barrier(s, &lsn);

    assert(s->role == PFS_STORE_FOLLOWER);
    if (err)
        return err;
    pthread_mutex_lock(&s->follow_mu);
    if (s->head < lsn) /* the stream may have delivered it meanwhile */
        pfs_store_stream_end(s);
    err = follow_in_pieces(s, lsn);
    pthread_mutex_unlock(&s->follow_mu);
    return err == PFS_ENOSPC ? PFS_EAGAIN : err; /* readers wait for disk space */
}

static int recover_to_follow(struct pfs_store *s, struct pfs_journal_open *how)
{
    const pfs_lsn known = pfs_store_known_end(s);
    pfs_lsn committed;
    int err;

    if (s->config.reserve) /* the size of a piece depends on it */
        (void)pfs_reserve_available(s->config.reserve, s->io);
    err = fetch(s, how->start, piece_end(s, known), &committed);
    if (err)
        return err;
    how->start = pfs_store_journal_start(s);
    how->end = s->head;
    how->prev = s->manifest.flushed_prev;
    how->follows = true;
    err = pfs_store_open_journal(s, how);
    if (!err)
        err = apply_up_to(s, committed);
    return err ? err : follow_in_pieces(s, known);
}

/* Replace the journal that was only read by one for appending. Whoever still reads from the old one
 * finds everything there, because no file that is needed is reused. */
static int swap_journal(struct pfs_store *s, struct pfs_journal_open *how)
{
    struct pfs_journal *old = s->journal;
    int err;

    pthread_mutex_lock(&s->flush_mu); /* prevents trimming meanwhile */
    pthread_mutex_lock(&s->commit_mu);
    how->start = pfs_store_files_begin(s);
    err = pfs_store_open_journal(s, how);
    if (!err) {
        s->followed = old;
        pfs_journal_attach(s->journal);
        s->head = pfs_journal_end(s->journal);
        s->role = PFS_STORE_WRITER;
        pfs_store_changed(s);
    }
    pthread_mutex_unlock(&s->commit_mu);
    pthread_mutex_unlock(&s->flush_mu);
    return err;
}

int pfs_store_lead(struct pfs_store *s)
{
    struct pfs_journal_open how = {
        .io = s->io, .dir = s->journal_dir, .id = s->segment_id, .first = s->config.start};
    int err;

    if (s->role == PFS_STORE_WRITER)
        return 0;
    pthread_mutex_lock(&s->follow_mu);
    pfs_store_stream_end(s);
    pthread_mutex_unlock(&s->follow_mu);
    how.start = pfs_store_files_begin(s);
    err = acquire(s, &how);
    if (!err)
        err = apply_up_to(s, how.end);
    if (!err) /* there may be padding after the last record */
        err = pfs_reader_find_prev(s->io, s->journal_dir, &s->segment_id, s->head,
                                   pfs_journal_prev(s->journal), how.end, &how.prev);
    if (!err)
        err = swap_journal(s, &how);
    if (err && s->replica) {
        s->replica->ops->release(s->replica);
        s->replica = NULL;
    }
    return err;
}

int pfs_store_recover_replicated(struct pfs_store *s, struct pfs_journal_open *how)
{
    if (s->role == PFS_STORE_FOLLOWER)
        return recover_to_follow(s, how);
    return s->config.replication && s->role == PFS_STORE_WRITER ? recover_to_write(s, how)
                                                                : recover_to_read(s, how);
}
