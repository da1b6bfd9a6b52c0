/* Requests to a running mount or pageserver itself, and about the Postgres servers on a mount. */
#include <errno.h>
#include <string.h>

#include "base/child.h"
#include "base/path.h"
#include "base/problems.h"
#include "fs/api/active_requests.h"
#include "fs/api/forward.h"
#include "fs/api/operation.h"
#include "fs/api/status.h"

static int status(struct pfs_node *node, const json_t *request, json_t *answer)
{
    json_t *all = pfs_status_json(node);

    (void)request;
    return json_object_update_new(answer, all) ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

/* Of the kinds that hold requests up, the last is the nearest cause. */
static void add_problem(void *answer, enum pfs_problem_kind kind, unsigned count, uint64_t lasts_ns,
                        const char *text)
{
    (void)count, (void)lasts_ns;
    if (kind == PFS_PROBLEM_STORE || kind == PFS_PROBLEM_QUORUM || kind == PFS_PROBLEM_PAGESERVER ||
        kind == PFS_PROBLEM_INGEST)
        pfs_json_set_text(answer, "problem", text);
}

static int progress(struct pfs_node *node, const json_t *request, json_t *answer)
{
    char what[sizeof(((struct pfs_waiting *)0)->what)];

    if (node->served && !pfs_problem_exists(node->problems, PFS_PROBLEM_PAGESERVER, NULL))
        (void)!pfs_forward_ask(node->served, NULL, request, answer);
    else if (pfs_active_request_status(node, pfs_json_string(request, "of"), what, sizeof(what)))
        pfs_json_set_text(answer, "doing", what);
    pfs_problems_each(node->problems, add_problem, answer);
    return 0;
}

/* Returns only if it can't be done. */
static int restart(struct pfs_node *node, const json_t *request, json_t *answer)
{
    (void)request;
    (void)answer;
    return node->frontend->restart(node->frontend_ctx);
}

/* Run `pagefs pg VERB [--json] [NAME]`. A server runs as the owner of its files, so the user has no
 * say in how it is started: it is always a copy. */
static int run_pg(struct pfs_node *node, const char *verb, bool json, const char *name,
                  json_t *answer)
{
    static const char *const env[] = {"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "PAGEFS_DELEGATED=1",
                                      NULL};
    const char *args[10] = {"pagefs", "pg", verb, "-V", pfs_volume_dir_path(node->volume_dir)};
    char program[PATH_MAX];
    struct pfs_child child = {.args = args,
                              .program = program,
                              .env = env,
                              .in = PFS_CHILD_NULL,
                              .out = PFS_CHILD_CAPTURE,
                              .err = PFS_CHILD_CAPTURE};
    unsigned n = 5;
    int err;

    if (strcmp(verb, "start") == 0)
        args[n++] = "--copy";
    if (json)
        args[n++] = "--json";
    args[n++] = "--";
    args[n] = name;
    if (!pfs_program_find("pagefs", program, sizeof(program)))
        return pfs_fail_errno(ENOENT, "running pagefs");
    err = pfs_child_run(&child);
    if (err)
        return err;
    pfs_json_set_text(answer, child.status ? "failure" : "text",
                      child.status ? child.err_text : child.out_text);
    pfs_child_release(&child);
    return 0;
}

static int pg_list(struct pfs_node *node, const json_t *request, json_t *answer)
{
    (void)request;
    return run_pg(node, "list", true, NULL, answer);
}

static int pg_start(struct pfs_node *node, const json_t *request, json_t *answer)
{
    return run_pg(node, "start", pfs_json_bool(request, "json"), pfs_arg_text(request, "name"),
                  answer);
}

static int pg_stop(struct pfs_node *node, const json_t *request, json_t *answer)
{
    return run_pg(node, "stop", false, pfs_arg_text(request, "name"), answer);
}

/* clang-format off */
const struct pfs_operation pfs_daemon_operations[] = {
    {"status", status, .reads = true, .place = PFS_AT_DAEMON, .role = PFS_MAY_READ,
     .token = {PFS_TOKEN_LIST, "show the state of the volume's mount", .whole = true}},
    {"progress", progress, .reads = true, .place = PFS_AT_DAEMON, .role = PFS_MAY_READ,
     .fields = {{"of", .required = true}}},
    {"restart", restart, .reads = true, .place = PFS_AT_LOCAL},
    {"pg.list", pg_list, .reads = true, .place = PFS_AT_LOCAL, .grant = {PFS_GRANT_LIST}},
    {"pg.start", pg_start, .place = PFS_AT_LOCAL,
     .fields = {{"name", .required = true}, {"json", PFS_FIELD_BOOL}},
     .grant = {PFS_GRANT_START, "name json"}},
    {"pg.stop", pg_stop, .place = PFS_AT_LOCAL,
     .fields = {{"name", .required = true}},
     .grant = {PFS_GRANT_START, "name"}},
    {0},
};
