/* pagefs web: serves the page in tools/web/static/ and the gateway's HTTP API for one volume,
 * without databases. Calls have the same checks and rights as the commands of the user who has
 * started this. */
#include <errno.h>
#include <openssl/rand.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "apps/cli/op_command.h"
#include "apps/cli/target.h"
#include "apps/dev/dev_checkout.h"
#include "base/cancel.h"
#include "base/child.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "net/address.h"
#include "net/http_server.h"
#include "pg/process/pg_place.h"
#include "tools/cmd_list.h"
#include "tools/commands/cmd_files.h"
#include "tools/web/web_files.h"
#include "tools/web/web_project.h"

#define TOKEN_MIN      16
#define ROWS_MAX_BYTES (64 << 10)

struct web {
    const char *volume, *listen;
    struct pfs_path token;
};

/* Set before any thread starts. */
static bool shows_rows, shows_project;

/* Held while a typed time is translated, which changes TZ. */
static pthread_mutex_t time_zone_mu = PTHREAD_MUTEX_INITIALIZER;

/* --- what the page can do here, besides the operations of the API ----------------------------- */

/* Also of a volume that isn't mounted. */
static int status(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    struct pfs_client *client;
    json_t *reply = NULL;
    int err = pfs_client_open(call->volume.dir.s, &client);

    (void)request;
    if (!err && !(err = pfs_client_status(client, &reply)) && json_object_update(answer, reply))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(reply);
    pfs_client_close(client);
    return err;
}

/* A call that prints text, as a command does. After an error, `out` has the error's text or
 * nothing. values: the call's arguments. */
typedef int print_fn(const char *volume, const char *const *values, FILE *out);

static int print_files(const char *volume, const char *const *values, FILE *out)
{
    int err;

    pthread_mutex_lock(&time_zone_mu);
    err = cmd_ls_script(volume, values[0], out);
    pthread_mutex_unlock(&time_zone_mu);
    if (err)
        rewind(out); /* drop what was listed */
    return err;
}

static int print_command(const char *const *args, const char *failure, FILE *out)
{
    struct pfs_child child = {
        .args = args, .program = PFS_SELF, .out = PFS_CHILD_CAPTURE, .err = PFS_CHILD_CAPTURE};
    int err;

    pthread_mutex_lock(&time_zone_mu);
    err = pfs_child_run(&child);
    pthread_mutex_unlock(&time_zone_mu);
    if (err)
        return err;
    fprintf(out, "%s%s", child.err_text, child.out_text);
    err = child.status ? pfs_fail(PFS_EBUSY, "%s", failure) : 0;
    pfs_child_release(&child);
    return err;
}

/* A reset looks at Postgres clusters as their owners, and may start their recovery. That takes a
 * process without other threads, so it is left to the command. */
static int print_reset(const char *volume, const char *const *values, FILE *out)
{
    return print_command(
        PFS_ARGS("pagefs", "-V", volume, "branch", "reset", "--to", values[1], "--", values[0]),
        "the reset failed", out);
}

/* The command knows how to ask the mount of another user. Without a mount, no server runs. */
static int print_servers(const char *volume, const char *const *values, FILE *out)
{
    struct pfs_pg_place place = {0};
    const bool is_unmounted =
        pfs_pg_place_open(volume, &place) == PFS_ENOENT && !pfs_pg_place_is_elsewhere(&place);

    (void)values;
    pfs_pg_place_close(&place);
    if (!is_unmounted)
        return print_command(PFS_ARGS("pagefs", "-V", volume, "pg", "list", "--json"),
                             "the servers can't be listed", out);
    fputs("{\"servers\": []}\n", out);
    return 0;
}

/* Ownership: the caller frees *text, which is NULL only if there is no memory. */
static int collect(print_fn *print, const char *volume, const char *const *values, char **text)
{
    size_t len;
    FILE *out = open_memstream(text, &len);
    int err = out ? print(volume, values, out) : PFS_ENOMEM;

    if (out && err && ftell(out) == 0)
        fputs(pfs_err_message(), out);
    if (out && fclose(out) == 0)
        return err;
    if (out)
        free(*text);
    *text = NULL;
    return pfs_fail(PFS_ENOMEM, "out of memory");
}

