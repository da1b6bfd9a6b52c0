/* Serves /metrics and /health over plain HTTP (http_server.h). The source is called by one thread
 * at a time. The expiry of certificates (cert_expiry.h) is added to its metrics. */
#ifndef PFS_NET_METRICS_HTTP_H
#define PFS_NET_METRICS_HTTP_H

#include "base/err.h"

struct pfs_metrics_http;

struct pfs_metrics_source {
    char *(*text)(void *ctx);                /* to be freed; NULL: out of memory */
    const char *(*why_unhealthy)(void *ctx); /* a line, which is copied; NULL: all is well */
    void *ctx;
    /* The same for /ready, which also needs health; or NULL. */
    const char *(*why_unready)(void *ctx);
    /* The same for /health?of=process, which no single volume may fail; NULL: why_unhealthy. */
    const char *(*why_unfit)(void *ctx);
};

/* Listen at "host:port". Errors: PFS_EINVAL, PFS_EBUSY the port is taken, PFS_EIO. */
int pfs_metrics_http_start(const char *address, const struct pfs_metrics_source *source,
                           struct pfs_metrics_http **out) PFS_MUST_USE;
void pfs_metrics_http_stop(struct pfs_metrics_http *http); /* http may be NULL */

/* Its address, with the actual port. */
const char *pfs_metrics_http_address(const struct pfs_metrics_http *http);

#endif
