/* A journal handled as bytes, for code that stores records made by another process: an acceptor, or
 * a new writer that fetches the missing part of a journal before opening it. The segment files are
 * the same as those of journal.h, so each can read the other's.
 *
 *     first <= end; [first, end) are whole records
 *
 * Data is durable only after pfs_rawlog_sync(), or after calls whose comments say so. A failed
 * write or sync poisons the log; it must be opened, and thereby recovered, again. Threads: one at a
 * time, except that pfs_rawlog_sync() may run concurrently with any call, and pfs_rawlog_prepare()
 * with any call but itself. */
#ifndef PFS_WAL_RAWLOG_H
#define PFS_WAL_RAWLOG_H

#include "base/io.h"
#include "wal/span.h"

struct pfs_rawlog;

/* Open the journal in an existing directory. `first` is where it begins; 0 means that it is empty
 * and has no position yet, until pfs_rawlog_reset() gives it one. To find its end, the records are
 * read from `from` on (first <= from), which must be the end of a record or the first byte of a
 * segment. All of [first, from) must exist. What follows the last valid record is erased durably.
 * Errors: PFS_ECORRUPT (with file and offset), PFS_EVERSION, PFS_EIO, PFS_ENOMEM. */
int pfs_rawlog_open(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                    pfs_lsn first, pfs_lsn from, struct pfs_rawlog **out) PFS_MUST_USE;
void pfs_rawlog_close(struct pfs_rawlog *log); /* doesn't sync */

/* The LSN after the last record; 0: the log has no position yet. */
pfs_lsn pfs_rawlog_end(const struct pfs_rawlog *log);

/* Check that pfs_rawlog_write() would accept these arguments: the data are whole records within one
 * segment, and there is enough disk space. If so, the space is reserved. Errors: PFS_ECORRUPT,
 * PFS_ENOSPC, PFS_EIO; nothing has changed. */
int pfs_rawlog_check(struct pfs_rawlog *log, const void *data, uint32_t data_len,
                     pfs_lsn end) PFS_MUST_USE;

/* Append data_len bytes, then zeros up to `end`. Errors: those of pfs_rawlog_check(), after which
 * nothing has changed; PFS_EIO. */
int pfs_rawlog_write(struct pfs_rawlog *log, const void *data, uint32_t data_len,
                     pfs_lsn end) PFS_MUST_USE;

/* Like pfs_rawlog_write(), but the data cover [begin, end), which may overlap the log: `begin` may
 * be anywhere from the log's first LSN to its current end. Records that the log already holds are
 * left alone; from the first one that differs, the log is truncated and written anew. Errors: those
 * of pfs_rawlog_write(). */
int pfs_rawlog_put(struct pfs_rawlog *log, const void *data, uint32_t data_len, pfs_lsn begin,
                   pfs_lsn end) PFS_MUST_USE;

/* Make everything below lsn durable. */
int pfs_rawlog_sync(struct pfs_rawlog *log, pfs_lsn lsn) PFS_MUST_USE;

/* Read whole records from `begin`, the end of a record, up to `limit` and at most cap bytes, not
 * counting trailing zeros. Errors: PFS_ENOENT begin is below first; PFS_ECORRUPT the records are
 * damaged, or cap is below PFS_RECORD_MAX and the first record is longer than cap; PFS_EIO. */
int pfs_rawlog_read(struct pfs_rawlog *log, pfs_lsn begin, pfs_lsn limit, void *buf, size_t cap,
                    struct pfs_span *out) PFS_MUST_USE;

/* Drop everything from lsn on (first <= lsn <= end). On return this is durable, and so is
 * everything below lsn. */
int pfs_rawlog_truncate(struct pfs_rawlog *log, pfs_lsn lsn) PFS_MUST_USE;
/* Empty the log; it then begins and ends at lsn. Durable on return. */
int pfs_rawlog_reset(struct pfs_rawlog *log, pfs_lsn lsn) PFS_MUST_USE;
/* Free whole segments below lsn (<= end), which nobody reads any more. */
int pfs_rawlog_trim(struct pfs_rawlog *log, pfs_lsn lsn) PFS_MUST_USE;

/* Prepare the next segments; see pfs_journal_prepare() in journal.h. */
int pfs_rawlog_prepare(struct pfs_rawlog *log, bool *wanted_out) PFS_MUST_USE;
/* Free the space that only further writes would use: spare and prepared segments, and, if at most
 * 1 MiB of journal is left, the rest of its segment. The log's contents stay the same. Errors:
 * PFS_ENOSPC, PFS_ENOMEM the log stays usable; PFS_EIO. Threads: no other call may be running. */
int pfs_rawlog_shrink(struct pfs_rawlog *log) PFS_MUST_USE;

#endif
