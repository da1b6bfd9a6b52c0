/* The compaction policy: chooses which sorted runs of layers (run.h) to merge. It picks
 * PFS_COMPACT_RATIO neighbours of similar size, so a version is rewritten only each time the branch
 * has grown by that factor, and at most PFS_COMPACT_RATIO - 1 runs of each size must be searched.
 *
 * Runs must stay in the order of their LSNs, so only neighbours are merged, and a small run that is
 * older than a large one counts as large. Source: Cassandra's size-tiered compaction, in the form
 * of RocksDB's universal compaction. Private to fs/store. */
#ifndef PFS_FS_STORE_MERGE_COMPACT_H
#define PFS_FS_STORE_MERGE_COMPACT_H

#include <stdbool.h>
#include <stdint.h>

#define PFS_COMPACT_RATIO 4

/* Choose *count_out runs to merge, starting at index *first_out. `bytes` has the sizes of the `n`
 * runs, newest first. A merge must not exceed `max_bytes`. Returns false if there is nothing to
 * merge. */
bool pfs_compact_pick(const uint64_t *bytes, unsigned n, uint64_t max_bytes, unsigned *first_out,
                      unsigned *count_out);

#endif
