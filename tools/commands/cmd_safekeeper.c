/* pagefs safekeeper list | add | remove | replace: manages the safekeepers of a replicated
 * volume. */
#include <stdio.h>
#include <string.h>

#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/workers.h"
#include "fs/client/client.h"
#include "fs/serve/served_url.h"
#include "tools/commands/status_print.h"
#include "wal/lsn.h"

/* --- the table -------------------------------------------------------------------------------- */

const char *cmd_safekeeper_state(const json_t *sk)
{
    const char *state = pfs_json_string(sk, "state");

    if (strcmp(state, "there") == 0)
        return "online";
    return strcmp(state, "missing") == 0 ? "unreachable" : state;
}

static const json_t *branches_of(const json_t *sk)
{
    return json_object_get(json_object_get(sk, "volume"), "branches");
}

static pfs_lsn flush_of(const json_t *branch)
{
    pfs_lsn lsn;

    return pfs_lsn_parse(pfs_json_string(branch, "flush"), &lsn) ? 0 : lsn;
}

/* The highest LSN that any of them has of a branch. */
static pfs_lsn most_of(const json_t *list, uint64_t id)
{
    pfs_lsn most = 0;
    const json_t *sk, *branch;
    size_t i, k;

    json_array_foreach(list, i, sk) {
        json_array_foreach(branches_of(sk), k, branch) {
            if (pfs_json_uint(branch, "branch") == id)
                most = pfs_max64(most, flush_of(branch));
        }
    }
    return most;
}

static uint64_t lag_of(const json_t *list, const json_t *sk)
{
    const json_t *branch;
    uint64_t lag = 0;
    size_t i;

    json_array_foreach(branches_of(sk), i, branch) {
        lag += most_of(list, pfs_json_uint(branch, "branch")) - flush_of(branch);
    }
    return lag;
}

static void add_safekeeper(struct cmd_table *t, const json_t *list, const json_t *sk)
{
    const json_t *volume = json_object_get(sk, "volume");

    cmd_table_number(t, pfs_json_uint(sk, "id"));
    cmd_table_text_of(t, sk, "address");
    cmd_table_text(t, t->script ? pfs_json_string(sk, "state") : cmd_safekeeper_state(sk));
    if (volume)
        cmd_table_bytes(t, lag_of(list, sk));
    else
        cmd_table_text(t, "");
    cmd_table_bytes_of(t, volume, "bytes");
    cmd_table_bytes_of(t, json_object_get(sk, "disk"), "free_bytes");
    cmd_table_text_of(t, sk, "incarnation");
    cmd_table_text_of(t, sk, "why");
}

static void add_branches(struct cmd_table *t, const json_t *list, const json_t *sk)
{
    const json_t *branch;
    size_t i;

    json_array_foreach(branches_of(sk), i, branch) {
        const uint64_t id = pfs_json_uint(branch, "branch");

        cmd_table_number(t, pfs_json_uint(sk, "id"));
        cmd_table_number(t, id);
        cmd_table_number(t, pfs_json_uint(branch, "term"));
        cmd_table_text_of(t, branch, "commit");
        cmd_table_text_of(t, branch, "flush");
        cmd_table_bytes(t, most_of(list, id) - flush_of(branch));
    }
}

static void print_list(const struct cmd_output *o)
{
    static const char *const titles[] = {
        ">ID", "ADDRESS", "STATE", ">BEHIND", ">JOURNAL", ">DISK FREE", "INCARNATION", "WHY", NULL};
    static const char *const branch_titles[] = {">ID",   ">BRANCH NUMBER", ">TERM", "COMMIT",
                                                "FLUSH", ">BEHIND",        NULL};
    const bool verbose = pfs_json_bool(o->request, ".verbose");
    const json_t *list = json_object_get(o->reply, "safekeepers"), *sk;
    struct cmd_table t;
    size_t i;

    cmd_table_init(&t, o->script, verbose ? branch_titles : titles);
    json_array_foreach(list, i, sk) {
        if (verbose)
            add_branches(&t, list, sk);
        else
            add_safekeeper(&t, list, sk);
    }
    cmd_table_print(&t);
    if (!o->script)
        cmd_status_print_notes(o->reply);
}