static int answer_text(print_fn *print, const struct pfs_gateway_call *call,
                       const char *const *values, json_t *answer)
{
    char *text;
    const int err = collect(print, call->volume.dir.s, values, &text);

    if (!err)
        pfs_json_set_text(answer, "text", text);
    else if (text && strchr(text, '\n'))
        pfs_fail_lines(err, "the command failed", text);
    free(text);
    return err;
}

static int list_files(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    return answer_text(print_files, call, PFS_ARGS(pfs_json_string(request, "path")), answer);
}

static int list_servers(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    (void)request;
    return answer_text(print_servers, call, NULL, answer);
}

static int reset(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    return answer_text(print_reset, call,
                       PFS_ARGS(pfs_json_string(request, "name"), pfs_json_string(request, "to")),
                       answer);
}

/* Temporary servers need a process without other threads, too. */
static int print_rows(const char *volume, const char *const *values, FILE *out)
{
    struct pfs_child child = {.args = PFS_ARGS("pagefs", "-V", volume, "pg", "diff", "--database",
                                               values[0], "--table", values[1], "--", values[2],
                                               values[3]),
                              .program = PFS_SELF,
                              .out = PFS_CHILD_CAPTURE,
                              .err = PFS_CHILD_CAPTURE,
                              .death_signal = SIGTERM,
                              .capture_max = ROWS_MAX_BYTES};
    char *end;
    int err;

    pthread_mutex_lock(&time_zone_mu);
    err = pfs_child_start(&child);
    pthread_mutex_unlock(&time_zone_mu);
    if (err || (err = pfs_child_wait(&child)))
        return err;
    if (strlen(child.out_text) + 1 >= ROWS_MAX_BYTES && (end = strrchr(child.out_text, '\n')) &&
        !child.status)
        fprintf(out, "%.*s\n... pagefs pg diff shows the rest.\n", (int)(end - child.out_text),
                child.out_text);
    else
        fputs(child.status ? child.err_text : child.out_text, out);
    err = child.status ? pfs_fail(PFS_EIO, "the comparison failed") : 0;
    pfs_child_release(&child);
    return err;
}

static int list_rows(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    if (!shows_rows)
        return pfs_fail(PFS_EACCES, "rows are only shown by `pagefs web --rows`");
    return answer_text(print_rows, call,
                       PFS_ARGS(pfs_json_string(request, "database"),
                                pfs_json_string(request, "table"), pfs_json_string(request, "a"),
                                pfs_json_string(request, "b")),
                       answer);
}

static const struct cmd_op *command_of(const char *op)
{
    const struct cmd *const *cmd = cmd_branch;

    while (strcmp((*cmd)->op->op, op) != 0)
        cmd++;
    return (*cmd)->op;
}

/* The point may be typed as for the command, such as a local time. */
static int create(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    json_t *translated = json_deep_copy(request), *reply = NULL;
    int err;

    pthread_mutex_lock(&time_zone_mu);
    err = cmd_op_perform(command_of("branch.create"), call->volume.dir.s, translated, &reply);
    pthread_mutex_unlock(&time_zone_mu);
    if (!err && json_object_update(answer, reply))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(translated);
    json_decref(reply);
    return err;
}

/* --- in a repository with `pagefs dev` -------------------------------------------------------- */

/* The child's side: a request on standard input, and the answer or an error on standard output. */
static int answer_parent(char **argv)
{
    json_t *request = json_loadf(stdin, 0, NULL), *answer = json_object();
    const int err = web_project_answer(request, answer);

    json_decref(request);
    if (!err)
        return cmd_print_json(argv, answer, true);
    fputs(pfs_err_message(), stdout);
    json_decref(answer);
    return CMD_FAILED;
}

