/* The files of unlogged relations. Postgres keeps them over a clean shutdown, and empties them in
 * any recovery, even in one that replays nothing. */
#ifndef PFS_PG_CLUSTER_UNLOGGED_H
#define PFS_PG_CLUSTER_UNLOGGED_H

#include "base/path.h"
#include "pg/cluster/cluster.h"

/* Call cb for each file with data of an unlogged relation, with its path below `dir`, which is
 * `base` or a tablespace's directory for one version. A nonzero result ends the loop and is
 * returned. The caller acts as the cluster's owner. */
typedef int pfs_pg_unlogged_cb(void *ctx, const char *dir, const char *name);
int pfs_pg_unlogged_each(const char *dir, pfs_pg_unlogged_cb *cb, void *ctx) PFS_MUST_USE;
/* Call cb for `base` and each tablespace's version directory, with its path below the data
 * directory. */
int pfs_pg_unlogged_each_dir(const struct pfs_pg_cluster *c, pfs_pg_unlogged_cb *cb,
                             void *ctx) PFS_MUST_USE;

/* Whether the file of an unlogged table or index has rows. name: its path below `data`. */
bool pfs_pg_unlogged_has_rows(const char *data, const char *name);
/* As the cluster's owner, call cb for each such file that has rows, with the data directory and
 * the path below it. */
int pfs_pg_unlogged_each_with_rows(const struct pfs_pg_cluster *c, pfs_pg_unlogged_cb *cb,
                                   void *ctx) PFS_MUST_USE;

/* List the OIDs of the databases that have unlogged relations, separated by commas. Only
 * directories are read. Errors: PFS_EIO; PFS_ERANGE there are too many. *oids is "" then. */
int pfs_pg_unlogged_databases(const struct pfs_pg_cluster *c, struct pfs_path *oids) PFS_MUST_USE;
/* Whether there are any such databases, or that can't be found out. */
bool pfs_pg_unlogged_may_exist(const struct pfs_pg_cluster *c);

/* Create hard links to the files of unlogged relations in pagefs.unlogged, where a recovery leaves
 * them alone. *n is their number. It fails if a tablespace is on another filesystem. */
int pfs_pg_unlogged_set_aside(const struct pfs_pg_cluster *c, unsigned *n) PFS_MUST_USE;
/* Restore the files that were set aside. No server may have accepted clients meanwhile. The restore
 * isn't atomic, and a partial one leaves tables and indexes inconsistent. So until it succeeds, the
 * caller must ensure that a server start would run recovery, which empties them. */
int pfs_pg_unlogged_put_back(const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Remove the hard links in pagefs.unlogged, if there are any. */
int pfs_pg_unlogged_discard(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
