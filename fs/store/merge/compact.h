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

/* A merge keeps a layer as it is (merge_plan.h) if it has at least this part of the usual size. */
#define PFS_COMPACT_KEEP_PART 4

/* Whether a merge may keep layers of a run that has `n_layers` with `raw_bytes` in all. Each flush
 * writes the list of all the branch's layers. Once that list is long, a run of small layers is
 * rewritten once, into layers of the usual size, `layer_bytes`. */
bool pfs_compact_may_keep(uint64_t raw_bytes, unsigned n_layers, uint64_t layer_bytes,
                          uint64_t branch_layers);

/* From this many runs on, merges are behind, and writers are slowed down. 1 TiB of history has
 * about 20 runs. */
#define PFS_COMPACT_SLOW_FROM 24

/* How long to delay a commit of `bytes`, if there are `n_runs` runs and `writers` are being
 * delayed, including this one. The writers share the rate that one alone would get. */
uint64_t pfs_compact_delay_ns(unsigned n_runs, uint64_t bytes, unsigned writers);

#endif
