#include "apps/csi/kube_api.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/path.h"
#include "base/quote.h"
#include "base/textfile.h"
#include "net/address.h"
#include "net/http_client.h"

#define TIMEOUT_NS (10 * PFS_NS_PER_S)
#define OBJECT_MAX (4 << 20) /* etcd stores 1.5 MiB */
#define TOKEN_MAX  (16 << 10)
#define NAME_BYTES 253
#define BEARER     "Authorization: Bearer "

#define LOWER "abcdefghijklmnopqrstuvwxyz0123456789"

struct kube_api {
    struct pfs_path url, token_file;
    struct pfs_http *http;
};

const char *kube_text(const json_t *object, ...)
{
    va_list keys;

    va_start(keys, object);
    for (const char *key; (key = va_arg(keys, const char *));)
        object = json_object_get(object, key);
    va_end(keys);
    return json_is_string(object) ? json_string_value(object) : "";
}

/* --- finding the server ----------------------------------------------------------------------- */

/* Empty outside of a pod. */
static struct pfs_path url_in_pod(void)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");

    if (!host || !*host || !port || !*port)
        return (struct pfs_path){""};
    return strchr(host, ':') ? pfs_path("https://[%s]:%s", host, port)
                             : pfs_path("https://%s:%s", host, port);
}

/* Drops a final slash. */
static int check_url(char *url, bool *tls)
{
    char *host;
    size_t len;

    *tls = strncmp(url, "https://", 8) == 0;
    host = *tls ? url + 8 : strncmp(url, "http://", 7) == 0 ? url + 7 : url + strlen(url);
    len = strspn(host, LOWER "ABCDEFGHIJKLMNOPQRSTUVWXYZ.-_:[]");
    if (len == 0 || (host[len] && strcmp(host + len, "/") != 0))
        return pfs_fail(PFS_EINVAL, "the API server's URL must look like https://HOST[:PORT]");
    host[len] = '\0';
    if (!*tls && !pfs_address_is_loopback(host))
        return pfs_fail(PFS_EINVAL, "%s would expose the token to the network: use https://", url);
    return 0;
}

static int check_readable(const char *file)
{
    if (access(file, R_OK) == 0)
        return 0;
    return pfs_context(pfs_fail_errno(errno, "%s", file),
                       "the API server can't be queried without a service account (to do without "
                       "it, use --kube-api none)");
}

