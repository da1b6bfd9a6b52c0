/* Serves /metrics and /health over plain HTTP (http_server.h). The content comes from the callbacks
 * in a `pfs_metrics_source`, which are called by one thread at a time. The expiry times of
 * certificates (cert_expiry.h) are added to the metrics. */
#ifndef PFS_NET_METRICS_HTTP_H
#define PFS_NET_METRICS_HTTP_H

#include "base/err.h"

struct pfs_metrics_http;

struct pfs_metrics_source {
    char *(*text)(void *ctx); /* returns the metrics, which the caller frees; NULL: out of memory */
    /* For /health: returns a one-line reason, which is copied, or NULL if healthy. */
    const char *(*why_unhealthy)(void *ctx);
    void *ctx;
    /* Like `why_unhealthy`, for /ready, which also fails while the source is unhealthy. May be
     * NULL. */
    const char *(*why_unready)(void *ctx);
    /* Like `why_unhealthy`, for /health?of=process, which must not fail because of a single volume.
     * If NULL, `why_unhealthy` is used. */
    const char *(*why_unfit)(void *ctx);
};

/* Listen at "host:port". Errors: PFS_EINVAL, PFS_EBUSY the port is taken, PFS_EIO. */
int pfs_metrics_http_start(const char *address, const struct pfs_metrics_source *source,
                           struct pfs_metrics_http **out) PFS_MUST_USE;
void pfs_metrics_http_stop(struct pfs_metrics_http *http); /* http may be NULL */

/* The address on which the server listens, with the actual port. */
const char *pfs_metrics_http_address(const struct pfs_metrics_http *http);

#endif
