#include "apps/gateway/http_api.h"

#include <arpa/inet.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/http_limits.h"
#include "apps/gateway/http_repeat.h"
#include "apps/gateway/http_request.h"
#include "apps/gateway/openapi.h"
#include "apps/gateway/token_store.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/metrics.h"
#include "net/address.h"
#include "net/cert_make.h"
#include "net/http_server.h"
#include "objstore/auth/sign.h"

#define TIMEOUT_S  30u
#define TABLES_MAX 8
#define OTHER_SITE "Requests from other sites are refused."

static const char plain[] = "text/plain; charset=utf-8";

enum outcome { DONE, REFUSED, UNAUTHORIZED, LIMITED, FAILED, OUTCOMES };

struct pfs_http_api {
    struct pfs_http_api_config config;
    const struct pfs_operation *tables[TABLES_MAX];
    struct pfs_token owner; /* without a gateway */
    char *openapi;
    struct pfs_http_server *server;
    struct pfs_limits tokens, addresses;
    atomic_bool stopping;
    _Atomic uint64_t calls[OUTCOMES];
};

/* One call and its answer. */
struct exchange {
    struct pfs_http_api *api;
    struct MHD_Connection *c;
    struct pfs_http_route route;
    struct pfs_token token; /* has no name until it is accepted */
    struct pfs_gateway_call call;
    const struct pfs_operation *op;
    json_t *request, *answer;
    unsigned status; /* 0: that of the error */
    bool is_replay, is_logged;
};

/* --- responses -------------------------------------------------------------------------------- */

/* name and value: one more header; name may be NULL. */
static enum MHD_Result respond(struct MHD_Connection *c, unsigned status, const char *type,
                               const char *text, const char *name, const char *value)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(strlen(text), (void *)(uintptr_t)text,
                                                             MHD_RESPMEM_MUST_COPY);
    enum MHD_Result result;

    if (!r)
        return MHD_NO;
    MHD_add_response_header(r, "Content-Type", type);
    MHD_add_response_header(r, "Content-Security-Policy",
                            "default-src 'self'; img-src data:; frame-ancestors 'none'");
    MHD_add_response_header(r, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(r, "Cache-Control", "no-store");
    if (name)
        MHD_add_response_header(r, name, value);
    result = MHD_queue_response(c, status, r);
    MHD_destroy_response(r);
    return result;
}

static enum MHD_Result respond_json(const struct exchange *x)
{
    static const struct {
        unsigned status;
        const char *name, *value;
    } extras[] = {{401, "WWW-Authenticate", "Bearer"},
                  {405, "Allow", "POST"},
                  {429, "Retry-After", "1"},
                  {0, "Idempotent-Replayed", "true"}};
    char *text = json_dumps(x->answer, JSON_COMPACT);
    enum MHD_Result result;
    unsigned i = 0;

    while (extras[i].status && extras[i].status != x->status)
        i++;
    result =
        !text ? MHD_NO
              : respond(x->c, x->status, "application/json", text,
                        extras[i].status || x->is_replay ? extras[i].name : NULL, extras[i].value);
    free(text);
    return result;
}

static const struct pfs_http_file *find_file(const struct pfs_http_api *api, const char *name)
{
    const struct pfs_http_file *file = api->config.files;

    while (file && file->name && strcmp(file->name, name) != 0)
        file++;
    return file && file->name ? file : NULL;
}

/* What needs no token. Returns false if the route is none of that. */
static bool respond_public(const struct exchange *x, enum MHD_Result *result)
{
    const struct pfs_http_route *route = &x->route;
    const struct pfs_http_file *file = route->is_api ? NULL : find_file(x->api, route->name);
    const bool at_top = !route->is_api && !*route->volume;

    if (file)
        *result = respond(x->c, 200, file->type, file->text, NULL, NULL);
    else if (route->is_api && strcmp(route->name, "openapi.json") == 0)
        *result = respond(x->c, 200, "application/json", x->api->openapi, NULL, NULL);
    else if (at_top && strcmp(route->name, "health") == 0)
        *result = respond(x->c, 200, plain, "ok\n", NULL, NULL);
    else if (at_top && x->api->config.gateway && pfs_token_check_name(route->name) == 0)
        *result = respond(x->c, 302, plain, "", "Location", pfs_path("./%s/", route->name).s);
    else
        return false;
    return true;
}

/* --- who asks --------------------------------------------------------------------------------- */

static int refuse(struct exchange *x, unsigned status, int err)
{
    x->status = status;
    return err;
}

