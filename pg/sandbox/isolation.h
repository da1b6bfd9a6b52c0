/* Cuts a copy of a cluster off from the network, so that foreign servers, dblink and programs reach
 * nothing that its original talks to, nor the original itself.
 *
 * The copy's programs get a network namespace with nothing but a loopback of their own. Unix-domain
 * sockets aren't affected by the namespace, and other servers' sockets share a directory with the
 * copy's, so a filter of system calls refuses connections to them. Clients come in by the copy's
 * sockets as always, or by a relay from the machine's loopback. Like the mount namespace of
 * sandbox.h, this only prevents accidents. */
#ifndef PFS_PG_SANDBOX_ISOLATION_H
#define PFS_PG_SANDBOX_ISOLATION_H

#include "pg/cluster/postmaster_files.h"
#include "pg/cluster/server_settings.h"

/* The option --isolated is stored as this Postgres setting, so that it is passed on with the other
 * settings when a server is restarted. */
#define PFS_PG_ISOLATED "pagefs.isolated"

/* With this setting, a server that isn't isolated still can't connect anywhere. That needs no
 * root: see pfs_pg_isolation_refuse_connections(). Before Postgres 15, the setting only disables
 * libpq, which dblink and postgres_fdw use. */
#define PFS_PG_NO_LIBPQ "pagefs.no_libpq"

#define PFS_PG_ISOLATED_SOCKETS 8

/* Whether the settings ask for isolation (PFS_PG_ISOLATED). */
bool pfs_pg_isolation_is_wanted(const struct pfs_pg_settings *s);

/* If the settings ask for it, isolate all programs of the cluster from now on, until
 * pfs_pg_sandbox_release(). Errors: PFS_EPERM this process lacks the privilege. */
int pfs_pg_isolate(struct pfs_pg_cluster *c, const struct pfs_pg_settings *s) PFS_MUST_USE;

/* Make every connect() of the calling child process and its descendants fail, and set no_new_privs.
 * Returns false and sets errno on failure. */
bool pfs_pg_isolation_refuse_connections(void);

/* The listening sockets for an isolated server's TCP port, in the machine's own network
 * namespace. */
struct pfs_pg_isolated_port {
    unsigned n;
    int sockets[PFS_PG_ISOLATED_SOCKETS];
};

/* Listen where a server with these settings would, if the cluster is isolated. Close *out in any
 * case. Errors: PFS_EINVAL an address isn't loopback; PFS_EBUSY the port is taken. */
int pfs_pg_isolated_port_open(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                              struct pfs_pg_isolated_port *out) PFS_MUST_USE;
/* Start a process that relays connections to the server, and exits when the server does. */
int pfs_pg_isolated_port_start(const struct pfs_pg_cluster *c, const struct pfs_pg_isolated_port *r,
                               pid_t server) PFS_MUST_USE;
void pfs_pg_isolated_port_close(struct pfs_pg_isolated_port *r);

#endif
