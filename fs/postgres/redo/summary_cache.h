/* A mount's cache of WAL summaries, in one unnamed file on the volume's disk. A *summary* has the
 * records of a few megabytes of WAL, sorted for lazy redo (wal_summary.h). A *stamp* is a
 * fingerprint of a range of WAL.
 *
 * 1. A summary is used only for WAL with the stamp that it was built from (crashed_cluster.h).
 * 2. The file grows to at most a sixteenth of the disk's free space, and unused summaries are
 *    evicted when that space shrinks. A summary that doesn't fit stays in memory while in use.
 * 3. Copies that start together take turns at building summaries, and so share the work.
 *
 * Threads: any. */
#ifndef PFS_FS_POSTGRES_REDO_SUMMARY_CACHE_H
#define PFS_FS_POSTGRES_REDO_SUMMARY_CACHE_H

#include "fs/postgres/redo/wal_summary.h"

/* Find or build the summary of the WAL from `from` on; release it with pfs_summary_cache_put().
 * *out is NULL if the WAL ends there.
 * Errors: those of pfs_wal_summarize(). */
int pfs_summary_cache_get(const struct pfs_crashed_cluster *cluster, pfs_lsn from,
                          struct pfs_wal_summary **out) PFS_MUST_USE;
void pfs_summary_cache_put(struct pfs_wal_summary *s);

/* Drop the summaries that have been unused for unused_ns, or exceed the limit of rule 2. Returns
 * whether any are left. */
bool pfs_summary_cache_trim(struct pfs_volume *volume, uint64_t unused_ns);

/* Whether more summaries can be made in advance, without displacing others. */
bool pfs_summary_cache_has_space(struct pfs_volume *volume);

struct pfs_summary_stats {
    uint64_t disk_bytes;
    uint64_t summarized_bytes; /* of WAL, since the process began */
};
/* Current counters. */
struct pfs_summary_stats pfs_summary_cache_stats(void);

#endif
