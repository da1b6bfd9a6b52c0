/* Creates the cluster of a branch that is still empty, for `pagefs ha run --initdb`. */
#ifndef PFS_APPS_HA_FIRST_CLUSTER_H
#define PFS_APPS_HA_FIRST_CLUSTER_H

#include "apps/ha/ha.h"
#include "fs/postgres/markers.h"

/* Run initdb if the branch that is mounted on ha->dir has no files; otherwise do nothing. Only the
 * branch's writer gets here, and the cluster appears atomically, so there is never a second or a
 * partial cluster. The cluster belongs to the user postgres, who is authenticated by user name on
 * this host; other hosts need a password. Errors: PFS_ENOENT Postgres isn't installed; PFS_EIO
 * initdb has failed. */
int pfs_ha_first_cluster(const struct pfs_ha *ha) PFS_MUST_USE;

#endif
