/* A gRPC server on a Unix socket, which only its owner and group may use. One thread serves all
 * connections, and each call runs on a thread of its own (grpc.h). grpc_conn.h has the limits. */
#ifndef PFS_NET_GRPC_SERVER_H
#define PFS_NET_GRPC_SERVER_H

#include <stdio.h>

#include "net/grpc.h"

#define PFS_GRPC_CONNECTIONS_MAX 512 /* further clients wait in the socket's backlog */

struct pfs_grpc_server;

struct pfs_grpc_service {
    const struct pfs_grpc_method *methods; /* borrowed */
    void *ctx;                             /* for their handlers */
};

/* Listen at a path. A socket that a dead server has left there is replaced.
 * Errors: PFS_EBUSY a server listens there; PFS_EEXIST it is no socket; those of the system. */
int pfs_grpc_server_start(const char *path, const struct pfs_grpc_service *services, unsigned n,
                          struct pfs_grpc_server **out) PFS_MUST_USE;
/* Remove the socket, cancel all calls, wait for their handlers and free the server. Returns false
 * if a handler is still running after patience_ms; the process should then exit. */
bool pfs_grpc_server_stop(struct pfs_grpc_server *server, unsigned patience_ms);

/* Print the metrics of calls for Prometheus. Threads: any. */
void pfs_grpc_server_metrics(struct pfs_grpc_server *server, const char *prefix, FILE *f);

#endif
