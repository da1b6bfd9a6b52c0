/* pagefs snapshot: manages names for points in history. */

#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "fs/api/follower_report.h"

static void add_holds(struct cmd_table *t, const json_t *snapshot, const char *field)
{
    struct pfs_path holds = {""};
    const json_t *hold;

    for (size_t i = 0; (hold = json_array_get(json_object_get(snapshot, field), i)); i++)
        holds = pfs_path("%.2047s%s%s", holds.s, i ? "," : "", json_string_value(hold));
    cmd_table_text(t, holds.s);
}

static void print_list(const struct cmd_output *o)
{
    static const struct cmd_column columns[] = {{"NAME", cmd_table_text_of, "name"},
                                                {"BRANCH", cmd_table_text_of, "branch"},
                                                {"LSN", cmd_table_text_of, "lsn"},
                                                {"MADE", cmd_table_when_of, "created_ns"},
                                                {"EXPIRES", cmd_table_when_of, "expires_ns"},
                                                {"HOLDS", add_holds, "holds"},
                                                {">UNIQUE", cmd_table_bytes_of, "unique_bytes"},
                                                {0}};

    cmd_table_list(json_object_get(o->reply, "snapshots"), columns, o->script);
}

static const struct cmd list = {
    .name = "snapshot list",
    .summary = "list snapshots, their states, holds and sizes",
    .usage = "[OPTION...]",
    .help = "List the snapshots of a volume. UNIQUE estimates what deleting that snapshot alone\n"
            "would free now. It is 0 while the retention keeps the same state anyway.\n",
    CMD_OP("snapshot.list", .table = true, .print = print_list),
};

static int check_point(const char *volume, const json_t *request)
{
    return pfs_follow_check_head(volume, pfs_json_string(request, "of"));
}

static const struct cmd create = {
    .name = "snapshot create",
    .from = "of",
    .summary = "name a point in history, and keep it",
    .usage = "NAME [--of POINT] [--expires WHEN]",
    .help = "Give a point in history a name. As long as the snapshot exists, the state at\n"
            "that point is kept, however old it gets.\n",
    CMD_OP("snapshot.create", .target = "of", .operands = {"name"},
           .options = {{"of", 'o', "POINT",
                        "a branch (its head), BRANCH@LSN, BRANCH@TIME, BRANCH@-5min (30s, 2h, 3d, "
                        "1w), BRANCH@pg:LSN, BRANCH@[before-]xid:N, BRANCH@restore-point:NAME, a "
                        "snapshot; default: the head of the default branch, main",
                        .field = "of"},
                       {"expires", 'e', "WHEN",
                        "when to delete it automatically: 2h, 3d, 2026-11-23T10:00:00Z",
                        .field = "expires_ns"}},
           .check = check_point, .says = "Created snapshot {name} of {branch} at {lsn}.",
           .print = cmd_print_made),
};

static const struct cmd rename_command = {
    .name = "snapshot rename",
    .summary = "rename a snapshot",
    .usage = "NAME NEW-NAME",
    .help = "Rename a snapshot.\n",
    CMD_OP("snapshot.rename", .operands = {"name", "to"},
           .says = "Renamed snapshot {name} to {to}."),
};

static const struct cmd delete_command = {
    .name = "snapshot delete",
    .summary = "delete a snapshot",
    .usage = "NAME",
    .help = "Delete a snapshot at once, without asking. It is refused while the snapshot has\n"
            "holds. Its state stays readable as long as retention keeps it.\n",
    CMD_OP("snapshot.delete", .operands = {"name"}, .says = "Deleted snapshot {name}."),
};

static const struct cmd hold = {
    .name = "snapshot hold",
    .summary = "keep a snapshot from being deleted",
    .usage = "NAME TAG",
    .help = "Keep a snapshot from being deleted and from expiring, until the hold is\n"
            "released. TAG says who holds it, or why; a snapshot may be held by several.\n",
    CMD_OP("snapshot.hold", .operands = {"name", "tag"},
           .says = "Snapshot {name} is now held by {tag}."),
};

static const struct cmd release = {
    .name = "snapshot release",
    .summary = "remove a hold from a snapshot",
    .usage = "NAME TAG",
    .help = "Remove the hold with this tag.\n",
    CMD_OP("snapshot.unhold", .operands = {"name", "tag"},
           .says = "Snapshot {name} is no longer held by {tag}."),
};

const struct cmd *const cmd_snapshot[] = {
    &list, &create, &rename_command, &delete_command, &hold, &release, NULL};
