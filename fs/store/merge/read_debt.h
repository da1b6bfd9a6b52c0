/* Finds the runs of layers (run.h) that are worth merging to speed up reads.
 *
 * A page whose deltas are in newer runs than their base needs a read from each of these runs.
 * Merges by size (compact.h) bring them together only when the branch has grown fourfold. Writing
 * the page whole into a newer run would multiply its history, and leave a scan with as many runs to
 * read.
 *
 * So each run has a counter, its *debt*. The debt rises while more than a quarter of the uncached
 * reads that find their base in the run have also read another layer, and falls otherwise. Writes
 * lower it, since they would soon undo a merge. Once the debt justifies the cost of a merge, the
 * run is merged with all newer ones. But a backup would have to upload and store the merged data
 * again, so the debts of runs that are backed up are cleared. Debts are only in memory. Source: the
 * seek compaction of LevelDB. Threads: any. Private to fs/store. */
#ifndef PFS_FS_STORE_MERGE_READ_DEBT_H
#define PFS_FS_STORE_MERGE_READ_DEBT_H

#include "fs/store/source_set.h"

/* Record a page read that searched `layers` layers, and missed the cache for the block with the
 * whole version, at `base_lsn`. Only some calls check whether a merge is due, and return true if
 * so. */
bool pfs_read_debt_note_read(const struct pfs_source_set *sources, pfs_lsn base_lsn,
                             unsigned layers);

/* How many of the newest runs to merge, within max_bytes; or 0. */
unsigned pfs_read_debt_pick(const struct pfs_source_set *sources, uint64_t max_bytes);

/* Clear the debts of the runs that end at or below `lsn`. Returns the number of newer runs. */
unsigned pfs_read_debt_forgive(const struct pfs_source_set *sources, pfs_lsn lsn);

#endif