static const char *token_text(struct MHD_Connection *c)
{
    return pfs_http_bearer(pfs_http_header(c, "Authorization"));
}

static int find_token(const struct pfs_http_api *api, struct MHD_Connection *c,
                      struct pfs_token *out)
{
    if (api->config.gateway)
        return pfs_tokens_authenticate(api->config.gateway->state_dir, token_text(c), out);
    *out = api->owner;
    if (pfs_token_matches(out, token_text(c)))
        return 0;
    return pfs_fail(PFS_EACCES,
                    "The token is missing or wrong: open the full URL that `pagefs web` printed.");
}

static bool has_token(void *api, struct MHD_Connection *c)
{
    struct pfs_token token;

    return find_token(api, c, &token) == 0;
}

/* Only those who have a token can make the gateway keep a body. */
static size_t body_max(void *api, struct MHD_Connection *c)
{
    struct pfs_token token;

    if (find_token(api, c, &token))
        return 0;
    return token.rights & PFS_TOKEN_MASK ? PFS_HTTP_MASK_MAX : PFS_HTTP_BODY_MAX;
}

/* An IPv6 host can choose the second half of its address. */
static void address_key(struct MHD_Connection *c, char key[PFS_LIMITS_KEY_LEN])
{
    const void *peer = MHD_get_connection_info(c, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    const struct sockaddr_in6 *v6 = peer;
    const struct sockaddr_in *v4 = peer;

    memset(key, 0xff, PFS_LIMITS_KEY_LEN);
    if (v4->sin_family == AF_INET)
        memcpy(key, &v4->sin_addr, sizeof(v4->sin_addr));
    else if (v4->sin_family == AF_INET6)
        memcpy(key, &v6->sin6_addr, IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr) ? 16 : 8);
}

/* A good token is accepted whatever its address has done: tokens can't be guessed, and many clients
 * may share an address. The limit keeps the log short. */
static int authenticate(struct exchange *x)
{
    char key[PFS_LIMITS_KEY_LEN];
    const int err = find_token(x->api, x->c, &x->token);

    if (!err)
        return 0;
    x->token.name[0] = '\0';
    if (err != PFS_EACCES)
        pfs_log_error("gateway", "%s", pfs_err_message());
    address_key(x->c, key);
    if (!pfs_limits_begin(&x->api->addresses, key, pfs_mono_ns(), &x->is_logged))
        return refuse(x, 429, pfs_fail(PFS_EACCES, "too many bad tokens from this address"));
    pfs_limits_end(&x->api->addresses, key);
    x->is_logged = true;
    return err == PFS_EACCES ? refuse(x, 401, err)
                             : pfs_fail(PFS_EIO, "the gateway can't read its tokens; see its log");
}

/* Clients other than browsers send neither header. */
static bool is_same_origin(struct MHD_Connection *c)
{
    const char *site = pfs_http_header(c, "Sec-Fetch-Site"), *origin = pfs_http_header(c, "Origin");
    const char *host = strstr(origin, "://");

    return (!*site || strcmp(site, "same-origin") == 0) &&
           (!*origin || (host && strcasecmp(host + 3, pfs_http_header(c, "Host")) == 0));
}

/* --- calls ------------------------------------------------------------------------------------ */

static int run(struct exchange *x)
{
    const struct pfs_http_api_config *config = &x->api->config;
    const char *asked = pfs_http_header(x->c, "Host");
    char host[PFS_HOST_MAX], port[8];
    int err;

    if ((pfs_address_split(asked, host, port) &&
         pfs_address_split(pfs_path("%s:443", asked).s, host, port)) ||
        pfs_cert_check_host(host))
        strcpy(host, "localhost");
    x->call = (struct pfs_gateway_call){config->gateway, &x->token, x->route.volume,
                                        config->host ? config->host : host};
    if (config->volume)
        x->call.volume.dir = pfs_path("%s", config->volume);
    pfs_cancel_by(&x->api->stopping);
    err = pfs_call_run(&x->call, x->op, x->request, &x->answer);
    pfs_cancel_by(NULL);
    x->call.host = NULL;
    return err;
}

/* After most errors nothing was done, and a repeat tries again. After these, that isn't known. */
static void keep_answer(struct pfs_repeat *repeat, const struct exchange *x, int err)
{
    const bool in_doubt = err == PFS_EIO || err == PFS_EUNKNOWN;
    json_t *failure = in_doubt ? pfs_api_answer(err, NULL) : NULL;

    pfs_repeat_end(repeat, err ? failure : x->answer);
    json_decref(failure);
}

