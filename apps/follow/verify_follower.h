/* Compares a follower with its source: the schema, the sequences, and a checksum of each table's
 * rows. It takes a snapshot of the source, and starts a temporary server at the point in the
 * follower's history that has exactly the same commits, so source and follower keep running
 * meanwhile. Threads: as for side.h. */
#ifndef PFS_APPS_FOLLOW_VERIFY_FOLLOWER_H
#define PFS_APPS_FOLLOW_VERIFY_FOLLOWER_H

#include "apps/follow/follow.h"

struct pfs_follower_verdict {
    FILE *out; /* gets a line for each difference, and for each thing that wasn't compared */
    bool is_for_cutover;       /* which copies the data that is left out, so that isn't listed */
    uint64_t n_tables, n_rows; /* that were found equal */
    uint64_t n_differences, n_unchecked;
    uint64_t
        n_left_out; /* such as materialized views and large objects, which are never compared */
};

/* Run the comparison. The follower must be mounted. url: a login that may read the source's tables;
 * NULL: the follower's own login.
 * Errors: PFS_EAGAIN the comparison was aborted because of a lock conflict with a migration, or the
 * follower doesn't catch up; PFS_EIO. */
int pfs_follower_verify(const struct pfs_follow *f, const char *url, uint64_t bytes_per_s,
                        struct pfs_follower_verdict *v) PFS_MUST_USE;

#endif
