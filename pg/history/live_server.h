/* The server that runs on a branch, on this machine. Threads: only the main one. */
#ifndef PFS_PG_HISTORY_LIVE_SERVER_H
#define PFS_PG_HISTORY_LIVE_SERVER_H

#include "pg/cluster/sql.h"

struct pfs_live_server {
    struct pfs_path branch;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server;
    struct pfs_pg_session *sql; /* of a superuser, with any database; close it in any case */
};

/* branch: NULL for the default one. Errors: PFS_ENOENT no server runs; PFS_EROFS it is a standby;
 * PFS_EACCES the role is no superuser. */
int pfs_live_server_find(const char *volume, const char *branch, const struct pfs_pg_options *o,
                         struct pfs_live_server *out) PFS_MUST_USE;

/* Open another session, with this database. Close it in any case. */
int pfs_live_server_enter(const struct pfs_live_server *live, const char *database,
                          struct pfs_pg_session **out) PFS_MUST_USE;

/* Make the server write its WAL, so that the branch's history has all commits so far. */
int pfs_live_server_flush(struct pfs_live_server *live) PFS_MUST_USE;

#endif