/* Requests are compared as they were sent, since "2h" means another time at each repeat. */
static int run_once(struct exchange *x, const char *key, const struct pfs_buf *body)
{
    json_t *what = json_pack("[o, s, o?]", pfs_json_text(x->route.volume), x->op->name,
                             body->len ? json_loadb((char *)body->data, body->len, 0, NULL) : NULL);
    struct pfs_repeat repeat;
    int err = pfs_repeat_begin(&repeat, x->api->config.gateway->state_dir, token_text(x->c), key,
                               what, &x->answer);

    json_decref(what);
    x->is_replay = err == 1;
    if (x->is_replay)
        return pfs_api_take_error(&x->answer);
    if (err)
        return refuse(x, err == PFS_ECHANGED ? 422 : err == PFS_EAGAIN ? 429 : 0, err);
    err = run(x);
    keep_answer(&repeat, x, err);
    return err;
}

static int read_and_run(struct exchange *x)
{
    const struct pfs_buf *body = pfs_http_body(x->c);
    const char *key = pfs_http_header(x->c, "Idempotency-Key");
    int err;

    x->op = pfs_http_operation_find(x->api->tables, x->route.name);
    if (!x->op)
        return pfs_fail(PFS_ENOENT, "there is no operation '%.64s'; /v1/openapi.json lists them",
                        x->route.name);
    const bool takes_mask =
        !strcmp(x->route.name, "db.create") || !strcmp(x->route.name, "db.mask");

    if (!body || (!takes_mask && body->len > PFS_HTTP_BODY_MAX))
        return refuse(x, 413,
                      pfs_fail(PFS_EFBIG, "the body has more than %zu bytes (with a mask, %zu)",
                               PFS_HTTP_BODY_MAX, PFS_HTTP_MASK_MAX));
    if ((err = pfs_http_check_key(key)) ||
        (err = pfs_http_request_read(x->op, body->data, body->len, pfs_wall_ns(), &x->request)))
        return err;
    return *key && x->api->config.gateway && !pfs_http_is_repeatable(x->op) ? run_once(x, key, body)
                                                                            : run(x);
}

static int call(struct exchange *x, const char *method)
{
    int err;

    if (!x->route.is_api)
        return pfs_fail(PFS_ENOENT, "there is no such path: calls are POST /VOLUME/v1/OPERATION");
    if (!is_same_origin(x->c))
        return pfs_fail(PFS_EACCES, OTHER_SITE);
    if ((err = authenticate(x)))
        return err;
    if (!pfs_limits_begin(&x->api->tokens, x->token.id, pfs_mono_ns(), &x->is_logged))
        return refuse(x, 429,
                      pfs_fail(PFS_EAGAIN,
                               "too many calls: a token may make %u a second, and %d "
                               "at a time",
                               x->api->tokens.rule.per_s, PFS_HTTP_TOKEN_CALLS));
    x->is_logged = true;
    err = strcmp(method, "POST") == 0
              ? read_and_run(x)
              : refuse(x, 405, pfs_fail(PFS_EINVAL, "operations must be called with POST"));
    pfs_limits_end(&x->api->tokens, x->token.id);
    return err;
}

/* --- the log and the metrics ------------------------------------------------------------------ */

/* Only fields that are known to have no secret. A token's text is too long for a token's name. */
static struct pfs_path logged_fields(const json_t *request)
{
    static const char *const keys[] = {"name",    "branch",    "from",    "to",     "point",
                                       "a",       "b",         "keep_as", "rights", "volumes",
                                       "subtree", "superuser", "role",    "roles",  NULL};
    struct pfs_path text = {""};

    for (const char *const *key = keys; *key; key++) {
        const char *value = pfs_json_bool(request, *key) ? "true" : pfs_arg_text(request, *key);

        if (value)
            text = pfs_path("%s %s='%.100s'", text.s, *key,
                            strstr(value, "pagefs_") && strlen(value) >= PFS_TOKEN_TEXT_LEN
                                ? "(a token)"
                                : value);
    }
    return text;
}

