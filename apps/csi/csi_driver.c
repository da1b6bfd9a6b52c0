#include "apps/csi/csi_driver.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "net/grpc_server.h"
#include "net/metrics_http.h"

#define PARTS_MAX 16
#define STOP_MS   10000 /* Kubernetes waits 30 s before it kills */

/* Changed only before the first call and after the last. */
static struct {
    const struct csi_part *parts[PARTS_MAX];
    void *contexts[PARTS_MAX];
    unsigned n;
    struct pfs_grpc_server *server;
    struct pfs_metrics_http *http;
} running;

/* As in any map, the last entry for a key counts. */
const char *csi_value(Csi__V1__Pair *const *pairs, size_t n, const char *key)
{
    while (n-- > 0)
        if (strcmp(pairs[n]->key, key) == 0)
            return pairs[n]->value;
    return NULL;
}

/* --- health and metrics ----------------------------------------------------------------------- */

bool csi_driver_unhealthy(char *why, size_t size)
{
    for (unsigned i = 0; i < running.n; i++)
        if (running.parts[i]->unhealthy &&
            running.parts[i]->unhealthy(running.contexts[i], why, size))
            return true;
    return false;
}

/* The text is sent after this has returned, and each connection has a thread of its own. */
static const char *why_unhealthy(void *ctx)
{
    static _Thread_local char line[512];

    (void)ctx;
    if (!csi_driver_unhealthy(line, sizeof(line) - 1))
        return NULL;
    memcpy(line + strlen(line), "\n", 2);
    return line;
}

static char *metrics_text(void *ctx)
{
    char *text = NULL;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    (void)ctx;
    if (!f)
        return NULL;
    if (running.server)
        pfs_grpc_server_metrics(running.server, CSI_METRICS, f);
    for (unsigned i = 0; i < running.n; i++)
        if (running.parts[i]->metrics)
            running.parts[i]->metrics(running.contexts[i], f);
    if (fclose(f) == 0)
        return text;
    free(text);
    return NULL;
}

/* --- starting and stopping -------------------------------------------------------------------- */

static int start_part(struct csi_driver *driver, const struct csi_part *part)
{
    void *ctx = driver;
    const int err = part->start ? part->start(driver, &ctx) : 0;

    assert(running.n < PARTS_MAX);
    if (!err) {
        running.parts[running.n] = part;
        running.contexts[running.n++] = ctx;
    }
    return err;
}

static int start_server(const char *path)
{
    struct pfs_grpc_service services[PARTS_MAX];
    unsigned n = 0;

    for (unsigned i = 0; i < running.n; i++)
        if (running.parts[i]->methods)
            services[n++] =
                (struct pfs_grpc_service){running.parts[i]->methods, running.contexts[i]};
    return pfs_grpc_server_start(path, services, n, &running.server);
}

int csi_driver_start(struct csi_driver *driver, const struct csi_part *const *parts,
                     const char *metrics)
{
    static const struct pfs_metrics_source source = {metrics_text, why_unhealthy, .ctx = NULL};
    int err = 0;

    for (; *parts && !err; parts++)
        if ((*parts)->roles & driver->roles)
            err = start_part(driver, *parts);
    if (!err && driver->endpoint)
        err = start_server(driver->endpoint);
    if (!err && metrics && (err = pfs_metrics_http_start(metrics, &source, &running.http)))
        err = pfs_context(err, "--metrics");
    return err;
}

bool csi_driver_stop(void)
{
    pfs_metrics_http_stop(running.http);
    if (running.server && !pfs_grpc_server_stop(running.server, STOP_MS))
        return false;
    for (unsigned i = running.n; i-- > 0;)
        if (running.parts[i]->stop)
            running.parts[i]->stop(running.contexts[i]);
    return true;
}
