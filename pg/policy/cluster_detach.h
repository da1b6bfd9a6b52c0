/* Prepares the files of a cluster for a start as a copy, or as the original. */
#ifndef PFS_PG_POLICY_CLUSTER_DETACH_H
#define PFS_PG_POLICY_CLUSTER_DETACH_H

#include <stdbool.h>

#include "pg/cluster/cluster.h"

/* Prepare a copy to start as an independent cluster, whatever its original was: not as a standby,
 * and without recovering from an archive; with its own configuration files, even if the original
 * has them elsewhere; and with links to its own tablespaces and WAL. Errors: PFS_EINVAL the
 * tablespaces or the WAL aren't in the branch. */
int pfs_pg_cluster_detach(const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Only the step of pfs_pg_cluster_detach() that ends standby mode. */
int pfs_pg_cluster_end_recovery(const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Whether the cluster has a replication slot. */
bool pfs_pg_cluster_has_slots(const struct pfs_pg_cluster *c);
/* Remove the cluster's replication slots. */
int pfs_pg_cluster_drop_slots(const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Prepare a cluster to continue as the original, even in another branch: links into its former
 * branch are changed to lead into this one, and what is left of a temporary slot is removed.
 * Errors: PFS_EINVAL the cluster was set back to an earlier state, but its parts outside the volume
 * were not. */
int pfs_pg_cluster_attach(const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Redirect the data directory's symbolic links that point into other branches, so that they point
 * to the same place in this branch. Detaching and attaching call this, as the cluster's owner
 * (cluster_links.c).
 * The links of an original may lead out of the volume and are absolute, as pg_basebackup expects.
 * Those of a copy are relative, because its branch may be renamed. */
int pfs_pg_cluster_redirect_links(const struct pfs_pg_cluster *c, bool original) PFS_MUST_USE;
/* Make the links that stay within the volume relative, so that they also work on another mount
 * point. Call this as the cluster's owner. Attaching makes them absolute again. */
int pfs_pg_cluster_make_links_relative(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Lock pg_tblspc by making it read-only, or unlock it. A standby replays CREATE TABLESPACE with its
 * primary's path, and would then write to the primary's files. While pg_tblspc is locked, the
 * standby exits instead. Detaching and attaching also unlock it. */
int pfs_pg_cluster_lock_tablespaces(const struct pfs_pg_cluster *c) PFS_MUST_USE;
int pfs_pg_cluster_unlock_tablespaces(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
