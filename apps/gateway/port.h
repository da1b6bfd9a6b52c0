/* The proxy that serves all of the gateway's databases on one Postgres port. It reads a client's
 * startup packet, finds the database by the user name, has its server woken, and passes the packet
 * and all further bytes on. Postgres checks the password. If the user name contains a dot, the
 * server gets only the part after the first dot.
 * Clients need TLS, unless they come from this machine. One thread serves all connections.
 *
 * A connection is a guest until its server has accepted the password. port_prelogin.h has the
 * limits on guests. */
#ifndef PFS_APPS_GATEWAY_PORT_H
#define PFS_APPS_GATEWAY_PORT_H

#include <stdio.h>
#include <sys/types.h>

#include "apps/gateway/port_session.h"
#include "base/path.h"
#include "net/tls.h"

/* The callbacks by which the port reaches databases. All are called by the port's thread, and none
 * may block. A *route* is one connection's reference to one database. */
struct pfs_port_servers {
    /* Find the database of a login role, and have its server woken. min_lsn: the client's setting
     * pagefs.min_lsn, or "".
     * Errors: PFS_ENOENT, which the client sees as a wrong password; PFS_EAGAIN too many servers
     * run; any other: the database isn't ready. For errors other than PFS_ENOENT, the client gets
     * the message, though it hasn't logged in. */
    int (*route)(void *ctx, const char *user, const char *min_lsn, void **route);
    /* Returns 1 and the path of the server's socket; 0 if the port should poll again in a few
     * milliseconds; or an error as route() does. The port also polls again if nothing listens on
     * the socket. */
    int (*poll)(void *route, struct pfs_path *socket);
    /* The server has accepted the password. Only from here on does the route count as activity on
     * the database. */
    void (*logged_in)(void *route);
    /* The connection has ended. Called once for each route. */
    void (*release)(void *route);
    /* Find the socket of the running server that has this backend. */
    bool (*find_backend)(void *ctx, pid_t pid, struct pfs_path *socket);
    /* When to close the session of a route that has a server. If this callback is NULL, all
     * sessions stay open. */
    enum pfs_session_end (*session_end)(void *route);
};

/* The callbacks for a ctx that is a struct pfs_databases (port_databases.c). */
extern const struct pfs_port_servers pfs_port_databases;

struct pfs_port_config {
    int listener;        /* borrowed */
    struct pfs_tls *tls; /* borrowed; from pfs_tls_load() without a CA file */
    const struct pfs_port_servers *servers;
    void *ctx;
    /* The maximum number of logged-in clients; 0: 10,000. The limit on open files may lower it. */
    unsigned sessions_max;
    uint64_t queue_ns; /* how long a server's start may be queued because too many servers run */
};

struct pfs_port;

/* Start the port's thread, with the caller's signal mask. */
int pfs_port_start(const struct pfs_port_config *config, struct pfs_port **out) PFS_MUST_USE;
/* Close all connections, release their routes, and stop the thread. port may be NULL. */
void pfs_port_stop(struct pfs_port *port);

/* Print the port's metrics for Prometheus. Threads: any. */
void pfs_port_print_metrics(struct pfs_port *port, FILE *f);

#endif
