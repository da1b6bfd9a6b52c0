/* pagefs pg du: size, history and writes by table. */
#include "apps/mistakes/commands/cmd_pg_du.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "base/human_text.h"

struct pfs_path cmd_pg_table_name(const json_t *object)
{
    const char *schema = pfs_json_string(object, "schema");

    return pfs_path("%s%s%s", schema, *schema ? "." : "", pfs_json_string(object, "table"));
}

static void add_database(struct cmd_table *t, const json_t *row, const char *field)
{
    if (json_object_get(row, field))
        cmd_table_text_of(t, row, field);
    else
        cmd_table_number_of(t, row, "database_oid");
}

static void add_name(struct cmd_table *t, const json_t *row, const char *field)
{
    const char *kind = pfs_json_string(row, field);

    if (strcmp(kind, "table") == 0)
        cmd_table_text(t, pfs_path("%s%s", cmd_pg_table_name(row).s,
                                   pfs_json_bool(row, "dropped") ? " (dropped)" : "")
                              .s);
    else if (strcmp(kind, "file") == 0)
        cmd_table_text(t, pfs_path("(file %" PRIu64 ")", pfs_json_uint(row, "number")).s);
    else
        cmd_table_text(t, strcmp(kind, "wal") == 0 ? "(WAL)" : pfs_path("(%s)", kind).s);
}

static void add_kind(struct cmd_table *t, const json_t *row, const char *field)
{
    cmd_table_text(t, pfs_json_bool(row, "dropped") ? "dropped" : pfs_json_string(row, field));
}

static bool has_several_clusters(const json_t *rows)
{
    const json_t *row, *one = NULL;
    size_t i;

    json_array_foreach(rows, i, row) {
        const json_t *cluster = json_object_get(row, "cluster");

        if (one && cluster && !json_equal(one, cluster))
            return true;
        one = cluster ? cluster : one;
    }
    return false;
}

static void print_total(const json_t *reply)
{
    const json_t *total = json_object_get(reply, "total");
    const uint64_t since_ns = pfs_json_uint(reply, "since_ns");

    if (pfs_json_uint(reply, "omitted"))
        printf("... and %" PRIu64 " more; --limit 0 shows all\n", pfs_json_uint(reply, "omitted"));
    printf("%s, %s of history, %" PRIu64 " pages written%s%s\n",
           pfs_bytes(pfs_json_uint(total, "size_bytes")).s,
           pfs_bytes(pfs_json_uint(total, "history_bytes")).s, pfs_json_uint(total, "writes"),
           since_ns ? " since " : "", since_ns ? pfs_time(since_ns).s : "");
    printf("These are uncompressed, and leave out what only snapshots and other branches keep.\n"
           "pagefs tree shows what is stored.\n");
}

static void print_du(const struct cmd_output *o)
{
    static const struct cmd_column script[] = {{"SIZE", cmd_table_bytes_of, "size_bytes"},
                                               {"HISTORY", cmd_table_bytes_of, "history_bytes"},
                                               {"WRITES", cmd_table_number_of, "writes"},
                                               {"KIND", add_kind, "kind"},
                                               {"CLUSTER", cmd_table_text_of, "cluster"},
                                               {"DATABASE", add_database, "database"},
                                               {"SCHEMA", cmd_table_text_of, "schema"},
                                               {"TABLE", cmd_table_text_of, "table"},
                                               {"FILE", cmd_table_number_of, "number"},
                                               {0}};
    const json_t *rows = json_object_get(o->reply, "rows");
    const struct cmd_column columns[] = {
        {">SIZE", cmd_table_bytes_of, "size_bytes"},
        {">HISTORY", cmd_table_bytes_of, "history_bytes"},
        {">WRITES", cmd_table_number_of, "writes"},
        {"CLUSTER", cmd_table_text_of, has_several_clusters(rows) ? "cluster" : ""},
        {"DATABASE", add_database, "database"},
        {"TABLE", add_name, "kind"},
        {0}};

    cmd_table_list(rows, o->script ? script : columns, o->script);
    if (!o->script)
        print_total(o->reply);
}

const struct cmd cmd_pg_du = {
    .name = "pg du",
    .summary = "show size, history and writes by table",
    .usage = "[BRANCH] [--since POINT] [--limit N]",
    .help = "List a branch's tables, each with its indexes and TOAST, the largest first. SIZE\n"
            "is that of the files, HISTORY what their older versions take before compression,\n"
            "WRITES how many pages were written. Dropped tables are listed while their\n"
            "history is kept.\n",
    CMD_OP(
        "pg.du", .points_of = "branch", .target = "branch", .operands = {"branch"}, .optional = 1,
        .options = {{"limit", 'l', "N", "at most N rows (default 1000); 0: all", .field = "limit"},
                    {"since", 's', "POINT",
                     "count writes from there (default: all of the branch's history)",
                     .field = "since"}},
        .table = true, .doing = "reading the history", .print = print_du),
};
