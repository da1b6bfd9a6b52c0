#include "tools/web/web_operations.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "apps/cli/op_command.h"
#include "apps/gateway/gateway.h"
#include "base/child.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "pg/process/pg_place.h"
#include "tools/cmd_list.h"
#include "tools/commands/cmd_files.h"
#include "tools/web/web_project.h"
#include "tools/web/web_query.h"

#define ROWS_MAX_BYTES (64 << 10)

/* Set before any thread starts. */
static bool shows_rows, shows_project;

/* Held while a typed time is translated, which changes TZ. */
static pthread_mutex_t time_zone_mu = PTHREAD_MUTEX_INITIALIZER;

/* --- calls that do what a command does -------------------------------------------------------- */

static int describe_page(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    (void)request;
    pfs_json_set_text(answer, "volume", call->volume.dir.s);
    pfs_json_set_bool(answer, "rows", shows_rows);
    return 0;
}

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

static int refuse_rows(void)
{
    return pfs_fail(PFS_EACCES, "rows are only shown by `pagefs web --rows`");
}

static int list_rows(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    if (!shows_rows)
        return refuse_rows();
    return answer_text(print_rows, call,
                       PFS_ARGS(pfs_json_string(request, "database"),
                                pfs_json_string(request, "table"), pfs_json_string(request, "a"),
                                pfs_json_string(request, "b")),
                       answer);
}

static const struct cmd_op *command_of(const char *op)
{
    const struct cmd *const *cmd = strncmp(op, "branch.", 7) == 0 ? cmd_branch : cmd_snapshot;

    while (strcmp((*cmd)->op->op, op) != 0)
        cmd++;
    return (*cmd)->op;
}

/* Run an operation as its command does: with the same checks, and the same spellings of points. */
static int perform(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    json_t *translated = json_deep_copy(request), *reply = NULL;
    int err;

    pthread_mutex_lock(&time_zone_mu);
    err = cmd_op_perform(command_of(pfs_json_string(request, "op")), call->volume.dir.s, translated,
                         &reply);
    pthread_mutex_unlock(&time_zone_mu);
    if (!err && json_object_update(answer, reply))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(translated);
    json_decref(reply);
    return err;
}

/* --- calls that start servers, which only a process without other threads can do -------------- */

int web_answer_parent(char **argv, const char *volume)
{
    json_t *request = json_loadf(stdin, 0, NULL), *answer = json_object();
    const int err = strcmp(pfs_json_string(request, "op"), "pg.query") == 0
                        ? web_query_answer(volume, request, answer)
                        : web_project_answer(request, answer);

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

static int ask_child(const struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    struct pfs_child child = {.args = PFS_ARGS("pagefs", "web", "--answer", call->volume.dir.s),
                              .program = PFS_SELF,
                              .out = PFS_CHILD_CAPTURE,
                              .death_signal = SIGTERM};
    int err = start_child(&child, request);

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

static int query(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    return shows_rows ? ask_child(call, request, answer) : refuse_rows();
}

/* Without a project, dev.project has an empty answer. */
static int ask_project(struct pfs_gateway_call *call, const json_t *request, json_t *answer)
{
    if (shows_project)
        return ask_child(call, request, answer);
    if (strcmp(pfs_json_string(request, "op"), "dev.project") == 0)
        return 0;
    return pfs_fail(PFS_EACCES, "this needs `pagefs web` in a repository with `pagefs dev`, and "
                                "--rows unless it listens on loopback");
}

/* --- the operations --------------------------------------------------------------------------- */

/* clang-format off */
static const struct pfs_field text_answer[] = {
    {"text", PFS_FIELD_TEXT, "what the command has printed"}, {0}};

static const struct pfs_operation operations[] = {
    {"web.self", .serve = describe_page, .reads = true,
     .token = {PFS_TOKEN_LIST, "name the volume, and say whether rows are shown"}},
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
    {"pg.query", .serve = query, .reads = true,
     .fields = {{"sql", PFS_FIELD_TEXT, "one statement", .required = true},
                {"point", PFS_FIELD_POINT, "the state to query", .required = true},
                {"database", PFS_FIELD_TEXT, "the database; by default postgres"},
                {"cluster", PFS_FIELD_TEXT, "the data directory, if there are several"}},
     .token = {PFS_TOKEN_HISTORY, "run a read-only query on a temporary copy"}},
    {"snapshot.create", .serve = perform,
     .fields = {{"name", PFS_FIELD_TEXT, "the snapshot's name", .required = true},
                {"of", PFS_FIELD_POINT}, {"expires_ns", PFS_FIELD_EXPIRY}},
     .token = {PFS_TOKEN_CREATE, "as `pagefs snapshot create`"}},
    {"snapshot.delete", .serve = perform,
     .fields = {{"name", PFS_FIELD_TEXT, "the snapshot's name", .required = true}},
     .token = {PFS_TOKEN_DELETE, "as `pagefs snapshot delete`"}},
    {"branch.create", .serve = perform,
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

const struct pfs_operation *web_operations(bool with_rows, bool with_project)
{
    shows_rows = with_rows;
    shows_project = with_project;
    return operations;
}
