/* The servers that run on the branches of a mounted volume, whoever has started them. Their state
 * is in the branch: pid and port in postmaster.pid. */
#ifndef PFS_PG_INSTANCE_BRANCH_SERVERS_H
#define PFS_PG_INSTANCE_BRANCH_SERVERS_H

#include "pg/process/pg_place.h"

/* Call cb for each server on this machine that runs below `root`, a branch's root directory, or
 * only in `pgdata` if that is given. relative: its data directory, as for pfs_pg_cluster_each(). A
 * nonzero result ends the loop and is returned. */
typedef int pfs_pg_server_cb(void *ctx, const char *root, const char *relative,
                             const struct pfs_pg_server *server);
int pfs_pg_servers_each(const char *root, const char *pgdata, pfs_pg_server_cb *cb,
                        void *ctx) PFS_MUST_USE;

/* Stop a server that pfs_pg_servers_each() has found, by sending it `signal`, and wait until it
 * exits. */
int pfs_pg_servers_stop(const char *root, const char *relative, const struct pfs_pg_server *server,
                        int signal) PFS_MUST_USE;

/* Describe a server, with the fields that pagefs(5) has for `pg list` and `pg start` alike. */
json_t *pfs_pg_servers_describe(const char *branch, const struct pfs_pg_cluster *c,
                                const struct pfs_pg_server *server);
/* Append the descriptions of the servers on all branches to the array `servers`. */
int pfs_pg_servers_list(const struct pfs_pg_place *p, json_t *servers) PFS_MUST_USE;

/* Have the servers on a branch ("": the default one) make a checkpoint. */
int pfs_pg_servers_checkpoint(const char *volume, const char *branch) PFS_MUST_USE;

#endif
