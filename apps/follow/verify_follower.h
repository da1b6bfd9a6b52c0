/* Compares a follower with its source: the schema, the sequences, and a checksum of each table's
 * rows. It takes a snapshot of the source, and starts a side at the point that has exactly the same
 * commits, so both keep running meanwhile. Threads: as for side.h. */
#ifndef PFS_APPS_FOLLOW_VERIFY_FOLLOWER_H
#define PFS_APPS_FOLLOW_VERIFY_FOLLOWER_H

#include "apps/follow/follow.h"

struct pfs_follower_verdict {
    FILE *out; /* gets a line for each difference, and for each thing that wasn't compared */
    uint64_t n_tables, n_rows; /* that were found equal */
    uint64_t n_differences, n_unchecked;
};

/* The follower must be mounted. url: a login that may read the source's tables; NULL: the
 * follower's own login.
 * Errors: PFS_EAGAIN the comparison has given way to a migration, or the follower doesn't catch up;
 * PFS_EIO. */
int pfs_follower_verify(const struct pfs_follow *f, const char *url, uint64_t bytes_per_s,
                        struct pfs_follower_verdict *v) PFS_MUST_USE;

#endif
