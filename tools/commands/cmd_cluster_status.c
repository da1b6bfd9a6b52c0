/* pagefs cluster status: who writes and who serves each branch, and the lag of each stage. */
#include <stdio.h>

#include "apps/cli/advice.h"
#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "base/human_text.h"
#include "tools/commands/status_print.h"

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
    json_array_foreach(json_object_get(cluster, "branches"), i, branch) {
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

/* Begin a server's line. */
static void print_server(const char *kind, const json_t *server)
{
    const char *zone = pfs_json_string(server, "zone");

    printf("%s %-22s ", kind, pfs_shown(pfs_json_string(server, "address")));
    if (*zone)
        printf("in zone %s, ", pfs_shown(zone));
}

void cmd_status_print_pageservers(const json_t *j)
{
    const json_t *ps;
    size_t i;

    json_array_foreach(json_object_get(j, "pageservers"), i, ps) {
        print_server("pageserver", ps);
        puts(pfs_json_bool(ps, "away")         ? "AWAY"
             : pfs_json_bool(ps, "has_volume") ? "has the volume"
             : pfs_json_bool(ps, "reader")     ? "stands by, and answers reads"
                                               : "stands by");
    }
}

/* A volume may have other safekeepers than its pageservers give to new ones. */
static void print_zone_loss(const json_t *j, const char *what)
{
    const json_t *usual = json_object_get(json_object_get(j, "zone_loss"), what), *volume;
    size_t i;

    if (usual)
        printf("zones      %s\n", pfs_shown(pfs_json_string(usual, "text")));
    json_array_foreach(json_object_get(j, "volumes"), i, volume) {
        const json_t *own = json_object_get(json_object_get(volume, "zone_loss"), what);

        if (own && (pfs_json_bool(own, "survive") != pfs_json_bool(usual, "survive") ||
                    pfs_json_bool(own, "known") != pfs_json_bool(usual, "known")))
            printf("  but in %s, %s\n", pfs_shown(pfs_json_string(volume, "name")),
                   pfs_shown(pfs_json_string(own, "text")));
    }
}

void cmd_status_print_notes(const json_t *j)
{
    print_zone_loss(j, "commits");
    print_zone_loss(j, "reads");
    if (pfs_json_bool(j, "trim_off"))
        printf("trimming   off, so the journal only grows: %s\n",
               pfs_shown(pfs_json_string(j, "trim_why")));
    if (*pfs_json_string(j, "change"))
        printf("changing   the safekeepers: %s\n", pfs_shown(pfs_json_string(j, "change")));
}

/* --- many volumes ----------------------------------------------------------------------------- */

/* People see the first few. */
static void add_writers(struct cmd_table *t, const json_t *volume, const char *field)
{
    const json_t *writers = json_object_get(volume, field), *w;
    const size_t n = json_array_size(writers), shown = t->script ? 100 : 2;
    struct pfs_path all = {""};

    for (size_t i = 0; i < shown && (w = json_array_get(writers, i)); i++)
        all = pfs_path("%.3000s%s%s@%s", all.s, i ? "," : "", pfs_json_string(w, "branch"),
                       pfs_json_string(w, "writer"));
    cmd_table_text(t, n > shown ? pfs_path("%s,+%zu", all.s, n - shown).s : all.s);
}

static void add_problem(struct cmd_table *t, const json_t *volume, const char *field)
{
    const char *error = pfs_json_string(volume, "error");

    cmd_table_text(
        t, *error ? error
                  : pfs_json_string(json_array_get(json_object_get(volume, field), 0), "text"));
}

static void print_volumes(const json_t *volumes, bool script)
{
    static const struct cmd_column columns[] = {
        {"VOLUME", cmd_table_text_of, "name"},
        {"STATE", cmd_table_text_of, "state"},
        {"PAGESERVER", cmd_table_text_of, "pageserver"},
        {"WRITERS", add_writers, "writers"},
        {">UNCOMMITTED", cmd_table_bytes_of, "commit_lag_bytes"},
        {">UNAPPLIED", cmd_table_bytes_of, "apply_lag_bytes"},
        {">UNPUBLISHED", cmd_table_bytes_of, "publish_lag_bytes"},
        {"PROBLEM", add_problem, "problems"},
        {0}};

    cmd_table_list(volumes, columns, script);
    if (!script && json_array_size(volumes) == 0)
        cmd_advise(stdout, "There are no volumes yet; `pagefs volume create NAME` makes one.\n");
}

static void print_owners(const json_t *pageservers)
{
    const json_t *ps, *problem;
    size_t i, k;

    json_array_foreach(pageservers, i, ps) {
        const unsigned n = (unsigned)pfs_json_uint(ps, "n_volumes");

        print_server("pageserver", ps);
        if (pfs_json_bool(ps, "drained"))
            printf("drained, ");
        if (pfs_json_bool(ps, "away"))
            printf("AWAY: %s\n", pfs_shown(pfs_json_string(ps, "why")));
        else
            printf("%u volume%s, %u open\n", n, n == 1 ? "" : "s",
                   (unsigned)pfs_json_uint(ps, "n_open"));
        json_array_foreach(json_object_get(ps, "problems"), k, problem)
            printf("  problem  %s\n", pfs_shown(pfs_json_string(problem, "text")));
    }
}

/* --- the command ------------------------------------------------------------------------------ */

static void print(const struct cmd_output *o)
{
    const json_t *safekeepers = json_object_get(o->reply, "safekeepers"), *sk;
    const json_t *volumes = json_object_get(o->reply, "volumes");
    size_t i;

    if (volumes)
        print_volumes(volumes, o->script);
    else
        cmd_status_print_stages(o->reply, o->script);
    if (o->script || (!volumes && json_array_size(safekeepers) == 0))
        return;
    putchar('\n');
    if (volumes)
        print_owners(json_object_get(o->reply, "pageservers"));
    else
        cmd_status_print_pageservers(o->reply);
    json_array_foreach(safekeepers, i, sk) {
        const char *why = pfs_json_string(sk, "why");

        print_server("safekeeper", sk);
        printf("%s%s%s\n", cmd_safekeeper_state(sk), *why ? ": " : "", pfs_shown(why));
    }
    cmd_status_print_notes(o->reply);
}

const struct cmd cmd_cluster_status = {
    .name = "cluster status",
    .summary = "show who writes and serves each branch, and the lags",
    .usage = "[--json]",
    .help = "Show for each branch which machine writes it, which serves it, and how far its\n"
            "journal is written, committed by the safekeepers, applied by the pageserver, and\n"
            "published in object storage. Each LAG is how far a stage is behind the one\n"
            "before it. Works wherever the volume is mounted or served, and with the address\n"
            "of a pageserver.\n"
            "\n"
            "With -V pagefs://HOSTS of pageservers that serve many volumes, show each volume\n"
            "in a line instead: whether it is open, its pageserver, writers, lags and\n"
            "problems.\n"
            "\n"
            "With zones, say whether commits and reads survive the loss of any one.\n",
    CMD_OP("cluster.status", .table = true, .print = print),
};
