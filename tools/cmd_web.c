/* pagefs web: serves the page in tools/web/. What the page learns or changes goes through
 * fs/client, with the same checks and rights as the commands of the user who has started this. */
#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/interrupt.h"
#include "base/json.h"
#include "base/path.h"
#include "base/timetext.h"
#include "fs/api/api.h"
#include "fs/client/client.h"
#include "net/http_server.h"
#include "tools/cli/op_command.h"
#include "tools/cmd_files.h"
#include "tools/cmd_list.h"

#define TOKEN_MIN 16
#define TIMEOUT_S 30u

#define LARGE_ROWS       1000
#define TRANSACTIONS_MAX 200

#define EMBED(name, file)                                                                          \
    __asm__(".pushsection .rodata\n" #name ": .incbin \"tools/web/" file                           \
            "\"\n.byte 0\n.popsection");                                                           \
    extern const char(name)[] __attribute__((visibility("hidden")))
EMBED(web_html, "index.html");
EMBED(web_css, "page.css");
EMBED(web_js, "page.js");

static const struct {
    const char *url, *type, *text;
} files[] = {{"/", "text/html; charset=utf-8", web_html},
             {"/page.css", "text/css", web_css},
             {"/page.js", "text/javascript; charset=utf-8", web_js},
             {0}};

struct web {
    const char *volume, *listen;
    struct pfs_path token;
    pthread_mutex_t mu; /* held by calls with arguments: translating a time changes TZ */
};

static enum MHD_Result answer(struct MHD_Connection *c, unsigned status, const char *type,
                              const char *text)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(strlen(text), (void *)(uintptr_t)text,
                                                             MHD_RESPMEM_MUST_COPY);
    enum MHD_Result result;

    if (!r)
        return MHD_NO;
    MHD_add_response_header(r, "Content-Type", type ? type : "text/plain; charset=utf-8");
    MHD_add_response_header(r, "Content-Security-Policy",
                            "default-src 'self'; img-src data:; frame-ancestors 'none'");
    MHD_add_response_header(r, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(r, "Cache-Control", "no-store");
    result = MHD_queue_response(c, status, r);
    MHD_destroy_response(r);
    return result;
}

static const char *header(struct MHD_Connection *c, const char *name)
{
    const char *value = MHD_lookup_connection_value(c, MHD_HEADER_KIND, name);

    return value ? value : "";
}

static bool has_token(void *ctx, struct MHD_Connection *c)
{
    const struct web *w = ctx;
    const struct pfs_path wanted = pfs_path("Bearer %s", w->token.s);
    const char *given = header(c, "Authorization");

    return *given && strlen(given) == strlen(wanted.s) &&
           CRYPTO_memcmp(given, wanted.s, strlen(given)) == 0;
}

/* Clients other than browsers send neither header. */
static bool is_same_origin(struct MHD_Connection *c)
{
    const char *site = header(c, "Sec-Fetch-Site"), *origin = header(c, "Origin");
    const char *host = strstr(origin, "://");

    return (!*site || strcmp(site, "same-origin") == 0) &&
           (!*origin || (host && strcasecmp(host + 3, header(c, "Host")) == 0));
}

/* --- the calls of the page -------------------------------------------------------------------- */

#define ARGUMENTS_MAX 3

struct call {
    const char *method, *url;
    /* Writes the answer to `out`; after an error, its text or nothing. values: of the arguments. */
    int (*work)(const struct call *call, const char *volume, const char *const *values, FILE *out);
    const char *op;
    const char *arguments[ARGUMENTS_MAX + 1]; /* of the URL */
    const char *fields[ARGUMENTS_MAX];        /* that these become in the request */
    bool is_slow;                             /* and translates no time, so it needs no lock */
};

static int show(const struct call *call, const char *volume, const char *const *values, FILE *out)
{
    struct pfs_client *client;
    json_t *reply = NULL;
    int err = pfs_client_open(volume, &client);

    (void)values;
    if (!err)
        err = call->op ? pfs_client_call_op(client, call->op, 0, &reply)
                       : pfs_client_status(client, &reply);
    if (!err)
        json_dumpf(reply, out, JSON_COMPACT);
    json_decref(reply);
    pfs_client_close(client);
    return err;
}

static int list(const struct call *call, const char *volume, const char *const *values, FILE *out)
{
    const int err = cmd_ls_script(volume, values[0], out);

    (void)call;
    if (err)
        rewind(out); /* drop what was listed */
    return err;
}

struct latest {
    json_t *transactions;
    bool has_dropped;
};

static int begin_list(void *ctx, json_t *answer, const char *key)
{
    (void)ctx, (void)answer, (void)key;
    return 0;
}

