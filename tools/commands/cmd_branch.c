/* pagefs branch: list, create, rename, delete, reset, restore, promote, and a branch's settings. */
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "apps/servers/cmd_pg.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/api/follower_report.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "pg/cluster/cluster.h"
#include "pg/history/redo_check.h"
#include "pg/instance/branch_restart.h"
#include "pg/instance/branch_servers.h"
#include "pg/instance/timeline_recovery.h"
#include "pg/process/server.h"
#include "tools/commands/parent_changes.h"

/* --- list ------------------------------------------------------------------------------------- */

/* Append to a list that is separated by commas. */
static void __attribute__((format(printf, 2, 3)))
add_word(struct pfs_path *list, const char *fmt, ...)
{
    char word[129];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(word, sizeof(word), fmt, ap);
    va_end(ap);
    *list = pfs_path("%s%s%s", list->s, *list->s ? ", " : "", word);
}

static void add_notes(struct cmd_table *t, const json_t *branch, const char *owner)
{
    struct pfs_path notes = {""};

    if (pfs_json_bool(branch, "default"))
        add_word(&notes, "default");
    if (pfs_json_bool(branch, "protect"))
        add_word(&notes, "protected");
    if (pfs_json_bool(branch, "open"))
        add_word(&notes, "open");
    if (pfs_json_bool(branch, "archived"))
        add_word(&notes, "archived");
    if (*pfs_json_string(branch, owner))
        add_word(&notes, "of %s", pfs_json_string(branch, owner));
    if (pfs_json_uint(branch, "capacity_bytes"))
        add_word(&notes, "capacity %s", pfs_bytes(pfs_json_uint(branch, "capacity_bytes")).s);
    if (pfs_json_uint(branch, "quota_bytes"))
        add_word(&notes, "quota %s", pfs_bytes(pfs_json_uint(branch, "quota_bytes")).s);
    if (pfs_json_bool(branch, "over_quota"))
        add_word(&notes, "OVER QUOTA");
    if (pfs_json_uint(branch, "keep_ns"))
        add_word(&notes, "keeps %s", pfs_retention_span(pfs_json_uint(branch, "keep_ns")).s);
    if (pfs_json_uint(branch, "keep_bytes"))
        add_word(&notes, "keeps %s", pfs_bytes(pfs_json_uint(branch, "keep_bytes")).s);
    cmd_table_text(t, notes.s);
}

static void add_name(struct cmd_table *t, const json_t *branch, const char *field)
{
    if (json_is_string(json_object_get(branch, field)))
        cmd_table_text_of(t, branch, field);
    else
        cmd_table_text(t, pfs_path("(deleted %d)", (int)pfs_json_uint(branch, "id")).s);
}

static void add_fork(struct cmd_table *t, const json_t *branch, const char *field)
{
    const char *fork = pfs_json_string(branch, field);

    cmd_table_text(t, strcmp(fork, "0/0") != 0 ? fork : "");
}

static void print_list(const struct cmd_output *o)
{
    static const struct cmd_column columns[] = {{"NAME", add_name, "name"},
                                                {"PARENT", cmd_table_text_of, "parent"},
                                                {"FORK", add_fork, "fork"},
                                                {"HEAD", cmd_table_text_of, "head"},
                                                {"READABLE FROM", cmd_table_text_of, "horizon"},
                                                {"MADE", cmd_table_when_of, "created_ns"},
                                                {"EXPIRES", cmd_table_when_of, "expires_ns"},
                                                {"NOTES", add_notes, "owner"},
                                                {0}};

    cmd_table_list(json_object_get(o->reply, "branches"), columns, o->script);
}

static const struct cmd list = {
    .name = "branch list",
    .summary = "list branches with their parents, LSNs and settings",
    .usage = "[OPTION...]",
    .help = "List the branches of a volume. A branch that was deleted while others depend on\n"
            "it is listed without a name until the last of them is gone.\n",
    CMD_OP("branch.list", .table = true, .print = print_list),
};

/* --- create, rename, delete ------------------------------------------------------------------- */

static int prepare_parent(const char *volume, const json_t *request)
{
    const char *from = pfs_json_string(request, "from");
    int err = pfs_follow_check_head(volume, from);

    if (err || !json_object_get(request, ".checkpoint"))
        return err;
    err = pfs_pg_servers_checkpoint(volume, from);
    return err ? pfs_context(err, "--checkpoint") : 0;
}

