/* Copies configuration files from one cluster to another: the WAL doesn't carry them. */
#ifndef PFS_PG_REPLICA_CONFIG_FILES_H
#define PFS_PG_REPLICA_CONFIG_FILES_H

#include "pg/cluster/cluster.h"

/* Copy from the data directory of `from` to that of `to`: the *.conf files, certificates and keys,
 * conf.d, and the keep-warm setting. Links lead to files that are kept elsewhere, and are left
 * alone. Errors: a file can't be read or written. */
int pfs_pg_config_hand_down(const struct pfs_pg_cluster *from,
                            const struct pfs_pg_cluster *to) PFS_MUST_USE;
/* Check that the configuration files that pfs_pg_config_hand_down() would copy can be read. */
int pfs_pg_config_check_readable(const struct pfs_pg_cluster *from) PFS_MUST_USE;

#endif