/* --- progress of a change --------------------------------------------------------------------- */

#define PLAN        "safekeeper.plan"
#define PROGRESS_NS (2 * PFS_NS_PER_S)

/* While the command waits for its answer, a task asks how far the change is. */
static struct {
    struct pfs_task task;
    struct pfs_path volume, shown;
} progress;

static uint64_t show_progress(void *unused)
{
    struct pfs_client *client = NULL;
    json_t *reply = NULL;
    const char *text;

    (void)unused;
    pfs_cancel_by(&progress.task.stopping);
    if (pfs_client_open(progress.volume.s, &client) == 0)
        (void)!pfs_client_call_op(client, "safekeeper.list", 10, &reply);
    text = pfs_json_string(reply, "change");
    if (*text && strcmp(text, progress.shown.s) != 0 && !progress.task.stopping) {
        fprintf(stderr, "pagefs safekeeper: %s\n", pfs_shown(text));
        progress.shown = pfs_path("%s", text);
    }
    json_decref(reply);
    pfs_client_close(client);
    return pfs_mono_ns() + PROGRESS_NS;
}

/* The change itself reports any error. */
static void warn_of_zones(const char *volume, const json_t *request)
{
    json_t *ask = json_pack("{s:s, s:O*, s:O*}", "op", PLAN, "id", json_object_get(request, "id"),
                            "address", json_object_get(request, "address"));
    const json_t *commits;
    json_t *reply = NULL;

    (void)!pfs_client_ask_new(volume, ask, &reply);
    commits = json_object_get(json_object_get(reply, "zone_loss"), "commits");
    if (commits && !pfs_json_bool(commits, "survive"))
        fprintf(stderr, "pagefs safekeeper: warning: after this change, %s\n",
                pfs_shown(pfs_json_string(commits, "text")));
    json_decref(reply);
}

static int choose_op(json_t *request)
{
    if (pfs_json_bool(request, ".dry_run"))
        pfs_json_set_text(request, "op", PLAN);
    return 0;
}

static int prepare_change(const char *volume, const json_t *request)
{
    const struct pfs_task_config config = {.lane = PFS_LANE_VOLUME, .run = show_progress};

    warn_of_zones(volume, request);
    progress.volume = pfs_path("%s", volume);
    return pfs_task_start(&progress.task, &config, pfs_mono_ns() + PROGRESS_NS);
}

static int run_change(const struct cmd *cmd, int argc, char **argv)
{
    const int code = cmd_op_run(cmd, argc, argv);

    pfs_task_stop(&progress.task);
    return code;
}

/* --- all volumes ------------------------------------------------------------------------------ */

/* Change one volume of a list, and note the outcome in its entry. */
static bool change_listed(const struct cmd_op *op, char **argv, const char *hosts,
                          const json_t *request, json_t *volume)
{
    const struct pfs_path url = pfs_path("%s/%s", hosts, pfs_json_string(volume, "uuid"));
    json_t *copy = json_deep_copy(request), *reply = NULL;
    const int err =
        copy ? cmd_op_perform(op, url.s, copy, &reply) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (err)
        (void)cmd_fail(argv, pfs_context(err, "volume %s", pfs_json_string(volume, "name")));
    pfs_task_stop(&progress.task);
    pfs_json_set_bool(volume, "failed", err != 0);
    json_decref(reply);
    json_decref(copy);
    return !err;
}