static int keep_latest(void *ctx, json_t *transaction)
{
    struct latest *latest = ctx;

    if (json_array_size(latest->transactions) == TRANSACTIONS_MAX) {
        json_array_remove(latest->transactions, 0);
        latest->has_dropped = true;
    }
    if (json_array_append_new(latest->transactions, transaction))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

/* The latest large transactions and DDL of a branch, within so many hours. */
static int transactions(const struct call *call, const char *volume, const char *const *values,
                        FILE *out)
{
    struct latest latest = {json_array()};
    const struct pfs_api_list sink = {begin_list, keep_latest, &latest};
    json_t *request =
        json_pack("{s:s, s:i, s:b}", "op", call->op, "min_rows", LARGE_ROWS, "or_ddl", true);
    json_t *reply = NULL;
    struct pfs_client *client = NULL;
    uint64_t span_ns = 0;
    int err = pfs_duration_parse(values[1], 3600 * PFS_NS_PER_S, &span_ns);

    pfs_json_set_text(request, "until", values[0]);
    pfs_json_set_uint(request, "since_ns", pfs_wall_ns() - pfs_min64(span_ns, pfs_wall_ns()));
    if (!err && !(err = pfs_client_open(volume, &client)))
        err = pfs_client_stream(client, request, &sink, &reply);
    pfs_client_close(client);
    json_decref(reply);
    json_decref(request);
    reply =
        json_pack("{s:o, s:b}", "transactions", latest.transactions, "more", latest.has_dropped);
    if (!err)
        json_dumpf(reply, out, JSON_COMPACT);
    json_decref(reply);
    return err;
}

static int change(const struct call *call, const char *volume, const char *const *values, FILE *out)
{
    json_t *request = json_pack("{s:s}", "op", call->op), *reply = NULL;
    const struct cmd *const *cmd = cmd_branch;
    int err = 0;

    while (strcmp((*cmd)->op->op, call->op) != 0)
        cmd++;
    for (unsigned i = 0; call->arguments[i] && !err; i++)
        err = cmd_op_set((*cmd)->op, request, call->fields[i], values[i]);
    if (!err && !(err = cmd_op_perform((*cmd)->op, volume, request, &reply)))
        fprintf(out, "%s\n", cmd_op_sentence((*cmd)->op, request, reply).s);
    json_decref(reply);
    json_decref(request);
    return err;
}

/* A reset looks at Postgres clusters as their owners, and may start their recovery. That takes a
 * process without other threads, so it is left to the command. */
static int reset(const struct call *call, const char *volume, const char *const *values, FILE *out)
{
    struct pfs_child child = {.args = PFS_ARGS("pagefs", "-V", volume, "branch", "reset", "--to",
                                               values[1], "--", values[0]),
                              .program = PFS_SELF,
                              .out = PFS_CHILD_CAPTURE,
                              .err = PFS_CHILD_CAPTURE};
    int err = pfs_child_run(&child);

    (void)call;
    if (err)
        return err;
    fprintf(out, "%s%s", child.err_text, child.out_text);
    err = child.status ? pfs_fail(PFS_EIO, "the reset has failed") : 0;
    pfs_child_release(&child);
    return err;
}

static const struct call calls[] = {
    {"GET", "/api/tree", show, "tree"},
    {"GET", "/api/status", show},
    {"GET", "/api/cluster", show, "cluster.status"},
    {"GET", "/api/ls", list, NULL, {"path"}},
    {"GET", "/api/transactions", transactions, "pg.log", {"branch", "hours"}, .is_slow = true},
    {"POST",
     "/api/create",
     change,
     "branch.create",
     {"name", "point", "expires"},
     {"name", "from", "expires_ns"}},
    {"POST", "/api/reset", reset, NULL, {"name", "point"}},
    {"POST", "/api/delete", change, "branch.delete", {"name"}, {"name"}},
    {0},
};

static enum MHD_Result run_call(struct web *w, struct MHD_Connection *c, const struct call *call)
{
    const bool locks = call->arguments[0] && !call->is_slow;
    const char *values[ARGUMENTS_MAX];
    enum MHD_Result result;
    char *text = NULL;
    size_t len;
    FILE *out;
    int err;

    for (unsigned i = 0; call->arguments[i]; i++) {
        values[i] = MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, call->arguments[i]);
        if (!values[i])
            return answer(c, MHD_HTTP_BAD_REQUEST, NULL,
                          pfs_path("'%s' is missing\n", call->arguments[i]).s);
    }
    out = open_memstream(&text, &len);
    if (!out)
        return MHD_NO;
    if (locks) /* the others must still show why a change is waiting */
        pthread_mutex_lock(&w->mu);
    err = call->work(call, w->volume, values, out);
    if (locks)
        pthread_mutex_unlock(&w->mu);
    if (err && ftell(out) == 0)
        fputs(pfs_err_message(), out);
    result = fclose(out) ? MHD_NO : answer(c, err ? MHD_HTTP_CONFLICT : MHD_HTTP_OK, NULL, text);
    free(text);
    return result;
}

