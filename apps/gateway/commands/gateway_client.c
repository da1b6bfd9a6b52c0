#include "apps/gateway/commands/gateway_client.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/path.h"
#include "base/quote.h"
#include "base/textfile.h"
#include "fs/api/api.h"
#include "net/http_client.h"

#define ANSWER_MAX  ((size_t)256 << 20)
#define ANSWER_S    (6 * 3600) /* masking may take long; keepalives notice a host that is gone */
#define AWAY_MS     15000      /* the sum of all pauses for a gateway that doesn't answer, */
#define THROTTLE_MS 120000     /* and for one that asks for them */
#define TOKEN_MAX   512

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

struct gateway {
    struct pfs_path url; /* without a slash at its end */
    bool local;
    char authorization[32 + TOKEN_MAX];
    const char *ca;
};

/* --- the environment -------------------------------------------------------------------------- */

/* host: up to the end of the URL. */
static bool is_loopback(const char *host)
{
    const struct pfs_path name = pfs_path("%.*s", (int)strcspn(host, ":/"), host);
    struct in_addr address;

    return strncmp(host, "[::1]", 5) == 0 || strcmp(name.s, "localhost") == 0 ||
           (inet_pton(AF_INET, name.s, &address) == 1 && ntohl(address.s_addr) >> 24 == 127);
}

/* Only plain URLs are taken, so that there is no doubt about the host. A wrong one isn't shown: it
 * may contain a secret. */
static int read_url(struct gateway *g, const char *url)
{
    const bool tls = url && strncmp(url, "https://", 8) == 0;
    const char *host;
    size_t len;

    if (!url || !*url)
        return pfs_fail(PFS_EINVAL, "which gateway? Set PAGEFS_URL, as in "
                                    "https://db.example.org/shop, and PAGEFS_TOKEN");
    host = tls ? url + 8 : strncmp(url, "http://", 7) == 0 ? url + 7 : "";
    len = strspn(host, LETTERS ".-_:[]");
    if (len == 0 || (host[len] && host[len] != '/') || strlen(url) > 1024 ||
        host[len + strspn(host + len, LETTERS "/.-_~%+")])
        return pfs_fail(PFS_EINVAL, "PAGEFS_URL must look like https://HOST[:PORT]/VOLUME");
    g->url = pfs_path("%s", url);
    for (len = strlen(url); g->url.s[len - 1] == '/'; len--)
        g->url.s[len - 1] = 0;
    g->local = is_loopback(host);
    if (!tls && !g->local)
        return pfs_fail(PFS_EINVAL, "%s would expose your token to the network: use https://", url);
    return 0;
}

static int read_environment(struct gateway *g)
{
    const char *given = getenv("PAGEFS_TOKEN");
    struct pfs_path copy = pfs_path("%s", given ? given : "");
    const char *token = pfs_textfile_trim(copy.s);
    const int err = read_url(g, getenv("PAGEFS_URL"));

    if (err)
        return err;
    if (!*token)
        return pfs_fail(PFS_EINVAL, "PAGEFS_TOKEN isn't set: the gateway's administrator creates "
                                    "one with `pagefs token create`");
    if (strlen(token) > TOKEN_MAX || pfs_has_control(token))
        return pfs_fail(PFS_EINVAL, "PAGEFS_TOKEN is set, but contains no token");
    snprintf(g->authorization, sizeof(g->authorization), "Authorization: Bearer %.*s", TOKEN_MAX,
             token);
    g->ca = getenv("PAGEFS_CA");
    if (g->ca && !*g->ca)
        g->ca = NULL;
    if (g->ca && !strstr(g->ca, "-----BEGIN ") && access(g->ca, R_OK) != 0)
        return pfs_fail(PFS_EINVAL,
                        "PAGEFS_CA is neither a certificate nor a file that you can "
                        "read: %s",
                        g->ca);
    return 0;
}

/* --- a request -------------------------------------------------------------------------------- */

/* A mask's findings and Postgres' messages have several lines. Takes the body. */
static int take_error(json_t *body)
{
    struct pfs_path text = pfs_path("%s", pfs_json_string(json_object_get(body, "error"), "text"));
    const int err = pfs_api_take_error(&body);
    char *rest = text.s;
    const char *title = strsep(&rest, "\n");

    return rest ? pfs_fail_lines(err, title, rest) : err;
}

