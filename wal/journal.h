/* The journal as its writer uses it: the write-ahead log of a branch, which also holds the newest
 * data.
 *
 * append() writes a record to the operating system's page cache; its position in the journal is its
 * LSN. sync() makes everything below an LSN durable. Group commit without a flusher thread: the
 * thread that wants a sync performs it itself, unless one is running. Then it waits for that one,
 * and for the next if the running one began too early to cover its LSN.
 *
 * Poisoning: after a failed sync, or a failed write of record bytes, the contents of the disk are
 * unknown, because the kernel drops pages that it failed to write and reports success the next
 * time. So every later append and sync fails with PFS_EIO until the journal has been opened, and
 * thereby recovered, again.
 *
 * Invariants: durable <= end; neither ever decreases; bytes below durable never change. append()
 * runs under the caller's commit lock, so it neither syncs nor waits for a sync. settle() does what
 * needs a sync, without that lock:
 *
 *     do {
 *         lock; err = pfs_journal_append(…); unlock;
 *         if (err)
 *             err = pfs_journal_settle(journal, err);
 *     } while (err == PFS_EAGAIN);
 *
 * Lock order: caller's commit lock, then sync_mu, then seg_mu; none is held across a sync. */
#ifndef PFS_WAL_JOURNAL_H
#define PFS_WAL_JOURNAL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/io.h"
#include "wal/record.h"
#include "wal/replica.h"
#include "wal/segment.h"

struct pfs_journal;

/* Create an empty journal in an existing directory. Its first segment begins at `first` and is
 * durable on return. */
int pfs_journal_create(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                       pfs_lsn first) PFS_MUST_USE;

struct pfs_journal_open {
    struct pfs_io *io; /* borrowed */
    const char *dir;
    struct pfs_segment_id id;
    pfs_lsn first;   /* as given to pfs_journal_create() */
    pfs_lsn start;   /* segments wholly below are no longer needed */
    pfs_lsn end;     /* end of the valid records, as found by recovery */
    uint64_t prev;   /* checksum of the last record; 0: there is none */
    pfs_lsn durable; /* everything below is known to have been synced */
    bool readonly;   /* only pread works */
    /* Like `readonly`, but another process writes the journal, and pfs_journal_extend() advances
     * its end. The journal may have no file yet. */
    bool follows;
    /* If set, the safekeepers decide what is durable (replica.h), and the local files aren't
     * synced. NULL: the local disk decides. Borrowed; its owner releases the replica before the
     * journal is closed. Call pfs_journal_attach() after opening. */
    struct pfs_replica *replica;
};

/* Open for appending at `end`. Without a replica, everything below `end` is made durable first. */
int pfs_journal_open(const struct pfs_journal_open *how, struct pfs_journal **out) PFS_MUST_USE;
/* Attach a replicated journal to its replica, which may then read it. Also notifies the replica of
 * any records that were appended while the journal was opened. */
void pfs_journal_attach(struct pfs_journal *journal);
void pfs_journal_close(struct pfs_journal *journal); /* doesn't sync */

/* Extend a read-only journal whose files another writer has added to. Everything up to `end` must
 * be durable; prev is the checksum of the last record there. Threads: one at a time, concurrently
 * with readers. */
int pfs_journal_extend(struct pfs_journal *journal, pfs_lsn end, uint64_t prev) PFS_MUST_USE;

/* Append one record. Sets *end_out to the LSN after it, and each entry's pos. The payloads'
 * checksums must have been set by pfs_record_seal_payloads().
 * Errors: PFS_EAGAIN the next segment doesn't exist yet; PFS_ENOSPC; PFS_ENOMEM; PFS_EIO poisoned.
 * After an error the record isn't in the journal, but an empty one may have taken its place.
 * Threads: one appender at a time. */
int pfs_journal_append(struct pfs_journal *journal, enum pfs_op op, struct pfs_entry *entries,
                       unsigned n_entries, pfs_lsn *end_out) PFS_MUST_USE;

/* One record of a group. */
struct pfs_append {
    enum pfs_op op;
    struct pfs_entry *entries;
    unsigned n_entries;
    pfs_lsn end; /* the result: the LSN after the record */
};

/* Like pfs_journal_append(), for up to *n records with one system call. It appends the first
 * record, and as many of the following ones as fit into the space that the segment has reserved,
 * and sets *n to their number. After an error, none of them is in the journal. */
int pfs_journal_append_group(struct pfs_journal *journal, struct pfs_append *records,
                             unsigned *n) PFS_MUST_USE;

