/* Tracks whether a cluster follows its *source*: the server that it was imported from. */
#ifndef PFS_PG_POLICY_IMPORT_SOURCE_H
#define PFS_PG_POLICY_IMPORT_SOURCE_H

#include "fs/postgres/follower_mark.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/cluster.h"

/* Read the file in which a follower records the span of time that it covers
 * (fs/postgres/follower_mark.h). name: PFS_PG_FOLLOWER_MARK or PFS_PG_FOLLOWED_MARK. *out is zeroed
 * if the file doesn't exist. */
int pfs_pg_source_mark(const char *data, const char *name,
                       struct pfs_follow_mark *out) PFS_MUST_USE;
/* Record that the cluster no longer follows a source, if it did. Errors: PFS_EBUSY the cluster is
 * on the follower's own branch, and not on a copy of it; PFS_ECHANGED its indexes are in another
 * sort order than this machine's. */
int pfs_pg_source_leave(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
