/* Starts the server on a branch when the first client connects to a port, and stops it after an
 * idle time, but never in the middle of work (activity.h). Postgres can't take over a listening
 * socket, so this process passes the connections on (proxy.h). */
#ifndef PFS_PG_WAKE_ON_REQUEST_H
#define PFS_PG_WAKE_ON_REQUEST_H

#include "pg/process/pg_place.h"

struct pfs_pg_on_request {
    struct pfs_pg_place *place;
    const char *branch;
    const char *listen; /* [HOST:]PORT; NULL: systemd passes the socket */
    bool insecure;      /* the socket may be beyond loopback */
    uint64_t idle_ns;
    struct pfs_pg_options *options; /* modified: a port and a setting are added */
    /* Callbacks. `start` starts the server, or returns PFS_EEXIST if one is running. `stopped` is
     * called after the server was stopped. */
    int (*start)(const struct pfs_pg_on_request *r);
    void (*stopped)(const struct pfs_pg_on_request *r);
};

/* Serve connections until this process is interrupted or, with systemd's socket, idle. */
int pfs_pg_on_request(const struct pfs_pg_on_request *r) PFS_MUST_USE;

#endif