static const struct cmd create = {
    .name = "branch create",
    .summary = "create a branch from any point in history",
    .usage = "NAME [--from POINT] [--expires WHEN] [--protect] [--checkpoint]",
    .help = "Create a writable branch that begins with the state at POINT. No data is copied,\n"
            "and the parent branch isn't disturbed.\n",
    CMD_OP("branch.create", .target = "from", .operands = {"name"},
           .options = {{"from", 'f', "POINT",
                        "a branch (its head), a snapshot, BRANCH@LSN, BRANCH@TIME, BRANCH@-5min "
                        "(30s, 2h, 3d, 1w), BRANCH@pg:LSN, BRANCH@xid:N, BRANCH@before-xid:N, "
                        "BRANCH@restore-point:NAME; default: the head of the default branch, main",
                        .field = "from"},
                       {"expires", 'e', "WHEN",
                        "when to delete it automatically: 2h, 3d, 2026-11-23T10:00:00Z",
                        .field = "expires_ns"},
                       {"checkpoint", 'c', NULL,
                        "have Postgres on the parent run a checkpoint first, so that a server on "
                        "the new branch has almost nothing to recover",
                        .field = ".checkpoint"},
                       {"protect", 'p', NULL, "refuse to delete, reset or restore it",
                        .field = "protect"}},
           .check = prepare_parent, .says = "Created branch {name} from {parent} at {fork}.",
           .print = cmd_print_made),
};

static int check_server(void *ctx, const char *relative)
{
    const char *root = ctx;
    char data[PATH_MAX];
    struct pfs_pg_server server;

    snprintf(data, sizeof(data), "%s%s%s", root, *relative ? "/" : "", relative);
    pfs_pg_server_inspect(data, &server);
    if (!server.pid || strncmp(server.data, root, strlen(root)) != 0)
        return 0;
    return pfs_fail(
        PFS_EBUSY,
        "a server is using %s, which would disappear: process %d, port %u; stop it first "
        "(pagefs pg stop BRANCH)",
        server.data, (int)server.pid, server.port);
}

/* Refuse if a server is running: Postgres keeps opening its files by name. */
static int check_no_server(const char *volume, const json_t *request)
{
    char root[PATH_MAX], *mount;
    int err;

    if (pfs_find_mount(volume, &mount))
        return 0;
    snprintf(root, sizeof(root), "%s/branches/%s", mount, pfs_json_string(request, "name"));
    free(mount);
    err = access(root, F_OK) == 0 ? pfs_pg_cluster_each(root, NULL, check_server, root) : 0;
    return err == PFS_EBUSY ? err : 0;
}

static const struct cmd rename_command = {
    .name = "branch rename",
    .summary = "rename a branch",
    .usage = "NAME NEW-NAME",
    .help = "Rename a branch. Open files stay open. It is refused while a Postgres server\n"
            "uses the branch under its old name, because the server would fail.\n",
    CMD_OP("branch.rename", .operands = {"name", "to"}, .check = check_no_server,
           .says = "Renamed branch {name} to {to}."),
};

static const struct cmd delete_command = {
    .name = "branch delete",
    .summary = "delete a branch and its data",
    .usage = "NAME",
    .help = "Delete a branch at once, without asking. It is refused, with the reason, while\n"
            "the branch is protected, has children or snapshots, or is in use.\n",
    CMD_OP("branch.delete", .operands = {"name"}, .says = "Deleted branch {name}."),
};

static const struct cmd archive = {
    .name = "branch archive",
    .summary = "remove a branch from this disk (volumes in object storage)",
    .usage = "NAME",
    .help = "Upload what isn't in object storage yet, and remove the branch from this disk.\n"
            "It stays archived until its files are used again, which are then fetched on\n"
            "demand. Archiving is refused while the branch is in use.\n",
    CMD_OP("branch.archive", .operands = {"name"},
           .says = "Archived branch {name}: it is now only in object storage."),
};

static const struct cmd unarchive = {
    .name = "branch unarchive",
    .summary = "bring an archived branch back to this disk",
    .usage = "NAME",
    .help = "Fetch what is needed to open the branch, so that its first user needn't wait.\n"
            "Its data is fetched as it is read; `pagefs warm` fetches it ahead.\n",
    CMD_OP("branch.unarchive", .operands = {"name"},
           .says = "Branch {name} is on this disk again."),
};

/* --- reset, restore, promote ------------------------------------------------------------------ */

