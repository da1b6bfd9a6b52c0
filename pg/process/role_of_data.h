/* Reads a cluster's role from its mount (fs/postgres/cluster_role.h), and writes its role block
 * (fs/postgres/role_block.h). */
#ifndef PFS_PG_PROCESS_ROLE_OF_DATA_H
#define PFS_PG_PROCESS_ROLE_OF_DATA_H

#include "fs/postgres/cluster_role.h"
#include "pg/cluster/cluster.h"
#include "pg/cluster/server_settings.h"
#include "pg/cluster/spec.h"

/* Get the flags (enum pfs_cluster_flag) or the role of the cluster in a data directory on a mount.
 * Errors: PFS_ENOENT it has no cluster; those of the mount. */
int pfs_pg_data_flags(const char *data, unsigned *out) PFS_MUST_USE;
int pfs_pg_data_role(const char *data, enum pfs_pg_instance_role *out) PFS_MUST_USE;

/* "original" or "copy". */
const char *pfs_pg_role_word(enum pfs_pg_instance_role role);

/* Create or remove the file that makes a cluster a copy on any branch. */
int pfs_pg_role_file_set(const struct pfs_pg_cluster *c, bool is_copy) PFS_MUST_USE;

/* Replace the cluster's role block, in one write. The file keeps its inode, since a starting server
 * may be opening it. lines: the block's further settings; or NULL. */
int pfs_pg_role_block_write(const struct pfs_pg_cluster *c, enum pfs_pg_instance_role role,
                            enum pfs_role_block_state state,
                            const struct pfs_pg_settings *lines) PFS_MUST_USE;

#endif
