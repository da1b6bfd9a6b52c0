/* Takes connections from a listening socket, and passes those of Postgres' clients on to a server
 * on 127.0.0.1. Nothing is passed on before the first packet has shown whether the peer is a
 * Postgres client, and nothing after that packet is inspected. Threads: one. */
#ifndef PFS_PG_WAKE_PROXY_H
#define PFS_PG_WAKE_PROXY_H

#include <stdbool.h>

#include "base/err.h"

struct pfs_pg_proxy;

/* Create a proxy. Ownership: borrows the listening socket, and makes it nonblocking. */
int pfs_pg_proxy_create(int listener, struct pfs_pg_proxy **out) PFS_MUST_USE;
/* Close all connections. p may be NULL. */
void pfs_pg_proxy_destroy(struct pfs_pg_proxy *p);

/* Wait for events for at most timeout_ms, and handle them. port: the server's. With 0 there is no
 * server: clients wait for one, and cancel requests are dropped. */
void pfs_pg_proxy_step(struct pfs_pg_proxy *p, unsigned port, int timeout_ms);

/* Whether any connection is open, even one that isn't from a Postgres client. */
bool pfs_pg_proxy_has_callers(const struct pfs_pg_proxy *p);
/* The number of clients that are connected to the server, or wait for it. */
unsigned pfs_pg_proxy_clients(const struct pfs_pg_proxy *p);
/* The total number of clients since the proxy was created. */
unsigned long pfs_pg_proxy_arrivals(const struct pfs_pg_proxy *p);
/* Close the connections of all clients. Those that wait for a server get an error. */
void pfs_pg_proxy_drop_clients(struct pfs_pg_proxy *p);

#endif