/* Call this after an append has failed with err. Creates the segment that the append needs, and
 * makes sure that the failed record can't reappear after a crash. Returns PFS_EAGAIN if the caller
 * should append again, else the error to report. Threads: any, holding no lock that appenders
 * take. */
int pfs_journal_settle(struct pfs_journal *journal, int err) PFS_MUST_USE;

/* How far appenders may get ahead of a running sync. The next sync has to write all of that, so
 * without a limit, a writer that is faster than the disk would make each commit longer than the
 * last. */
#define PFS_JOURNAL_PAST_SYNC (UINT64_C(2) << 20)

/* Backpressure: wait while too much of the journal is uncommitted by the replica, or lies past a
 * running sync. Call this before an append, without locks. Errors: as pfs_journal_sync(). Threads:
 * any. */
int pfs_journal_throttle(struct pfs_journal *journal) PFS_MUST_USE;

/* Return once everything below lsn is durable. Errors, after which the journal is poisoned:
 * PFS_EIO; with a replica also PFS_EFENCED, and PFS_ECANCELED if the program is shutting down.
 * Threads: any. */
int pfs_journal_sync(struct pfs_journal *journal, pfs_lsn lsn) PFS_MUST_USE;

/* Fence this journal, because another process has become its writer. Later appends, and syncs of
 * what isn't durable yet, fail with PFS_EFENCED. Threads: any. */
void pfs_journal_fence(struct pfs_journal *journal, const char *why);

/* Ask the kernel to start writing back what was appended since the last call, if that is a lot.
 * This keeps the next sync short; a journal with a replica is never synced. Threads: any; cheap. */
void pfs_journal_writeback(struct pfs_journal *journal);

/* The LSN after the last record; the LSN below which everything is durable; whether the journal is
 * poisoned. Threads: any. */
pfs_lsn pfs_journal_end(const struct pfs_journal *journal);
pfs_lsn pfs_journal_durable(const struct pfs_journal *journal);
bool pfs_journal_poisoned(const struct pfs_journal *journal);
/* Whether another process is known to have become the journal's writer. Threads: any. */
bool pfs_journal_fenced(const struct pfs_journal *journal);
/* Checksum of the last record. Threads: the appender. */
uint64_t pfs_journal_prev(const struct pfs_journal *journal);

/* Read payload bytes of one record, at a position below the journal's end. Errors: PFS_EIO,
 * PFS_ECORRUPT. Threads: any. The caller verifies the payload's checksum, and names pos in its
 * message. */
int pfs_journal_pread(struct pfs_journal *journal, void *buf, size_t len, pfs_lsn pos) PFS_MUST_USE;

/* Free the segments wholly below lsn, which nobody reads any more: keep some for reuse, delete the
 * rest. */
int pfs_journal_trim(struct pfs_journal *journal, pfs_lsn lsn) PFS_MUST_USE;

/* Delete the segments kept for reuse. Returns whether there were any. */
bool pfs_journal_drop_spares(struct pfs_journal *journal);

/* Segments are prepared ahead of time only after 1/PFS_JOURNAL_AHEAD of a segment was written since
 * the journal was opened: of thousands of branches, most are written only a few bytes. */
#define PFS_JOURNAL_AHEAD 16

/* Prepare the next segments: named, filled with old bytes or zeros, and synced. Then appends
 * neither wait for a new segment nor pay for unwritten extents. Does nothing while hardly anything
 * is written. Sets *wanted_out if there is more to do: call it again. Threads: one at a time; the
 * upkeep task calls it. */
int pfs_journal_prepare(struct pfs_journal *journal, bool *wanted_out) PFS_MUST_USE;
/* Remove the prepared segments, to free disk space. Never waits for a sync. Threads: any, while
 * nobody appends. */
void pfs_journal_drop_ready(struct pfs_journal *journal);
/* Like pfs_journal_drop_ready(), and prepare no new segments until enough has been written again
 * (PFS_JOURNAL_AHEAD). */
void pfs_journal_rest(struct pfs_journal *journal);
/* For a journal that is no longer written: remove the prepared segments, and free the disk space of
 * the last segment, except for the range from `lsn` to the journal's end. The rest then reads as
 * zeros, as in a journal that was fetched. Threads: any, while nobody appends or trims. */
void pfs_journal_shrink(struct pfs_journal *journal, pfs_lsn lsn);

struct pfs_journal_stats {
    pfs_lsn start, end, durable;
    uint64_t bytes; /* on disk, spare segments included */
    uint64_t syncs, syncs_shared;
};
void pfs_journal_stats(struct pfs_journal *journal, struct pfs_journal_stats *out);

#endif
