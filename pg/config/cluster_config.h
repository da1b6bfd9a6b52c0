/* Finds a cluster's configuration, and the value that it gives a setting. */
#ifndef PFS_PG_CONFIG_CLUSTER_CONFIG_H
#define PFS_PG_CONFIG_CLUSTER_CONFIG_H

#include "pg/cluster/cluster.h"
#include "pg/cluster/server_settings.h"

/* Get the value of a Postgres setting from the cluster's configuration. Errors: those of
 * pfs_pg_cluster_ask(). */
int pfs_pg_cluster_setting(const struct pfs_pg_cluster *c, const char *name, char *value,
                           size_t size) PFS_MUST_USE;

/* Find the cluster's configuration: given as config_file, in the data directory, or where Debian
 * keeps it for this cluster, or for the one that it is a copy of. Its programs must be known. If
 * there is none for a copy, pfs_pg_cluster_detach() creates one. Errors: PFS_ENOENT. */
int pfs_pg_cluster_find_config(struct pfs_pg_cluster *c, const struct pfs_pg_settings *given,
                               bool copy) PFS_MUST_USE;

#endif
