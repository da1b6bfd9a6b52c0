/* Relays one TCP connection of a guarded command, in order to read its first bytes:
 *
 *     the command's socket ──▶ a port of ours on loopback ──▶ the address that it asked for
 *
 * The bytes by which a Postgres client is recognized never reach that address.
 * Everything else is passed on unchanged, and connect() has the result of the real connection. */
#ifndef PFS_APPS_REHEARSE_GUARD_INSPECTION_H
#define PFS_APPS_REHEARSE_GUARD_INSPECTION_H

#include "apps/rehearse/guard/connect_filter.h"

struct pfs_inspection {
    int notifications; /* the filter's listener */
    int stop;          /* becomes readable when the guard stops */
    struct pfs_connect_call call;
    int socket; /* from pfs_connect_filter_borrow(); not connected yet */
    /* The address is probably a Postgres server's, so don't contact it until the command has sent
     * something else or has been silent for a second. connect() then always succeeds. */
    bool is_suspect;
    /* Called if the command speaks Postgres' protocol, just before its connection is reset. */
    void (*on_postgres)(void *ctx);
    void *ctx;
};

/* Answer the call, and relay the connection until it ends or the guard stops.
 * Ownership: closes in->socket.
 * Threads:   one for each connection. */
void pfs_inspection_run(const struct pfs_inspection *in);

#endif
