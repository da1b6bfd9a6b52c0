#include "net/metrics_http.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "net/cert_expiry.h"
#include "net/http_server.h"

#define TIMEOUT_S 10

struct pfs_metrics_http {
    struct pfs_http_server *server;
    pthread_mutex_t mu; /* held while the source is called */
    struct pfs_metrics_source source;
};

static enum MHD_Result answer(struct MHD_Connection *connection, unsigned status, char *text,
                              enum MHD_ResponseMemoryMode mode)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(strlen(text), text, mode);
    enum MHD_Result result;

    if (!response)
        return MHD_NO;
    MHD_add_response_header(response, "Content-Type", "text/plain; version=0.0.4; charset=utf-8");
    result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

/* Those of the source, and those that every program has. */
static char *all_metrics(const struct pfs_metrics_source *source)
{
    char *own = source->text(source->ctx), *text = NULL;
    size_t len;
    FILE *f = own ? open_memstream(&text, &len) : NULL;

    if (f) {
        fputs(own, f);
        pfs_cert_expiry_print(f);
    }
    free(own);
    if (f && fclose(f) == 0)
        return text;
    free(text);
    return NULL;
}

static bool asks_about_process(struct MHD_Connection *connection)
{
    const char *of = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "of");

    return of && strcmp(of, "process") == 0;
}

static enum MHD_Result ask_source(struct pfs_metrics_http *http, struct MHD_Connection *connection,
                                  const char *method, const char *url)
{
    const bool asks_ready = http->source.why_unready && strcmp(url, "/ready") == 0;
    char *metrics;

    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0)
        return answer(connection, MHD_HTTP_METHOD_NOT_ALLOWED, "GET only\n",
                      MHD_RESPMEM_PERSISTENT);
    if (asks_ready || strcmp(url, "/health") == 0) {
        const char *why = !asks_ready && asks_about_process(connection) && http->source.why_unfit
                              ? http->source.why_unfit(http->source.ctx)
                              : http->source.why_unhealthy(http->source.ctx);

        if (!why && asks_ready)
            why = http->source.why_unready(http->source.ctx);
        return answer(connection, why ? MHD_HTTP_SERVICE_UNAVAILABLE : MHD_HTTP_OK,
                      (char *)(uintptr_t)(why ? why : "ok\n"), MHD_RESPMEM_MUST_COPY);
    }
    if (strcmp(url, "/metrics") != 0)
        return answer(connection, MHD_HTTP_NOT_FOUND, "/metrics and /health\n",
                      MHD_RESPMEM_PERSISTENT);
    metrics = all_metrics(&http->source);
    return metrics ? answer(connection, MHD_HTTP_OK, metrics, MHD_RESPMEM_MUST_FREE) : MHD_NO;
}

static enum MHD_Result request(void *ctx, struct MHD_Connection *connection, const char *method,
                               const char *url)
{
    struct pfs_metrics_http *http = ctx;
    enum MHD_Result result;

    pthread_mutex_lock(&http->mu);
    result = ask_source(http, connection, method, url);
    pthread_mutex_unlock(&http->mu);
    return result;
}

int pfs_metrics_http_start(const char *address, const struct pfs_metrics_source *source,
                           struct pfs_metrics_http **out)
{
    struct pfs_metrics_http *http = calloc(1, sizeof(*http));
    const struct pfs_http_site site = {.answer = request, .ctx = http, .timeout_s = TIMEOUT_S};
    int err;

    if (!http)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    http->source = *source;
    pthread_mutex_init(&http->mu, NULL);
    err = pfs_http_server_start(address, &site, &http->server);
    if (err) {
        pthread_mutex_destroy(&http->mu);
        free(http);
        return err;
    }
    *out = http;
    return 0;
}

void pfs_metrics_http_stop(struct pfs_metrics_http *http)
{
    if (!http)
        return;
    pfs_http_server_stop(http->server);
    pthread_mutex_destroy(&http->mu);
    free(http);
}

const char *pfs_metrics_http_address(const struct pfs_metrics_http *http)
{
    return pfs_http_server_address(http->server);
}
