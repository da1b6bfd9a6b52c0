/* Moves a cluster of Debian's tools to another major version: 15/shop becomes 18/shop, with the
 * same port, data directory and systemd settings.
 *
 * The next version is activated before the data changes, and the other one is retired afterwards.
 * So a machine that boots in between starts the right server, while the wrong one refuses the data.
 * Debian's tools must not see a retired cluster, since pg_dropcluster, or purging its package,
 * would delete the data directory that is in use. */
#ifndef PFS_APPS_UPGRADE_DEBIAN_CLUSTER_H
#define PFS_APPS_UPGRADE_DEBIAN_CLUSTER_H

#include "pg/cluster/cluster.h"

/* In all of these, `c` is the cluster as it was found, with Debian's configuration. */

/* The path of the cluster's postgresql.conf under `version`. */
struct pfs_path pfs_pg_debian_config_in(const struct pfs_pg_cluster *c, const char *version);

/* Check that the cluster's name is unused in `version`. Errors: PFS_EEXIST; PFS_EPERM this needs
 * root. */
int pfs_pg_debian_check_free(const struct pfs_pg_cluster *c, const char *version) PFS_MUST_USE;

/* Create a *draft*: copy the cluster's configuration to the new directory `dir`, and adapt the
 * names in it to `version`. */
int pfs_pg_debian_draft(const struct pfs_pg_cluster *c, const char *version,
                        const char *dir) PFS_MUST_USE;

/* Make the cluster known to Debian's tools under `version`, too. Uses the configuration in `draft`
 * or, if that is NULL, the retired configuration of that version. */
int pfs_pg_debian_activate(const struct pfs_pg_cluster *c, const char *version,
                           const char *draft) PFS_MUST_USE;

/* Retire the cluster in all versions but this one. May be repeated. */
int pfs_pg_debian_retire_others(const struct pfs_pg_cluster *c, const char *version) PFS_MUST_USE;

#endif
