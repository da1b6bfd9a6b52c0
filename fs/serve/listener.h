/* A pageserver's port: accepts connections, and hands the calls of each (calls.h) to the pageserver
 * of the volume that its greeting names.
 *
 * Each connection has a thread, which answers one call after the other; only those that wait for
 * changes are passed on (catalog_push.h). A greeting is judged by the certificate alone, so the
 * reply doesn't reveal which volumes exist. The volume is looked for at each call, until it is
 * found; then the connection stays with that pageserver, and is closed when that pageserver stops.
 * With many volumes, a connection stays with a standby only for reads: other calls may have to open
 * the volume.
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
    uint8_t uuid[16]; /* of its only volume; zeros: it has many */

    /* Find the pageserver for this call, and enter it (pfs_pageserver_enter()). An error is the
     * call's answer. Threads: any. */
    int (*find)(void *ctx, const uint8_t uuid[16], uint32_t branch, const struct pfs_call *call,
                struct pfs_pageserver **out);
    /* With many volumes: carries out a request (JSON) on a connection that names none. The caller
     * frees *answer. Threads: any. */
    int (*request)(void *ctx, const struct pfs_rights *rights, const char *text, size_t len,
                   char **answer);
    /* NULL, or called every few seconds for as long as there are connections or the last call has
     * returned true. */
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
/* Stop it, and free it. l may be NULL. */
void pfs_listener_destroy(struct pfs_listener *l);

/* Its address, with the actual port. */
const char *pfs_listener_address(const struct pfs_listener *l);

#endif
