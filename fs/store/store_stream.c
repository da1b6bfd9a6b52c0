/* Applies journal that is streamed to a follower. Each piece is written to the local journal files,
 * and applied from memory.
 *
 * The files are opened twice: by a struct pfs_rawlog, which writes the received bytes to them, and
 * by the journal that readers use, which only reads them. The journal closes a file and removes its
 * name first, so the rawlog never reuses a file that somebody may still read. */
#include <assert.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/store_impl.h"
#include "wal/rawlog.h"

#define REPLAY_BYTES (UINT64_C(256) << 10) /* so much journal is quickly read again */
#define WRITTEN_NS   (60 * PFS_NS_PER_S)

void pfs_store_stream_end(struct pfs_store *s)
{
    if (s->incoming)
        pfs_rawlog_close(s->incoming);
    free(s->incoming_entries);
    s->incoming = NULL;
    s->incoming_entries = NULL;
}

/* Continue the journal at the head. What the files contain after that may not be part of history,
 * so it is compared with what arrives. */
static int begin(struct pfs_store *s)
{
    const pfs_lsn first = pfs_store_files_begin(s);
    int err;

    if (s->incoming)
        return 0;
    err = pfs_rawlog_open(s->io, s->journal_dir, &s->segment_id, first, s->head, &s->incoming);
    if (err) {
        s->incoming = NULL;
        return err;
    }
    return pfs_rawlog_end(s->incoming) == 0 ? pfs_rawlog_reset(s->incoming, s->head) : 0;
}

static int misfit(const struct pfs_store *s, pfs_lsn lsn)
{
    return pfs_fail(PFS_ECORRUPT, "%s: the journal received for LSN %s doesn't continue from there",
                    s->journal_dir, pfs_lsn_print(lsn).s);
}

/* Apply the records from the head on, which have been written to the files. */
static int apply(struct pfs_store *s, const unsigned char *data, size_t len, pfs_lsn end)
{
    const pfs_lsn start = s->head;
    uint64_t prev = pfs_journal_prev(s->journal);
    struct pfs_record rec;
    int err = 0;

    for (pfs_lsn at = start; !err && at - start + PFS_RECORD_HEADER <= len; at += rec.len) {
        const unsigned char *there = data + (at - start);

        if (pfs_record_decode_header(there, at, &rec) || (prev && rec.prev != prev))
            return misfit(s, at);
        err = pfs_record_entries_reserve(&rec, &s->incoming_entries, &s->cap_incoming_entries);
        if (err)
            return err;
        if (rec.op != PFS_OP_PAD &&
            (rec.len > len - (at - start) || pfs_record_decode(there, &rec, s->incoming_entries)))
            return misfit(s, at);
        prev = rec.checksum;
        if (rec.op != PFS_OP_PAD)
            err = pfs_store_follow_record(s, &rec, s->incoming_entries);
    }
    return err ? err : pfs_store_follow_pads(s, end, prev);
}

/* Whether all records from the head on free space. */
static bool frees_space(const struct pfs_store *s, const unsigned char *data, size_t len)
{
    struct pfs_record rec;

    for (size_t at = 0; at + PFS_RECORD_HEADER <= len; at += rec.len)
        if (pfs_record_decode_header(data + at, s->head + at, &rec) ||
            (rec.op != PFS_OP_PAD && !pfs_op_frees_space(rec.op)))
            return false;
    return true;
}

static int put(struct pfs_store *s, const unsigned char *data, size_t len, pfs_lsn end)
{
    int err = begin(s);

    if (!err)
        err = pfs_rawlog_put(s->incoming, data, (uint32_t)len, s->head, end);
    if (err) /* it accepts nothing more until it is reopened */
        pfs_store_stream_end(s);
    return err;
}

static int add(struct pfs_store *s, const unsigned char *data, size_t len, pfs_lsn end)
{
    const bool frees = frees_space(s, data, len);
    int err;

    pfs_store_stream_trim_locked(s); /* upkeep may never get the lock during a backlog */
    err = frees ? 0 : pfs_store_check_intake(s, end - s->head);
    if (err)
        return err;
    do
        err = put(s, data, len, end);
    while (err == PFS_ENOSPC && frees && pfs_store_use_reserve(s, PFS_OP_UNLINK));
    if (!err)
        err = apply(s, data, len, end);
    s->received_ns = pfs_mono_ns();
    if (s->n_frozen > 0)
        pfs_store_upkeep_kick(s);
    return err;
}

int pfs_store_receive(struct pfs_store *s, pfs_lsn begins, pfs_lsn end, const void *data,
                      size_t len)
{
    int err = 0;

    assert(s->role == PFS_STORE_FOLLOWER);
    pthread_mutex_lock(&s->follow_mu);
    if (begins > s->head) {
        err = pfs_fail(PFS_ENOENT, "%s: the journal from LSN %s to %s is missing", s->journal_dir,
                       pfs_lsn_print(s->head).s, pfs_lsn_print(begins).s);
    } else if (end > s->head) {
        const size_t here = (size_t)pfs_min64(s->head - begins, len);

        err = add(s, (const unsigned char *)data + here, len - here, end);
    }
    pthread_mutex_unlock(&s->follow_mu);
    return err;
}

void pfs_store_stream_trim_locked(struct pfs_store *s)
{
    const unsigned removals = s->journaled.removals;

    if (s->incoming && pfs_rawlog_trim(s->incoming, pfs_store_files_begin(s)))
        pfs_log_warn("store", "cannot trim the journal: %s", pfs_err_message());
    s->journaled.closed = removals;
}

bool pfs_store_stream_trim(struct pfs_store *s)
{
    if (pthread_mutex_trylock(&s->follow_mu)) /* a fetch may take long */
        return false;
    pfs_store_stream_trim_locked(s);
    pthread_mutex_unlock(&s->follow_mu);
    return true;
}

bool pfs_store_stays_open(const struct pfs_store *s)
{
    const pfs_lsn flushed = s->flushed; /* read first, so that the head isn't behind it */
    const uint64_t received_ns = s->received_ns;

    return s->role == PFS_STORE_FOLLOWER &&
           (s->head - flushed > REPLAY_BYTES ||
            (received_ns && pfs_mono_ns() - received_ns < WRITTEN_NS));
}
