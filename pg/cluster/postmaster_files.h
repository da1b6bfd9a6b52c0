/* Finds the server that runs on a data directory, from postmaster.pid and postmaster.opts. */
#ifndef PFS_PG_CLUSTER_POSTMASTER_FILES_H
#define PFS_PG_CLUSTER_POSTMASTER_FILES_H

#include <jansson.h>
#include <stdbool.h>
#include <sys/types.h>

#include "pg/cluster/cluster.h"
#include "pg/cluster/spec.h"

/* The contents of postmaster.pid. */
struct pfs_pg_server {
    pid_t pid; /* 0: no server is running */
    unsigned port;
    char data[PATH_MAX];    /* the path that the server uses */
    char sockets[PATH_MAX]; /* directory of its sockets; "" if it has none */
    bool ready;             /* it accepts connections, or is a standby that doesn't accept any */
    bool lost;              /* its mount was replaced by another one: it can only be stopped */
};
/* Find the server that runs on this data directory on this machine; out->pid is 0 if there is none.
 * Errors: PFS_EIO, PFS_ENOMEM the pid file can't be read. *out then shows no server, so check the
 * result before doing anything that would harm a running server. */
int pfs_pg_server_inspect(const char *data, struct pfs_pg_server *out);
/* Read postmaster.pid, without checking that the server runs on this machine. Errors: those of
 * pfs_pg_server_inspect(). */
int pfs_pg_server_read(const char *data, struct pfs_pg_server *out);
/* Read the role, mode and manager (spec.h) of the last server on this data directory from
 * postmaster.opts. The role is PFS_PG_NO_ROLE unless pagefs has started it. */
int pfs_pg_last_spec(const char *data, struct pfs_pg_spec *out) PFS_MUST_USE;
/* The data directories of all servers on this machine that have lost their mount. */
json_t *pfs_pg_server_all_lost(void) PFS_MUST_USE;

/* After a reboot or in a new container, another server's process may have the pid that is left in
 * postmaster.pid, and Postgres would refuse to start. This returns an environment variable, as
 * "NAME=VALUE", with which Postgres ignores that pid, but still checks that no process of the old
 * server is left. */
struct pfs_path pfs_pg_server_stale_pid(const struct pfs_pg_cluster *c);

/* Whether the data directory has the file that makes its server a standby. */
bool pfs_pg_data_is_standby(const char *data);

/* Sleep briefly between two checks. */
void pfs_pg_pause(void);

#endif