static int one_way(json_t *request)
{
    if (json_object_get(request, "discard") && json_object_get(request, "keep_as"))
        return pfs_fail(PFS_EINVAL, "--discard and --keep-as exclude each other");
    return 0;
}

static int back_to(json_t *request)
{
    if (!json_object_get(request, "to"))
        return pfs_fail(PFS_EINVAL, "--to POINT is missing: the state to go back to");
    return one_way(request);
}

static void print_reset(const struct cmd_output *o)
{
    const char *retired_name = pfs_json_string(o->reply, "kept_as");

    printf("Branch %s is now at %s", pfs_json_string(o->request, "name"),
           pfs_json_string(o->reply, "fork"));
    if (!json_object_get(o->request, "to") && *pfs_json_string(o->reply, "parent"))
        printf(", the head of %s", pfs_json_string(o->reply, "parent"));
    if (*retired_name)
        printf(". Its previous state is kept as %s.\n", retired_name);
    else
        printf(". Its previous state was deleted.\n");
    cmd_print_made(o);
    cmd_pg_print_timelines(o->reply,
                           strcmp(pfs_json_string(o->request, "op"), "branch.restore") == 0);
}

/* The request's branch as branch.list describes it; NULL if there is none. The caller releases
 * it. */
static int find_branch(const char *volume, const json_t *request, json_t **out)
{
    json_t *reply = NULL;
    const int err = pfs_client_ask_new(volume, json_pack("{s:s}", "op", "branch.list"), &reply);

    *out = json_deep_copy(
        pfs_json_named(json_object_get(reply, "branches"), pfs_json_string(request, "name")));
    json_decref(reply);
    return err;
}

/* Without --to, the branch gets the head of its parent. */
static int check_reset(const char *volume, const json_t *request)
{
    const char *point = pfs_json_string(request, "to");
    json_t *branch = NULL;
    int err = 0;

    if (!*point && pfs_follow_report_read(volume).exists &&
        find_branch(volume, request, &branch) == 0)
        point = pfs_json_string(branch, "parent");
    if (*point)
        err = pfs_follow_check_head(volume, point);
    json_decref(branch);
    return err ? err : pfs_pg_check_going_back(volume, request);
}

static const struct cmd reset = {
    .name = "branch reset",
    .from = "to",
    .summary = "reset a branch to its parent or another point",
    .usage = "NAME [--to POINT] [--keep-as NAME | --discard]",
    .help = "Replace the branch's contents with the state at POINT. Refused while it is\n"
            "protected or in use: stop the database on it first.\n",
    CMD_OP("branch.reset", .points_of = "name", .operands = {"name"},
           .options =
               {{"to", 't', "POINT", "default: the head of its parent", .field = "to"},
                {"restart", 'r', NULL, "stop its Postgres first, and start it again afterwards",
                 .field = ".restart"},
                {"keep-as", 'k', "NAME",
                 "keep the replaced state as branch NAME (default: the name with date and time)",
                 .field = "keep_as"},
                {"discard", 0, NULL, "delete the replaced state", .field = "discard",
                 .refused_letter = 'd'}},
           .complete = one_way, .check = check_reset, .around = cmd_pg_restart_around,
           .then = pfs_pg_timelines_changed, .print = print_reset),
};

static const struct cmd restore = {
    .name = "branch restore",
    .from = "to",
    .summary = "take a branch back to a point in its own past",
    .usage = "NAME --to POINT [--keep-as NAME | --discard]",
    .help = "Take a branch back to a point in its past: point-in-time recovery, in place. It\n"
            "is refused while the branch is protected or in use: stop the database on it\n"
            "first.\n",
    CMD_OP("branch.restore", .points_of = "name", .operands = {"name"},
           .options =
               {{"to", 't', "POINT", "such as -5min, 'yesterday 14:00 local' or NAME@LSN",
                 .field = "to"},
                {"restart", 'r', NULL, "stop its Postgres first, and start it again afterwards",
                 .field = ".restart"},
                {"keep-as", 'k', "NAME",
                 "keep the replaced state as branch NAME (default: the name with date and time)",
                 .field = "keep_as"},
                {"discard", 0, NULL, "delete the replaced state", .field = "discard",
                 .refused_letter = 'd'}},
           .complete = back_to, .check = pfs_pg_check_going_back, .around = cmd_pg_restart_around,
           .then = pfs_pg_timelines_changed, .print = print_reset),
};

