/* Checks whether a follower (apps/follow) has all of its source's commits in a period, so that a
 * list of transactions can say if it is incomplete. */
#ifndef PFS_FS_API_FOLLOWER_COVERAGE_H
#define PFS_FS_API_FOLLOWER_COVERAGE_H

#include "fs/api/operation.h"
#include "fs/postgres/wal/xact_log.h"

/* What a request for pg.log has listed. */
struct pfs_listed_period {
    const json_t *request;
    const char *branch; /* "" if it has no name */
    uint32_t branch_id;
    struct pfs_pg_cluster_state *last; /* the cluster's state at the end of the list */
    const struct pfs_pg_log_span *span;
    bool has_commits;
    bool has_marker; /* a listed commit marks the start or end of a missed period */
};

/* Succeeds for a cluster that isn't a follower.
 * Errors: PFS_ERANGE commits may be missing, and the message names the gap; those of reading. */
int pfs_follower_check_coverage(struct pfs_node *node,
                                const struct pfs_listed_period *p) PFS_MUST_USE;

#endif
