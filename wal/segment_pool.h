/* The segment files of an open journal: those in use, those prepared for the next records, and
 * spare ones kept for reuse. Reuse matters: overwriting in place needs one disk flush, while
 * writing to new space also needs the filesystem's own journal (165 against 280 to 490 µs). Private
 * to wal/. */
#ifndef PFS_WAL_SEGMENT_POOL_H
#define PFS_WAL_SEGMENT_POOL_H

#include <stdbool.h>

#include "wal/segment.h"

#define PFS_BLOCK_BYTES 4096 /* block size of the underlying filesystem */

/* How many zeros to write after the journal range [lsn, lsn + len), which lies in one segment. The
 * first write to a block is padded to fill the block: otherwise the kernel would have to read the
 * block first, unless a reused segment is still in the page cache. */
size_t pfs_segment_fill_bytes(const struct pfs_segment_id *id, pfs_lsn lsn, uint64_t len);

struct pfs_segment_pool;

/* Open the segments in `dir`. Segments wholly below `start` become spares. The segments from
 * `start` to `end` must all exist, except one that begins at `end`. Later segments count as
 * prepared, up to the first gap. */
int pfs_segment_pool_open(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                          pfs_lsn start, pfs_lsn end, bool readonly,
                          struct pfs_segment_pool **out) PFS_MUST_USE;
void pfs_segment_pool_close(struct pfs_segment_pool *pool);

/* Extend a read-only pool after another process has added the journal [from, end) to its files.
 * Segments that begin in this range are opened, or reopened, since the other process may have
 * created them again. Nobody may read past `from` yet. Errors: PFS_ECORRUPT one is missing. */
int pfs_segment_pool_extend(struct pfs_segment_pool *pool, pfs_lsn from, pfs_lsn end) PFS_MUST_USE;

/* The open file of the segment that begins at `start`. With `create` a missing one is created,
 * which takes a sync. It stays open until trimmed. Errors: PFS_ENOENT, PFS_ENOSPC, PFS_EIO.
 * Threads: any. */
int pfs_segment_pool_get(struct pfs_segment_pool *pool, pfs_lsn start, bool create,
                         struct pfs_file **out) PFS_MUST_USE;

/* Create the next segment, durable including its name, unless one at or past `start` exists.
 * Errors: PFS_ENOSPC, PFS_EIO. Threads: any. */
int pfs_segment_pool_make(struct pfs_segment_pool *pool, pfs_lsn start) PFS_MUST_USE;

/* Sync the segment's file, if it still exists. Threads: any. */
int pfs_segment_pool_sync(struct pfs_segment_pool *pool, pfs_lsn start) PFS_MUST_USE;

/* Reserve disk space up to `end`, in the segment of `file`, before writing: a write that runs out
 * of space half way is harder to clean up. *reserved is the end of the reserved space; start with
 * 0. Errors: PFS_ENOSPC, PFS_EIO. */
int pfs_segment_pool_reserve(struct pfs_segment_pool *pool, struct pfs_file *file, pfs_lsn end,
                             pfs_lsn *reserved) PFS_MUST_USE;

/* Ask the kernel to write back [off, off + len) of the segment's file. A hint. Threads: any. */
void pfs_segment_pool_writeback(struct pfs_segment_pool *pool, pfs_lsn start, uint64_t off,
                                uint64_t len);

/* Free the segments wholly below lsn, which nobody reads any more. */
int pfs_segment_pool_trim(struct pfs_segment_pool *pool, pfs_lsn lsn) PFS_MUST_USE;

/* Delete the spare segments. Returns whether there were any. Threads: any. */
bool pfs_segment_pool_drop_spares(struct pfs_segment_pool *pool);

/* Delete the segments that begin at or past lsn, including prepared ones; durable on return. They
 * aren't reused, because their contents must never come back. Threads: only while nobody uses
 * them. */
int pfs_segment_pool_cut(struct pfs_segment_pool *pool, pfs_lsn lsn) PFS_MUST_USE;
/* Like pfs_segment_pool_cut(), but not durable. Use it for segments to which nothing was written,
 * which may safely reappear after a crash. Never waits for a sync: while a segment is being
 * created, nothing is deleted. */
int pfs_segment_pool_drop(struct pfs_segment_pool *pool, pfs_lsn lsn) PFS_MUST_USE;

/* Sync the segments that contain [from, to); they must not be dropped meanwhile. */
int pfs_segment_pool_sync_range(struct pfs_segment_pool *pool, pfs_lsn from,
                                pfs_lsn to) PFS_MUST_USE;

/* If too few segments are prepared after the one that begins at `active`, prepare one more. Does
 * nothing if the disk is nearly full and there is no spare segment. Sets *wanted_out if still more
 * are needed. */
int pfs_segment_pool_prepare(struct pfs_segment_pool *pool, pfs_lsn active,
                             bool *wanted_out) PFS_MUST_USE;

/* The first byte kept, and the size of all files, including spare ones. */
void pfs_segment_pool_stats(struct pfs_segment_pool *pool, pfs_lsn *start_out, uint64_t *bytes_out);

#endif