static int start_child(struct pfs_child *child, const json_t *request)
{
    int err;

    child->in = memfd_create("request", MFD_CLOEXEC);
    if (child->in < 0)
        return pfs_fail_errno(errno, "memfd_create");
    pthread_mutex_lock(&time_zone_mu);
    if (json_dumpfd(request, child->in, 0) != 0 || lseek(child->in, 0, SEEK_SET) != 0)
        err = pfs_fail_errno(errno, "passing the request on");
    else
        err = pfs_child_start(child);
    pthread_mutex_unlock(&time_zone_mu);
    close(child->in);
    return err;
}

/* Without a project, dev.project has an empty answer. */
static int ask_project(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    struct pfs_child child = {.args = PFS_ARGS("pagefs", "web", "--answer"),
                              .program = PFS_SELF,
                              .out = PFS_CHILD_CAPTURE,
                              .death_signal = SIGTERM};
    int err;

    (void)call;
    if (!shows_project && strcmp(pfs_json_string(request, "op"), "dev.project") == 0)
        return 0;
    if (!shows_project)
        return pfs_fail(PFS_EACCES,
                        "this needs `pagefs web` in a repository with `pagefs dev`, and "
                        "--rows unless it listens on loopback");
    err = start_child(&child, request);
    if (!err)
        err = pfs_child_wait(&child);
    if (err)
        return err;
    if (child.status != 0 || json_object_update_new(answer, json_loads(child.out_text, 0, NULL)))
        err =
            pfs_fail(PFS_EINVAL, "%s", *child.out_text ? child.out_text : "its process was killed");
    pfs_child_release(&child);
    return err;
}

/* The URL and queries give away more than rows, so other machines get them only on request. */
static int open_project(const struct web *w)
{
    const char *branch = NULL;

    if (!dev_checkout_has_volume(w->volume))
        return 0;
    shows_rows |= pfs_address_is_loopback(w->listen);
    shows_project = shows_rows;
    if (!shows_project)
        pfs_notice("on this address, the page has the database's URL and queries only with --rows");
    return cmd_target_complete(w->volume, (struct cmd_target){.point = &branch});
}

/* --- the operations --------------------------------------------------------------------------- */

/* clang-format off */
static const struct pfs_field text_answer[] = {
    {"text", PFS_FIELD_TEXT, "what the command has printed"}, {0}};

static const struct pfs_operation operations[] = {
    {"status", .serve = status, .reads = true, .token = {PFS_TOKEN_LIST, "as `pagefs status`"}},
    {"ls", .serve = list_files, .reads = true,
     .fields = {{"path", PFS_FIELD_TEXT, "POINT:PATH", .required = true}},
     .token = {PFS_TOKEN_HISTORY, "as `pagefs ls -H`", .answer = text_answer}},
    {"pg.list", .serve = list_servers, .reads = true,
     .token = {PFS_TOKEN_LIST, "as `pagefs pg list --json`", .answer = text_answer}},
    {"pg.diff", .serve = list_rows, .reads = true,
     .fields = {{"a", PFS_FIELD_POINT, "the earlier point", .required = true},
                {"b", PFS_FIELD_POINT, "the later point", .required = true},
                {"database", PFS_FIELD_TEXT, "the database", .required = true},
                {"table", PFS_FIELD_TEXT, "the table", .required = true}},
     .token = {PFS_TOKEN_HISTORY, "as `pagefs pg diff --table`", .answer = text_answer}},
    {"branch.create", .serve = create,
     .fields = {{"name", PFS_FIELD_TEXT, "the branch's name", .required = true},
                {"from", PFS_FIELD_POINT}, {"expires_ns", PFS_FIELD_EXPIRY}},
     .token = {PFS_TOKEN_CREATE, "as `pagefs branch create`"}},
    {"branch.reset", .serve = reset,
     .fields = {{"name", PFS_FIELD_TEXT, "the branch's name", .required = true},
                {"to", PFS_FIELD_POINT, "its new state", .required = true}},
     .token = {PFS_TOKEN_RESET, "as `pagefs branch reset`", .answer = text_answer}},
    {"dev.project", .serve = ask_project, .reads = true,
     .token = {PFS_TOKEN_LIST, "name the database that git has checked out"}},
    {"dev.url", .serve = ask_project, .reads = true,
     .token = {PFS_TOKEN_HISTORY, "start that database, and give its URL"}},
    {"dev.query", .serve = ask_project, .reads = true,
     .fields = {{"sql", PFS_FIELD_TEXT, "one statement", .required = true},
                {"time", PFS_FIELD_TEXT, "a moment in its history"},
                {"name", PFS_FIELD_TEXT, "refuse unless this is checked out"},
                {"database", PFS_FIELD_TEXT, "another Postgres database than the URL's"}},
     .token = {PFS_TOKEN_HISTORY, "run a read-only query there, as the URL's role"}},
    {0},
};
/* clang-format on */