/* A volume that fails doesn't hold up the others. */
static int change_all(const struct cmd_op *op, char **argv, const char *cluster, json_t *request,
                      bool json)
{
    const struct pfs_path hosts = pfs_served_url_hosts(cluster);
    json_t *list = NULL, *volume;
    unsigned failed = 0;
    size_t i;

    if (pfs_client_ask_new(hosts.s, json_pack("{s:s}", "op", "volume.list"), &list)) {
        json_decref(list);
        return cmd_fail(argv, CMD_FAILED);
    }
    json_array_foreach(json_object_get(list, "volumes"), i, volume) {
        const bool done = change_listed(op, argv, hosts.s, request, volume);

        failed += !done;
        if (!json)
            printf("%s: %s\n", pfs_shown(pfs_json_string(volume, "name")),
                   !done                                ? "FAILED"
                   : pfs_json_bool(request, ".dry_run") ? "checked"
                                                        : "done");
        fflush(stdout);
    }
    if (json)
        return cmd_print_json(argv, list, false) || failed ? CMD_FAILED : CMD_OK;
    json_decref(list);
    return failed ? CMD_FAILED : CMD_OK;
}

/* Like CMD_OP; the arguments are the operands. */
#define CHANGE_OP(name, ...)                                                                       \
    .takes_url = true, .run = run_change, .op = &(const struct cmd_op)                             \
    {                                                                                              \
        .op = (name), .operands = {__VA_ARGS__}, .table = true, .check = prepare_change,           \
        .complete = choose_op,                                                                     \
        .options = {{"all", 'a', NULL,                                                             \
                     "do it for all volumes of the pageservers, except deleted ones",              \
                     .field = ".all"},                                                             \
                    {"dry-run", 'n', NULL,                                                         \
                     "change nothing; list the safekeepers as they would be",                      \
                     .field = ".dry_run"}},                                                        \
        .for_all = change_all, .print = print_list                                                 \
    }

/* --- the commands ----------------------------------------------------------------------------- */

static const struct cmd list_command = {
    .name = "safekeeper list",
    .summary = "list the safekeepers and their state",
    .usage = "[--verbose] [--json]",
    .help = "List the safekeepers of a replicated volume with what each one reports: its\n"
            "address, whether it is available, how far its journal is behind the others, and\n"
            "how much it holds of the volume. \"stranger\" is one that has lost its disk, or\n"
            "another in its place.\n",
    CMD_OP("safekeeper.list",
           .options = {{"verbose", 'v', NULL,
                        "each branch on each of them (0 is the volume's own journal)",
                        .field = ".verbose"}},
           .table = true, .print = print_list),
};

static const struct cmd add_command = {
    .name = "safekeeper add",
    .summary = "add a safekeeper",
    .usage = "[--all] [--dry-run] HOST:PORT",
    .help = "Add the safekeeper at HOST:PORT to the volume. It receives all existing journal.\n"
            "Commits continue meanwhile. Keep the old safekeepers running until the command\n"
            "succeeds. If it is interrupted, the change continues, and repeating the command\n"
            "waits for it.\n",
    CHANGE_OP("safekeeper.add", "address"),
};

static const struct cmd remove_command = {
    .name = "safekeeper remove",
    .summary = "remove a safekeeper",
    .usage = "[--all] [--dry-run] ID",
    .help = "Remove a safekeeper from the volume. Its data stays on its disk. Commits\n"
            "continue meanwhile. Keep the old safekeepers running until the command succeeds.\n"
            "If it is interrupted, the change continues, and repeating the command waits for\n"
            "it.\n",
    CHANGE_OP("safekeeper.remove", "id"),
};

static const struct cmd replace_command = {
    .name = "safekeeper replace",
    .summary = "replace a safekeeper, for example one that lost its disk",
    .usage = "[--all] [--dry-run] ID HOST:PORT",
    .help = "Replace the safekeeper with this id with the one at HOST:PORT, in one step. One\n"
            "that has lost its disk has forgotten its votes, and doesn't count until it is\n"
            "replaced, perhaps by itself at the same address. Commits continue meanwhile.\n"
            "Keep the old safekeepers running until the command succeeds. If it is\n"
            "interrupted, the change continues, and repeating the command waits for it.\n",
    CHANGE_OP("safekeeper.replace", "id", "address"),
};

const struct cmd *const cmd_safekeeper[] = {&list_command, &add_command, &remove_command,
                                            &replace_command, NULL};
