/* The first client on a port starts the server on a branch, and idle time stops it, but never in
 * the middle of work (activity.h). Postgres can't take over a listening socket, so this process
 * passes the connections on (proxy.h). */
#ifndef PFS_PG_WAKE_ON_REQUEST_H
#define PFS_PG_WAKE_ON_REQUEST_H

#include "pg/cluster/pg_place.h"

struct pfs_pg_on_request {
    struct pfs_pg_place *place;
    const char *branch;
    const char *listen; /* [HOST:]PORT; NULL: systemd passes the socket */
    uint64_t idle_ns;
    struct pfs_pg_options *options; /* gets a port and a setting */
    /* Start the server, with PFS_EEXIST if one runs; and be told that it was stopped. */
    int (*start)(const struct pfs_pg_on_request *r);
    void (*stopped)(const struct pfs_pg_on_request *r);
};

/* Serve connections until this process is interrupted or, with systemd's socket, idle. */
int pfs_pg_on_request(const struct pfs_pg_on_request *r) PFS_MUST_USE;

#endif