/* --- the server ------------------------------------------------------------------------------- */

static int make_token(struct web *w, const char *given)
{
    unsigned long long bits[2];

    if (!given && RAND_bytes((unsigned char *)bits, sizeof(bits)) != 1)
        return pfs_fail(PFS_EIO, "can't get random numbers for a token");
    w->token = given ? pfs_path("%s", given) : pfs_path("%016llx%016llx", bits[0], bits[1]);
    if (strlen(w->token.s) < TOKEN_MIN)
        return pfs_fail(PFS_EINVAL, "PAGEFS_WEB_TOKEN must have at least %d characters", TOKEN_MIN);
    return 0;
}

static int serve(struct web *w)
{
    const char *given = getenv("PAGEFS_WEB_TOKEN");
    const struct pfs_http_api_config config = {.address = w->listen,
                                               .files = web_files,
                                               .operations = operations,
                                               .volume = w->volume,
                                               .secret = w->token.s};
    struct pfs_http_api *api;
    sigset_t ends;
    int signal, err;

    if (!freopen("/dev/null", "r", stdin)) /* questions about times aren't for this terminal */
        return pfs_fail_errno(errno, "/dev/null");
    /* Adding a variable later would move the environment, while other threads read it. */
    if (setenv("TZ", ":/etc/localtime", 0))
        return pfs_fail_errno(errno, "TZ");
    pfs_cancel_signal_set(&ends);
    pthread_sigmask(SIG_BLOCK, &ends, NULL);
    if ((err = make_token(w, given)) || (err = pfs_http_api_start(&config, &api)))
        return err;
    printf("http://%s/#%s\n", pfs_http_api_address(api), given ? "$PAGEFS_WEB_TOKEN" : w->token.s);
    fflush(stdout);
    sigwait(&ends, &signal);
    pfs_http_api_stop(api);
    return 0;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct web w = {.listen = "127.0.0.1:8432"};
    bool answers = false, insecure = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&w.volume),
        {"listen", 'l', "HOST:PORT", "default: 127.0.0.1:8432", .text = &w.listen},
        {"insecure", 0, NULL, "listen beyond loopback, although there is no TLS",
         .flag = &insecure},
        {"rows", 0, NULL, "let the token read the rows of tables, too", .flag = &shows_rows},
        {"answer", .flag = &answers},
        {0},
    };
    const int code = cmd_options_and_volume(cmd, argc, argv, options, &w.volume);

    if (code >= 0)
        return code;
    if (answers)
        return answer_parent(argv);
    if (pfs_address_check_plain(w.listen, insecure) || open_project(&w) || serve(&w))
        return cmd_fail(argv, CMD_FAILED);
    return CMD_OK;
}

const struct cmd cmd_web = {
    .name = "web",
    .summary = "show databases, branches and history in a browser",
    .usage = "[VOLUME] [--listen HOST:PORT]",
    .help = "Serve a page with the branches, large transactions and DDL on a time axis,\n"
            "servers, sizes, lags and latencies, until interrupted. The address that is\n"
            "printed has a token; whoever knows it can create, reset and delete branches, and\n"
            "list files and tables, with your permissions. The token is new each time, or\n"
            "$PAGEFS_WEB_TOKEN. There is no TLS: from other machines, use ssh -L or a proxy.\n"
            "In a repository with `pagefs dev`, the page opens on the checked-out database,\n"
            "with its URL, its tables, and read-only queries at any moment.\n",
    .exit_codes = "0 stopped by a signal, 1 it can't listen, 2 wrong usage",
    .takes_url = true,
    .run = run,
};
