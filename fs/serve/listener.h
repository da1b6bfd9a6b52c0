/* A pageserver's port: accepts connections, and hands the calls of each (calls.h) to the pageserver
 * of the volume that the connection's handshake message (its *greeting*) names.
 *
 * Each connection has a thread, which answers one call after the other; only connections that wait
 * for changes are passed on (catalog_push.h). A greeting is accepted or refused by the certificate
 * alone, so the reply doesn't reveal which volumes exist. The volume is looked for at each call,
 * until it is found; then the connection stays with that pageserver, and is closed when that
 * pageserver stops. With many volumes, a connection stays with a standby only for reads: other
 * calls may have to open the volume.
 *
 * Threads: any, except start and stop. */
#ifndef PFS_SERVE_LISTENER_H
#define PFS_SERVE_LISTENER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "net/rights.h"

struct pfs_call;
struct pfs_listener;
struct pfs_pageserver;

struct pfs_listener_config { /* strings are borrowed for the call */
    const char *listen;      /* "host:port"; port 0: any */
    /* All NULL: no TLS; then `listen` must be a loopback address, or insecure must be set. */
    const char *ca_file, *cert_file, *key_file;
    bool insecure;
    uint8_t uuid[16]; /* the uuid of the only volume that is served; zeros: there are many */

    /* Find the pageserver for this call, and register with it (pfs_pageserver_enter()). An error is
     * sent to the client as the call's answer. Threads: any. */
    int (*find)(void *ctx, const uint8_t uuid[16], uint32_t branch, const struct pfs_call *call,
                struct pfs_pageserver **out);
    /* With many volumes: carries out a request (JSON) on a connection that names no volume. The
     * caller frees *answer. Threads: any. */
    int (*request)(void *ctx, const struct pfs_rights *rights, const char *text, size_t len,
                   char **answer);
    /* NULL, or a maintenance callback. It is called every few seconds while there are connections,
     * or while it keeps returning true. */
    bool (*upkeep)(void *ctx);
    void *ctx;
};

/* Open the port. Nothing is accepted yet. Errors: PFS_EINVAL, PFS_EBUSY the port is taken,
 * PFS_EACCES; those of TLS files. */
int pfs_listener_create(const struct pfs_listener_config *config,
                        struct pfs_listener **out) PFS_MUST_USE;
/* Begin to accept connections. Errors: no thread can be started. */
int pfs_listener_start(struct pfs_listener *l) PFS_MUST_USE;
/* Drain: calls that have begun are answered, and later ones are sent to other pageservers. Returns
 * when all connections are closed. l may be NULL, or stopped already. */
void pfs_listener_stop(struct pfs_listener *l);
/* Stop and free the listener. l may be NULL. */
void pfs_listener_destroy(struct pfs_listener *l);

/* The listener's address, with the actual port. */
const char *pfs_listener_address(const struct pfs_listener *l);

#endif