/* The error of an answer whose status isn't 2xx. A proxy in front of the gateway sends no JSON. */
static int refusal(const struct gateway *g, const struct pfs_http_answer *a, bool *is_ours)
{
    json_t *body = json_loads(a->error, 0, NULL);

    *is_ours = json_is_object(json_object_get(body, "error"));
    if (*is_ours)
        return take_error(body);
    json_decref(body);
    if (a->status >= 300 && a->status <= 399)
        return pfs_fail(PFS_EIO,
                        "%s redirects to another address, to which your token isn't sent: set "
                        "PAGEFS_URL to the gateway itself",
                        g->url.s);
    return pfs_fail(PFS_EIO, "%s answers with HTTP status %d: is it a gateway, and is it running?",
                    g->url.s, a->status);
}

/* Sets *patience_ms if another attempt may succeed. */
static int attempt(const struct gateway *g, struct pfs_http *http, struct pfs_http_request *r,
                   unsigned *patience_ms)
{
    struct pfs_http_answer a;
    bool is_ours;
    int err;

    r->into->len = 0;
    r->deadline_ns = pfs_mono_ns() + ANSWER_S * PFS_NS_PER_S;
    err = pfs_http_exchange(http, r, &a);
    *patience_ms = err == PFS_EIO && !a.untrusted ? AWAY_MS : 0;
    if (a.untrusted)
        return pfs_fail(err,
                        "the certificate of %s isn't for that name, has expired, or isn't "
                        "signed by %s: set PAGEFS_CA to the gateway's tls/ca.pem",
                        g->url.s, g->ca ? "PAGEFS_CA" : "an authority that the system trusts");
    if (err)
        return pfs_context(err, "%s", g->url.s);
    if (pfs_http_is_2xx(&a))
        return 0;
    err = refusal(g, &a, &is_ours);
    if (a.status == 429)
        *patience_ms = THROTTLE_MS;
    else if (is_ours ? err == PFS_ECANCELED : a.status >= 502 && a.status <= 504)
        *patience_ms = AWAY_MS;
    return err;
}

static int exchange(const struct gateway *g, struct pfs_http *http, struct pfs_http_request *r)
{
    uint64_t paused_ms = 0;

    for (unsigned retries = 0;; retries++) {
        const uint64_t most_ms = pfs_backoff(retries, 100, 3000);
        const uint64_t pause_ms = most_ms / 2 + pfs_random_below(most_ms / 2);
        unsigned patience_ms;
        const int err = attempt(g, http, r, &patience_ms);

        if (!err || paused_ms >= patience_ms || (r->cancel && *r->cancel))
            return err;
        if (retries == 4)
            fprintf(stderr, "Trying again: %s\n", pfs_err_message());
        (void)poll(NULL, 0, (int)pause_ms);
        paused_ms += pause_ms;
    }
}

static char *body_of(const json_t *request)
{
    json_t *fields = json_deep_copy(request);
    char *text;

    json_object_del(fields, "op");
    text = json_dumps(fields, JSON_COMPACT);
    json_decref(fields);
    return text;
}

static int post(const struct gateway *g, const char *op, const char *body,
                const atomic_bool *cancel, struct pfs_buf *answer)
{
    const struct pfs_path url = pfs_path("%s/v1/%s", g->url.s, op);
    const struct pfs_path key =
        pfs_path("Idempotency-Key: %016" PRIx64 "%016" PRIx64, pfs_random_id(), pfs_random_id());
    struct pfs_http_request r = {
        .method = "POST",
        .url = url.s,
        .headers = {g->authorization, key.s, "Content-Type: application/json"},
        .n_headers = 3,
        .body = body,
        .body_len = strlen(body),
        .into = answer,
        .cancel = cancel,
        .direct = g->local,
        .patient = true};
    struct pfs_http *http;
    int err = pfs_http_create(g->url.s, g->ca, 0, 0, &http);

    if (err)
        return err;
    err = exchange(g, http, &r);
    pfs_http_destroy(http);
    return err;
}

int cmd_gateway_ask(const json_t *request, const atomic_bool *cancel, json_t **reply)
{
    char *body = body_of(request);
    struct pfs_buf answer;
    struct gateway g;
    int err = read_environment(&g);

    *reply = NULL;
    pfs_buf_init(&answer, ANSWER_MAX);
    if (!err)
        err = body ? post(&g, pfs_json_string(request, "op"), body, cancel, &answer)
                   : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && answer.len > 0)
        *reply = json_loadb((const char *)answer.data, answer.len, 0, NULL);
    if (!err && !json_is_object(*reply)) {
        json_decref(*reply);
        *reply = NULL;
        err = pfs_fail(PFS_EIO, "%s doesn't answer in JSON: is it a gateway?", g.url.s);
    }
    pfs_textfile_wipe(&answer);
    free(body);
    return err;
}
