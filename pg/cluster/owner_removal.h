/* Removes directories as a cluster's owner, and inside its sandbox if it has one. */
#ifndef PFS_PG_CLUSTER_OWNER_REMOVAL_H
#define PFS_PG_CLUSTER_OWNER_REMOVAL_H

#include "pg/cluster/cluster.h"

/* pfs_remove_tree() and pfs_remove_contents() (base/remove_tree.h), by pfs_pg_owner_run(). */
int pfs_pg_remove_tree_as_owner(const struct pfs_pg_cluster *c, const char *path) PFS_MUST_USE;
int pfs_pg_remove_contents_as_owner(const struct pfs_pg_cluster *c, const char *path) PFS_MUST_USE;

#endif