static void print_promoted(const struct cmd_output *o)
{
    const char *retired_name = pfs_json_string(o->reply, "kept_as");
    const char *name = pfs_json_string(o->reply, "name");

    printf("Branch %s took its parent's place", pfs_json_string(o->request, "name"));
    if (*name)
        printf(" and is now called %s", name);
    if (*retired_name)
        printf(". The parent is kept as %s", retired_name);
    puts(".");
    cmd_pg_print_timelines(o->reply, false);
}

static int check_lazy_recoveries(const char *volume, const char *name)
{
    struct pfs_path root;
    char *mount;

    if (pfs_find_mount(volume, &mount))
        return 0;
    root = pfs_path("%s/branches/%s", mount, name);
    free(mount);
    return pfs_redo_check_past(volume, name, root.s, &(struct pfs_pg_options){0});
}

static int check_parent(const char *volume, const json_t *request)
{
    struct pfs_consent consent = {.names = CMD_PARENT_OBSTACLES};
    json_t *branch = NULL;
    int err = pfs_consent_give(&consent, pfs_json_string(request, ".ignore"));

    if (!err)
        err = find_branch(volume, request, &branch);
    if (!err)
        err = cmd_parent_changes_report(volume, branch, &consent);
    json_decref(branch);
    return err ? err : pfs_consent_check(&consent);
}

static int check_promotion(const char *volume, const json_t *request)
{
    int err = check_no_server(volume, request);

    if (!err)
        err = pfs_pg_check_going_back(volume, request);
    if (!err)
        err = check_lazy_recoveries(volume, pfs_json_string(request, "name"));
    return err ? err : check_parent(volume, request);
}

static const struct cmd promote = {
    .name = "branch promote",
    .summary = "let a branch replace its parent",
    .usage = "NAME [--keep-as NAME] [--ignore commits,files,unlogged]",
    .help = "Give a branch its parent's name. The parent gets another name and is kept.\n"
            "Servers on both branches must be stopped. It is refused if the parent has commits,\n"
            "changed files or unlogged rows that the branch lacks.\n",
    CMD_OP("branch.promote", .obstacles = CMD_PARENT_OBSTACLES, .operands = {"name"},
           .options = {{"keep-as", 'k', "NAME",
                        "the parent's new name (default: its name with date and time)",
                        .field = "keep_as"}},
           .check = check_promotion, .then = pfs_pg_timelines_changed, .print = print_promoted),
};

/* --- settings --------------------------------------------------------------------------------- */

static int something_to_set(json_t *request)
{
    if (json_object_size(request) == 2)
        return pfs_fail(PFS_EINVAL, "nothing to set: see the options");
    return 0;
}

static int set_protect(json_t *request)
{
    return json_object_set_new(request, "protect", json_true());
}

static int set_unprotect(json_t *request)
{
    return json_object_set_new(request, "protect", json_false());
}

static void print_set(const struct cmd_output *o)
{
    struct pfs_path text = {""};
    uint64_t n;

    if (pfs_arg_given(o->request, "protect"))
        add_word(&text, pfs_json_bool(o->request, "protect") ? "protected" : "not protected");
    if (pfs_arg_given(o->request, "original"))
        add_word(&text, "holds %s from its server's next start on",
                 pfs_json_bool(o->request, "original") ? "an original" : "a copy");
    if (pfs_arg_uint(o->request, "expires_ns", &n))
        add_word(&text, n ? "expires %s, at %s" : "never expires", pfs_when(n, pfs_wall_ns()).s,
                 pfs_time(n).s);
    if (pfs_arg_uint(o->request, "keep_ns", &n))
        add_word(&text, n ? "retention %s" : "retention as set for the volume",
                 pfs_retention_span(n).s);
    if (pfs_arg_uint(o->request, "keep_bytes", &n))
        add_word(&text, n ? "at most %s of history" : "no history limit of its own",
                 pfs_bytes(n).s);
    if (pfs_arg_uint(o->request, "quota_bytes", &n))
        add_word(&text, n ? "quota %s" : "no quota of its own", pfs_bytes(n).s);
    if (pfs_arg_uint(o->request, "capacity_bytes", &n))
        add_word(&text, n ? "capacity %s" : "no limit on its files", pfs_bytes(n).s);
    printf("Changed branch %s: %s.\n", pfs_json_string(o->request, "name"), text.s);
}

