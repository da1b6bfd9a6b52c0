/* Finds the cluster to which Debian's pg_upgradecluster has moved a database from the volume.
 *
 * A hook of that program can't prevent the move. Hooks run when the old server is already stopped
 * or closed to its clients, and a hook that fails leaves the server in that state. */
#ifndef PFS_PG_CONFIG_DEBIAN_SUCCESSOR_H
#define PFS_PG_CONFIG_DEBIAN_SUCCESSOR_H

#include "pg/cluster/mount_facts.h"

/* Look for a cluster outside the mount that runs or starts at boot, and either has production's
 * port (0: it isn't known), or is a newer version of a cluster on the default branch that no longer
 * starts at boot. Returns a text such as "18/shop in /var/lib/postgresql/18/shop", or "". Clusters
 * whose configuration can't be read are left out. */
struct pfs_path pfs_pg_debian_successor(const struct pfs_mount_facts *m, unsigned port);

#endif