/* Errors appear by their codes: their messages may quote a script or a row. */
static void log_call(const struct exchange *x, int err)
{
    const bool is_read_only =
        !err && x->op && x->op->token.right & (PFS_TOKEN_LIST | PFS_TOKEN_VALID);
    const char *volume = *x->call.volume.name ? x->call.volume.name : x->route.volume;
    char peer[96];

    pfs_address_print(MHD_get_connection_info(x->c, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
                      true, peer, sizeof(peer));
    if (!*x->token.name)
        pfs_log_warn("gateway", "no valid token from %s: %u", peer, x->status);
    else
        pfs_log(is_read_only ? PFS_LOG_DEBUG : PFS_LOG_INFO, "gateway",
                "token %s from %s: %s on '%.63s'%s: %u %s%s", x->token.name, peer,
                x->op ? x->op->name : "a call", volume, logged_fields(x->request).s, x->status,
                err ? pfs_err_name(err) : "done", x->is_replay ? ", as before" : "");
}

static enum outcome outcome_of(unsigned status)
{
    if (status == 401 || status == 429)
        return status == 401 ? UNAUTHORIZED : LIMITED;
    return status < 400 ? DONE : status < 500 ? REFUSED : FAILED;
}

void pfs_http_api_print_metrics(struct pfs_http_api *api, FILE *f)
{
    static const char *const names[] = {"done", "refused", "unauthorized", "limited", "failed"};
    static const struct pfs_metric calls = {"calls", PFS_COUNTER, PFS_UNIT_NONE,
                                            "calls of the HTTP API, by their outcome"};

    pfs_metric_head(f, "pagefs_gateway_", &calls);
    for (unsigned i = 0; i < OUTCOMES; i++)
        pfs_metric_sample(f, "pagefs_gateway_", &calls, api->calls[i], "outcome=\"%s\"", names[i]);
}

/* --- the server ------------------------------------------------------------------------------- */

static enum MHD_Result on_request(void *ctx, struct MHD_Connection *c, const char *method,
                                  const char *path)
{
    struct exchange x = {.api = ctx, .c = c};
    const bool gets = strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
    int err = pfs_http_route_parse(path, &x.route);
    enum MHD_Result result;

    if (!err && gets && respond_public(&x, &result))
        return result;
    if (!err)
        err = call(&x, method);
    x.answer = pfs_api_answer(err, x.answer);
    x.status = x.status ? x.status : pfs_http_status(err);
    x.api->calls[outcome_of(x.status)]++;
    if (x.is_logged && x.api->config.gateway)
        log_call(&x, err);
    result = respond_json(&x);
    json_decref(x.request);
    json_decref(x.answer);
    return result;
}

static void set_up(struct pfs_http_api *api, const struct pfs_http_api_config *config)
{
    const unsigned rate = config->rate ? config->rate : PFS_HTTP_RATE;
    const struct pfs_operation *const *own =
        config->gateway ? pfs_gateway_tables()
                        : (const struct pfs_operation *const[]){pfs_caller_operations, NULL};
    unsigned n = 0;

    api->config = *config;
    if (config->operations)
        api->tables[n++] = config->operations;
    while (*own && n < TABLES_MAX - 1)
        api->tables[n++] = *own++;
    if (!config->gateway) {
        api->owner = (struct pfs_token){.id = "web", .name = "web", .rights = PFS_TOKEN_ALL};
        pfs_sign_sha256(config->secret, strlen(config->secret), api->owner.hash);
    }
    pfs_limits_init(&api->tokens, (struct pfs_limits_rule){rate, rate * PFS_HTTP_BURST_S,
                                                           PFS_HTTP_TOKEN_CALLS, PFS_HTTP_CALLS});
    pfs_limits_init(&api->addresses, (struct pfs_limits_rule){1, PFS_HTTP_BAD_LOGINS,
                                                              PFS_HTTP_CALLS, PFS_HTTP_CALLS});
    api->openapi = pfs_openapi_text(api->tables);
}

int pfs_http_api_start(const struct pfs_http_api_config *config, struct pfs_http_api **out)
{
    struct pfs_http_api *api = calloc(1, sizeof(*api));
    const struct pfs_http_site site = {.answer = on_request,
                                       .is_trusted = config->gateway ? NULL : has_token,
                                       .body_max = body_max,
                                       .ctx = api,
                                       .timeout_s = TIMEOUT_S,
                                       .clients_max = PFS_HTTP_CALLS + 64, /* to say 429 */
                                       .tls = config->tls};
    int err;

    if (!api)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    set_up(api, config);
    err = api->openapi ? pfs_http_server_start(config->address, &site, &api->server)
                       : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err)
        pfs_http_api_stop(api);
    else
        *out = api;
    return err;
}

void pfs_http_api_stop(struct pfs_http_api *api)
{
    if (!api)
        return;
    api->stopping = true;
    if (api->server)
        pfs_http_server_stop(api->server);
    pfs_limits_release(&api->tokens);
    pfs_limits_release(&api->addresses);
    free(api->openapi);
    free(api);
}

const char *pfs_http_api_address(const struct pfs_http_api *api)
{
    return pfs_http_server_address(api->server);
}