/* --- the server ------------------------------------------------------------------------------- */

static enum MHD_Result on_request(void *ctx, struct MHD_Connection *c, const char *method,
                                  const char *url)
{
    for (unsigned i = 0; files[i].url; i++)
        if (strcmp(url, files[i].url) == 0)
            return answer(c, MHD_HTTP_OK, files[i].type, files[i].text);
    if (!is_same_origin(c))
        return answer(c, MHD_HTTP_FORBIDDEN, NULL, "Requests of other sites are refused.\n");
    if (!has_token(ctx, c))
        return answer(c, MHD_HTTP_UNAUTHORIZED, NULL,
                      "The token is missing or wrong: open the whole address that `pagefs web` has "
                      "printed.\n");
    for (const struct call *call = calls; call->url; call++)
        if (strcmp(url, call->url) == 0 && strcmp(method, call->method) == 0)
            return run_call(ctx, c, call);
    return answer(c, MHD_HTTP_NOT_FOUND, NULL, "There is no such request.\n");
}

static int make_token(struct web *w, const char *given)
{
    unsigned long long bits[2];

    if (!given && RAND_bytes((unsigned char *)bits, sizeof(bits)) != 1)
        return pfs_fail(PFS_EIO, "there are no random numbers for a token");
    w->token = given ? pfs_path("%s", given) : pfs_path("%016llx%016llx", bits[0], bits[1]);
    if (strlen(w->token.s) < TOKEN_MIN)
        return pfs_fail(PFS_EINVAL, "PAGEFS_WEB_TOKEN must have at least %d characters", TOKEN_MIN);
    return 0;
}

static int serve(struct web *w)
{
    const char *given = getenv("PAGEFS_WEB_TOKEN");
    const struct pfs_http_site site = {
        .answer = on_request, .is_trusted = has_token, .ctx = w, .timeout_s = TIMEOUT_S};
    struct pfs_http_server *server;
    sigset_t ends;
    int signal, err;

    if (!freopen("/dev/null", "r", stdin)) /* questions about times aren't for this terminal */
        return pfs_fail_errno(errno, "/dev/null");
    /* Adding a variable later would move the environment, while other threads read it. */
    if (setenv("TZ", ":/etc/localtime", 0))
        return pfs_fail_errno(errno, "TZ");
    pfs_interrupt_signals(&ends);
    pthread_sigmask(SIG_BLOCK, &ends, NULL);
    if ((err = make_token(w, given)) || (err = pfs_http_server_start(w->listen, &site, &server)))
        return err;
    printf("http://%s/#%s\n", pfs_http_server_address(server),
           given ? "$PAGEFS_WEB_TOKEN" : w->token.s);
    fflush(stdout);
    sigwait(&ends, &signal);
    pfs_http_server_stop(server);
    return 0;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct web w = {.listen = "127.0.0.1:8432", .mu = PTHREAD_MUTEX_INITIALIZER};
    const struct pfs_option options[] = {
        {"volume", 'V', .text = &w.volume},
        {"listen", 'l', .text = &w.listen},
        {0},
    };
    const int code = cmd_options_and_volume(cmd, argc, argv, options, &w.volume);

    return code >= 0 ? code : serve(&w) ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

const struct cmd cmd_web = {
    .name = "web",
    .summary = "show and change branches in a browser",
    .usage = "[VOLUME] [--listen HOST:PORT]",
    .help = "Serve a page with the branches, large transactions and DDL on a time axis, sizes,\n"
            "lags and latencies, until interrupted. The address that is printed has a token;\n"
            "whoever knows it can create, reset and delete branches, and list files and tables,\n"
            "with your rights. The token is new each time, or $PAGEFS_WEB_TOKEN. There is no\n"
            "TLS: from other machines, use ssh -L or a proxy.\n"
            "\n"
            "  -l, --listen HOST:PORT  default: 127.0.0.1:8432\n"
            "  -V, --volume VOLUME     same as the operand\n"
            "\n"
            "Exit codes: 0 it was ended, 1 it can't listen, 2 wrong usage.\n",
    .takes_url = true,
    .run = run,
};
