#include "apps/mistakes/commands/log_summary.h"

#include <inttypes.h>

#include "apps/cli/table.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/path.h"

#define MINUTE_NS (60 * PFS_NS_PER_S)

static void add(json_t *row, const char *field, uint64_t n)
{
    pfs_json_set_uint(row, field, pfs_json_uint(row, field) + n);
}

/* The row for a table or a piece of DDL, in which this transaction is counted once. */
static json_t *row_of(json_t *summary, const json_t *t, const json_t *item, const char *name_key)
{
    const uint64_t minute_ns = pfs_json_uint(t, "time_ns") / MINUTE_NS * MINUTE_NS;
    const char *database = pfs_json_string(t, "database"),
               *schema = pfs_json_string(item, "schema");
    const char *name = pfs_json_string(item, name_key);
    const struct pfs_path table =
        pfs_path("%s%s%s", schema, *schema ? "." : "", *name ? name : "(unknown)");
    const struct pfs_path key =
        pfs_path("%" PRIu64 "\n%s\n%s\n%s", minute_ns, database, schema, name);
    json_t *row = json_object_get(summary, key.s);

    if (!row) {
        json_object_set_new(summary, key.s,
                            json_pack("{s:I, s:s, s:s, s:i, s:i, s:i, s:i, s:i, s:O}", "time_ns",
                                      (json_int_t)minute_ns, "database", database, "table", table.s,
                                      "transactions", 0, "inserted", 0, "updated", 0, "deleted", 0,
                                      "ddl", 0, "first_xid", json_object_get(t, "xid")));
        row = json_object_get(summary, key.s);
    }
    add(row, "transactions", pfs_json_uint(row, "last_xid") != pfs_json_uint(t, "xid"));
    pfs_json_set_uint(row, "last_xid", pfs_json_uint(t, "xid"));
    return row;
}

void cmd_log_summary_add(json_t *summary, const json_t *transaction)
{
    static const char *const counts[] = {"inserted", "updated", "deleted"};
    const json_t *item;

    for (size_t i = 0; (item = json_array_get(json_object_get(transaction, "tables"), i)); i++) {
        json_t *row = row_of(summary, transaction, item, "table");

        for (unsigned k = 0; k < 3; k++)
            add(row, counts[k], pfs_json_uint(item, counts[k]));
    }
    for (size_t i = 0; (item = json_array_get(json_object_get(transaction, "ddl"), i)); i++)
        add(row_of(summary, transaction, item, "name"), "ddl", 1);
}

static void minute_of(struct cmd_table *t, const json_t *row, const char *field)
{
    cmd_table_plain(t, pfs_path("%.16s:00Z", pfs_time(pfs_json_uint(row, field)).s).s);
}

void cmd_log_summary_print(json_t *summary, json_t *answer, bool script)
{
    static const struct cmd_column columns[] = {
        {"MINUTE", minute_of, "time_ns"},
        {"DATABASE", cmd_table_text_of, "database"},
        {"TABLE", cmd_table_text_of, "table"},
        {">TRANSACTIONS", cmd_table_number_of, "transactions"},
        {">INSERTED", cmd_table_number_of, "inserted"},
        {">UPDATED", cmd_table_number_of, "updated"},
        {">DELETED", cmd_table_number_of, "deleted"},
        {">DDL", cmd_table_number_of, "ddl"},
        {0}};
    json_t *rows = json_array();

    for (void *at = json_object_iter(summary); at; at = json_object_iter_next(summary, at))
        json_array_append(rows, json_object_iter_value(at));
    if (answer) {
        json_object_set(answer, "summary", rows);
        (void)json_dumpf(answer, stdout, JSON_INDENT(2));
        putchar('\n');
    } else {
        cmd_table_list(rows, columns, script);
    }
    json_decref(rows);
}
