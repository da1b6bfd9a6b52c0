/* Masks a copy of a cluster: runs a user's script, and then removes what else would show the data
 * of before to a role that is no superuser:
 *
 *     other databases          dropped; postgres and template1 are made anew
 *     materialized views       refreshed
 *     planner statistics       deleted, and collected again
 *     pg_stat_statements, logs their files are removed
 *
 * The files still have old rows, in free space and in the WAL. Only a superuser could read those,
 * so no database at or below a mask has one. */
#ifndef PFS_PG_GATEWAY_MASK_H
#define PFS_PG_GATEWAY_MASK_H

#include "pg/gateway/database_role.h"

/* Run the script as the role, in this database, and clean up. The server must have no autovacuum.
 * Errors: PFS_EINVAL the script has failed, with Postgres' message; PFS_EIO. */
int pfs_mask_run(const struct pfs_db_login *l, const char *database,
                 const char *script) PFS_MUST_USE;

/* When that server has ended: remove the files, and make all durable. */
int pfs_mask_finish(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
