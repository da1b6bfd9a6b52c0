/* Parts of a cluster that lie outside the volume, reached through symbolic links: tablespaces, WAL.
 * They have no history, so they stay as they are when the branch goes back in time. */
#ifndef PFS_PG_CLUSTER_EXTERNAL_DIRS_H
#define PFS_PG_CLUSTER_EXTERNAL_DIRS_H

#include "pg/cluster/cluster.h"

/* Whether the cluster in `data` may have parts outside the volume. False only if it is known to
 * have none. */
bool pfs_pg_external_dirs_may_exist(const char *data);

/* Check that an earlier state of a cluster still fits its parts outside the volume: no table or WAL
 * in them was written or removed after the state's last checkpoint. Temporary files don't count.
 * Call this as the cluster's owner. Errors: PFS_EINVAL it doesn't fit; those of reading. */
int pfs_pg_external_dirs_check(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