static const struct cmd protect = {
    .name = "branch protect",
    .summary = "protect a branch from delete, reset and restore",
    .usage = "NAME",
    .help = "Refuse to delete, reset, restore and replace the branch from now on.\n",
    CMD_OP("branch.set", .operands = {"name"}, .complete = set_protect, .print = print_set),
};

static const struct cmd unprotect = {
    .name = "branch unprotect",
    .summary = "remove the protection of a branch",
    .usage = "NAME",
    .help = "Allow the branch to be deleted, reset and restored again.\n",
    CMD_OP("branch.set", .operands = {"name"}, .complete = set_unprotect, .print = print_set),
};

static const struct cmd expire = {
    .name = "branch expire",
    .summary = "delete a branch automatically at a given time",
    .usage = "NAME WHEN",
    .help = "Delete the branch at that time, unless it is in use. WHEN is 30s, 5min, 2h, 3d\n"
            "or 1w from now, 2026-11-23 or 2026-11-23T10:00:00Z, or never.\n",
    CMD_OP("branch.set", .operands = {"name", "expires_ns"}, .print = print_set),
};

static const struct cmd set = {
    .name = "branch set",
    .summary = "change several settings of a branch at once",
    .usage =
        "NAME [--protect | --no-protect] [--expires WHEN]\n"
        "                         [--time SPAN] [--bytes SIZE] [--quota SIZE] [--capacity SIZE]\n"
        "                         [--purpose WORD [--force]] [--original | --copy]",
    .help = "Change the given settings and leave the others.\n",
    CMD_OP(
        "branch.set", .operands = {"name"},
        .options =
            {{"protect", 'p', NULL, "refuse to delete, reset or restore it", .field = "protect"},
             {"no-protect", 0, NULL, "allow it again", .field = "protect", .clears = true},
             {"expires", 'e', "WHEN",
              "when to delete it automatically: 2h, 3d, 2026-11-23T10:00:00Z, never",
              .field = "expires_ns"},
             {"time", 't', "SPAN",
              "keep its history for this long: 1h, 7d, forever; if this and --bytes are 0, the "
              "volume's retention applies",
              .field = "keep_ns"},
             {"quota", 'q', "SIZE", "refuse writes while it takes more; none: the volume's default",
              .field = "quota_bytes"},
             {"capacity", 0, "SIZE", "limit its files, not counting history; none: no limit",
              .field = "capacity_bytes"},
             {"purpose", 0, "WORD", "what it is for; user: lift the rules of another purpose",
              .field = "purpose"},
             {"original", 0, NULL,
              "its clusters are originals of their own, which archive and run jobs",
              .field = "original"},
             {"copy", 0, NULL, "its clusters are copies", .field = "original", .clears = true},
             {"force", 0, NULL, "change the purpose even of a masked database", .field = "force"},
             {"bytes", 'b', "SIZE", "keep at most this much history: 500M, 50G; none: no limit",
              .field = "keep_bytes"}},
        .complete = something_to_set, .print = print_set),
};

/* The mount has another working directory. */
static int resolve_directory(json_t *request)
{
    const char *given = pfs_json_string(request, "directory");
    char full[PATH_MAX];

    if (!realpath(given, full))
        return pfs_fail_errno(errno, "%s", given);
    pfs_json_set_text(request, "directory", full);
    return 0;
}

static void print_rescued(const struct cmd_output *o)
{
    const json_t *names = json_object_get(o->reply, "branches");

    for (size_t i = 0; i < json_array_size(names); i++)
        printf("Rescued as branch %s.\n", json_string_value(json_array_get(names, i)));
    if (json_array_size(names) == 0)
        printf("Nothing to rescue: the volume has all of those writes.\n");
}

static const struct cmd rescue = {
    .name = "branch rescue",
    .summary = "make branches of what a replaced machine hadn't uploaded",
    .usage = "DIR",
    .help = "DIR is a copy of the local directory of a machine from which the volume was taken\n"
            "over, or a directory that `pagefs status` names. Each branch with writes that the\n"
            "volume lacks becomes a branch unsent-NAME-TIME. No other branch changes.\n",
    CMD_OP("branch.rescue", .operands = {"directory"}, .complete = resolve_directory,
           .print = print_rescued),
};

const struct cmd *const cmd_branch[] = {
    &list,    &create,  &rename_command, &delete_command, &reset,
    &restore, &promote, &protect,        &unprotect,      &expire,
    &set,     &archive, &unarchive,      &rescue,         NULL};
