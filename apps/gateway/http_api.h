/* An HTTP server for the API's operations, and for the files of a web page:
 *
 *     POST [/VOLUME]/v1/OPERATION       a JSON object of fields; "Authorization: Bearer TOKEN"
 *     GET  [/VOLUME]/v1/openapi.json    no token is needed for these
 *     GET  [/VOLUME]/FILE
 *     GET  /health
 *
 * A call is checked in this order: its origin, its token, the token's rate, its size, its fields,
 * its Idempotency-Key, and then the checks of gateway.h. It leaves one line in the log. */
#ifndef PFS_APPS_GATEWAY_HTTP_API_H
#define PFS_APPS_GATEWAY_HTTP_API_H

#include <stdio.h>

#include "apps/gateway/gateway.h"
#include "net/http_server.h"
#include "net/http_tls.h"

#define PFS_HTTP_RATE        50  /* calls a second for each token, by default */
#define PFS_HTTP_BURST_S     10  /* a burst may have this many seconds' worth of calls */
#define PFS_HTTP_TOKEN_CALLS 64  /* concurrent calls for each token */
#define PFS_HTTP_CALLS       256 /* concurrent calls in total */
/* Failed logins allowed in a burst from one address; after that, one per second. */
#define PFS_HTTP_BAD_LOGINS 20

struct pfs_http_file {
    const char *name; /* "": the page itself */
    const char *type, *text;
};

/* All pointers are borrowed. */
struct pfs_http_api_config {
    const char *address;
    const struct pfs_http_file *files; /* terminated by an entry without a name; or NULL */
    /* Additional operations, which take precedence; or NULL. */
    const struct pfs_operation *operations;

    /* For a gateway, with its tokens: */
    struct pfs_gateway *gateway;
    struct pfs_http_tls *tls;
    const char *host; /* for URLs; NULL: the name that the client has used */
    unsigned rate;    /* 0: PFS_HTTP_RATE */

    /* Or for one volume, with one token that has the rights of this process: */
    const char *volume, *secret;
};

struct pfs_http_api;

/* Start to serve, on threads with the caller's signal mask. Errors: those of
 * pfs_http_server_start(). */
int pfs_http_api_start(const struct pfs_http_api_config *config,
                       struct pfs_http_api **out) PFS_MUST_USE;
/* Wait for the calls under way, and stop the server. api may be NULL. */
void pfs_http_api_stop(struct pfs_http_api *api);

/* The server's listening address, with the actual port. */
const char *pfs_http_api_address(const struct pfs_http_api *api);
/* Print its metrics for Prometheus. Threads: any. */
void pfs_http_api_print_metrics(struct pfs_http_api *api, FILE *f);

#endif
