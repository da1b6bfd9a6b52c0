/* An HTTP server (libmicrohttpd), with or without TLS, from which idle or slow connections can't
 * lock other clients out: a connection counts as idle (base/idle_sockets.h) until its whole request
 * has arrived. Each connection has a thread. */
#ifndef PFS_NET_HTTP_SERVER_H
#define PFS_NET_HTTP_SERVER_H

#include <microhttpd.h>
#include <stdbool.h>

#include "base/buf.h"
#include "net/http_tls.h"

#define PFS_HTTP_HEADER_MAX 32768 /* bytes of a request's first line and headers, at most */

struct pfs_http_server;

struct pfs_http_site {
    /* Queues the response to a request. Threads: several at once. */
    enum MHD_Result (*answer)(void *ctx, struct MHD_Connection *c, const char *method,
                              const char *url);
    /* Whether the request is authenticated. The connection of an unauthenticated request counts as
     * idle again while it receives its response. NULL: no request is authenticated. */
    bool (*is_trusted)(void *ctx, struct MHD_Connection *c);
    /* How many bytes of this request's body may be kept. NULL: bodies are ignored. */
    size_t (*body_max)(void *ctx, struct MHD_Connection *c);
    void *ctx;
    unsigned timeout_s;       /* close a connection after this long without traffic */
    unsigned clients_max;     /* limit on connections that aren't idle; 0: 64 */
    struct pfs_http_tls *tls; /* borrowed; NULL: plain HTTP */
};

/* Listen at "host:port". Errors: PFS_EINVAL, PFS_EBUSY the port is taken, PFS_EIO. */
int pfs_http_server_start(const char *address, const struct pfs_http_site *site,
                          struct pfs_http_server **out) PFS_MUST_USE;
void pfs_http_server_stop(struct pfs_http_server *server); /* waits for answers under way */

/* The address on which the server listens, with the actual port. */
const char *pfs_http_server_address(const struct pfs_http_server *server);

/* For site.answer: the request's body, or NULL if it is too long. */
const struct pfs_buf *pfs_http_body(struct MHD_Connection *c);
/* A header of the request; "" if it is missing. */
const char *pfs_http_header(struct MHD_Connection *c, const char *name);

#endif
