/* pagefs cluster status: who writes and who serves each branch, and the lag of each stage. */
#include <stdio.h>

#include "base/human_text.h"
#include "tools/cli/op_command.h"
#include "tools/cli/status_print.h"
#include "tools/cli/table.h"

void cmd_status_print_stages(const json_t *cluster, bool script)
{
    static const char *const titles[] = {"BRANCH",    "WRITER", "SERVED BY", "WRITTEN",
                                         "COMMITTED", ">LAG",   "APPLIED",   ">LAG",
                                         "PUBLISHED", ">LAG",   NULL};
    const json_t *server = json_object_get(cluster, "server"), *branch;
    const char *address = pfs_json_string(server, "address");
    struct cmd_table t;
    char by[512];
    size_t i;

    /* "*:5455" says nothing about the machine. */
    snprintf(by, sizeof(by), "%s%s",
             *address && *address != '*' ? "" : pfs_json_string(server, "host"),
             address + (*address == '*'));
    cmd_table_init(&t, script, titles);
    json_array_foreach(json_object_get(cluster, "branches"), i, branch)
    {
        cmd_table_text_of(&t, branch, "name");
        cmd_table_text_of(&t, branch, "writer");
        cmd_table_text(&t, by);
        cmd_table_text_of(&t, branch, "written");
        cmd_table_text_of(&t, branch, "committed");
        cmd_table_bytes_of(&t, branch, "commit_lag_bytes");
        cmd_table_text_of(&t, branch, "applied");
        cmd_table_bytes_of(&t, branch, "apply_lag_bytes");
        cmd_table_text_of(&t, branch, "published");
        cmd_table_bytes_of(&t, branch, "publish_lag_bytes");
    }
    cmd_table_print(&t);
}

void cmd_status_print_pageservers(const json_t *j)
{
    const json_t *ps;
    size_t i;

    json_array_foreach(json_object_get(j, "pageservers"), i, ps)
    {
        printf("pageserver %-22s %s\n", pfs_shown(pfs_json_string(ps, "address")),
               pfs_json_bool(ps, "away")         ? "AWAY"
               : pfs_json_bool(ps, "has_volume") ? "has the volume"
                                                 : "stands by");
    }
}

void cmd_status_print_notes(const json_t *j)
{
    if (pfs_json_bool(j, "trim_off"))
        printf("trimming   off, so the journal only grows: %s\n",
               pfs_shown(pfs_json_string(j, "trim_why")));
    if (*pfs_json_string(j, "change"))
        printf("changing   the safekeepers: %s\n", pfs_shown(pfs_json_string(j, "change")));
}

static void print(const struct cmd_output *o)
{
    const json_t *safekeepers = json_object_get(o->reply, "safekeepers"), *sk;
    size_t i;

    cmd_status_print_stages(o->reply, o->script);
    if (o->script || json_array_size(safekeepers) == 0)
        return;
    putchar('\n');
    cmd_status_print_pageservers(o->reply);
    json_array_foreach(safekeepers, i, sk)
    {
        const char *why = pfs_json_string(sk, "why");

        printf("safekeeper %-22s %s%s%s\n", pfs_shown(pfs_json_string(sk, "address")),
               cmd_safekeeper_state(sk), *why ? ": " : "", pfs_shown(why));
    }
    cmd_status_print_notes(o->reply);
}

const struct cmd cmd_cluster_status = {
    .name = "cluster status",
    .summary = "show who writes and serves each branch, and the lags",
    .usage = "[--json]",
    .help =
        "Show for each branch which machine writes it, which serves it, and how far its journal\n"
        "is written, committed by the safekeepers, applied by the pageserver, and published in\n"
        "object storage. Each LAG is how far a stage is behind the one before it. Works\n"
        "wherever the volume is mounted or served, and with the address of a pageserver.\n",
    CMD_OP("cluster.status", .table = true, .print = print),
};
