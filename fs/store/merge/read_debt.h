/* Finds the runs that are worth merging for the sake of reads.
 *
 * A page whose deltas are in newer runs than their base takes a read of each. Merges by size
 * (compact.h) bring them together only when the branch has grown fourfold. Writing the page whole
 * into a newer run would multiply its history, and leave a scan with as many runs to read.
 *
 * So each run has a debt. It rises while more than a quarter of the cold reads that end in the run
 * have come through another layer, and falls otherwise. Writes lower it, since they would soon undo
 * a merge. Once the debt is in proportion to the work, the run is merged with all newer ones.
 * But a backup would send and keep the result again, so the debts of runs that it has are forgiven.
 * Debts are only in memory. Source: the seek compaction of LevelDB. Threads: any. Private to
 * fs/store. */
#ifndef PFS_FS_STORE_MERGE_READ_DEBT_H
#define PFS_FS_STORE_MERGE_READ_DEBT_H

#include "fs/store/source_set.h"

/* A read has searched so many layers, and has had to load the block with its whole version, at
 * base_lsn. Now and then, it returns true if a merge is due. */
bool pfs_read_debt_note_read(const struct pfs_source_set *sources, pfs_lsn base_lsn,
                             unsigned layers);

/* How many of the newest runs to merge, within max_bytes; or 0. */
unsigned pfs_read_debt_pick(const struct pfs_source_set *sources, uint64_t max_bytes);

/* Forgive the debts of the runs that end at or below lsn. Returns the number of the others. */
unsigned pfs_read_debt_forgive(const struct pfs_source_set *sources, pfs_lsn lsn);

#endif