int kube_api_open(const char *url, const char *account_dir, struct kube_api **out)
{
    const struct pfs_path ca = pfs_path("%s/ca.crt", account_dir);
    struct kube_api api = {.url = url ? pfs_path("%s", url) : url_in_pod(),
                           .token_file = pfs_path("%s/token", account_dir)};
    bool tls;
    int err;

    *out = NULL;
    if (!url && !*api.url.s)
        return 0;
    if ((err = check_url(api.url.s, &tls)) || (err = check_readable(api.token_file.s)) ||
        (tls && (err = check_readable(ca.s))) ||
        (err = pfs_http_create(api.url.s, tls ? ca.s : NULL, 0, 0, &api.http)))
        return err;
    if (!(*out = malloc(sizeof(**out)))) {
        pfs_http_destroy(api.http);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    **out = api;
    return 0;
}

void kube_api_close(struct kube_api *api)
{
    if (api)
        pfs_http_destroy(api->http);
    free(api);
}

/* --- a request -------------------------------------------------------------------------------- */

/* Names go into a URL, and some come from the authors of pods. */
static int check_name(const char *name)
{
    if (strspn(name, LOWER) > 0 && !name[strspn(name, LOWER "-.")] && strlen(name) <= NAME_BYTES)
        return 0;
    return pfs_fail(PFS_EINVAL, "'%s' isn't a valid Kubernetes name", name);
}

static int read_authorization(const struct kube_api *api, struct pfs_buf *header)
{
    struct pfs_buf file;
    int err;

    pfs_buf_init(&file, TOKEN_MAX);
    err = pfs_textfile_read_verbatim(NULL, api->token_file.s, &file);
    if (!err) {
        const char *token = pfs_textfile_trim((char *)file.data);

        if (!*token || pfs_has_control(token))
            err = pfs_fail(PFS_EIO, "%s holds no token", api->token_file.s);
        else if (!(err = pfs_buf_add(header, BEARER, strlen(BEARER))))
            err = pfs_buf_add(header, token, strlen(token) + 1);
    }
    pfs_textfile_wipe(&file);
    return err;
}

/* A 404 may also come from a proxy, or be about a path that the server doesn't know. Callers fence
 * the writer of a pod that is gone, so only a Status that names this very object counts. */
static int refusal(const struct pfs_http_answer *a, const char *resource, const char *name)
{
    json_t *status = json_loads(a->error, 0, NULL);
    const char *message = kube_text(status, "message", NULL);
    int err = a->status == 401 || a->status == 403 ? PFS_EACCES : PFS_EIO;

    if (a->status == 404 && strcmp(kube_text(status, "reason", NULL), "NotFound") == 0 &&
        strcmp(kube_text(status, "details", "kind", NULL), resource) == 0 &&
        strcmp(kube_text(status, "details", "name", NULL), name) == 0)
        err = pfs_fail(PFS_ENOENT, "it doesn't exist");
    else
        err = pfs_fail(err, "HTTP status %d%s%s", a->status, *message ? ": " : "", message);
    json_decref(status);
    return err;
}

/* sent: JSON, or NULL. */
static int exchange(const struct kube_api *api, const char *method, const char *url,
                    const char *sent, struct pfs_buf *body, struct pfs_http_answer *answer)
{
    struct pfs_http_request request = {
        .method = method,
        .url = url,
        .headers = {"Accept: application/json", NULL, "Content-Type: application/json"},
        .n_headers = sent ? 3 : 2,
        .body = sent,
        .body_len = sent ? strlen(sent) : 0,
        .into = body,
        .deadline_ns = pfs_mono_ns() + TIMEOUT_NS,
        .cancel = pfs_cancel_flag(),
        .direct = true};
    struct pfs_buf authorization;
    int err;

    pfs_buf_init(&authorization, sizeof(BEARER) + TOKEN_MAX);
    err = read_authorization(api, &authorization);
    request.headers[1] = (const char *)authorization.data;
    if (!err)
        err = pfs_http_exchange(api->http, &request, answer);
    pfs_textfile_wipe(&authorization);
    return err && err != PFS_ECANCELED ? PFS_EIO : err;
}

int kube_api_get(struct kube_api *api, const char *resource, const char *namespace,
                 const char *name, json_t **out)
{
    const struct pfs_path url =
        namespace ? pfs_path("%s/api/v1/namespaces/%s/%s/%s", api->url.s, namespace, resource, name)
                  : pfs_path("%s/api/v1/%s/%s", api->url.s, resource, name);
    struct pfs_http_answer answer;
    struct pfs_buf body;
    int err;

    *out = NULL;
    if ((namespace && (err = check_name(namespace))) || (err = check_name(name)))
        return err;
    pfs_buf_init(&body, OBJECT_MAX);
    err = exchange(api, "GET", url.s, NULL, &body, &answer);
    if (!err && !pfs_http_is_2xx(&answer))
        err = refusal(&answer, resource, name);
    if (!err && body.len > 0)
        *out = json_loadb((const char *)body.data, body.len, JSON_ALLOW_NUL, NULL);
    if (!err && strcmp(kube_text(*out, "metadata", "name", NULL), name) != 0) {
        json_decref(*out);
        *out = NULL;
        err = pfs_fail(PFS_EIO, "the answer isn't that object");
    }
    pfs_buf_release(&body);
    return err ? pfs_context(err, "asking Kubernetes for %s %s%s%s", resource,
                             namespace ? namespace : "", namespace ? "/" : "", name)
               : 0;
}

int kube_api_put(struct kube_api *api, const char *resource, const char *namespace,
                 const json_t *object)
{
    const char *name = kube_text(object, "metadata", "name", NULL);
    const bool exists = *kube_text(object, "metadata", "resourceVersion", NULL);
    const struct pfs_path url = pfs_path("%s/api/v1/namespaces/%s/%s%s%s", api->url.s, namespace,
                                         resource, exists ? "/" : "", exists ? name : "");
    struct pfs_http_answer answer;
    char *text;
    int err;

    if ((err = check_name(namespace)) || (err = check_name(name)))
        return err;
    if (!(text = json_dumps(object, JSON_COMPACT)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = exchange(api, exists ? "PUT" : "POST", url.s, text, NULL, &answer);
    if (!err && answer.status == 409)
        err = pfs_fail(PFS_ECHANGED, "another client has just written it");
    else if (!err && !pfs_http_is_2xx(&answer))
        err = refusal(&answer, resource, name);
    free(text);
    return err ? pfs_context(err, "writing %s %s/%s in Kubernetes", resource, namespace, name) : 0;
}
