/* pagefs pg diff: compares the databases at two points in history. */
#include <stdlib.h>
#include <string.h>

#include "apps/cli/moment.h"
#include "apps/cli/server_options.h"
#include "apps/cli/target.h"
#include "apps/mistakes/commands/pg_diff_print.h"
#include "base/cancel.h"
#include "fs/client/locate.h"

static int compare(const char *volume, char *const typed[2], struct pfs_pg_options *o,
                   struct pfs_pg_diff_request *request, struct cmd_diff_printer *printer,
                   bool *is_incomplete)
{
    struct pfs_pg_side sides[2];
    struct pfs_path points[2];
    const char *later = points[1].s;
    int err;

    for (unsigned i = 0; i < 2; i++)
        if ((err = cmd_point_to_read(volume, typed[i], &points[i])))
            return err;
    err = cmd_target_complete(volume, (struct cmd_target){&later, .bindir = &o->bindir});
    if (err)
        return err;
    pfs_cancel_on_signals();
    signal(SIGPIPE, SIG_IGN); /* there is something to clean up after `| head` */
    printer->with_rows = request->tables[0] != NULL;
    request->sql = printer->format == CMD_DIFF_SQL ? stdout : NULL;
    err = pfs_pg_sides_start(volume, PFS_ARGS(points[0].s, later), 2, o, sides);
    if (!err) {
        const struct pfs_pg_diff_report report = cmd_diff_print_begin(printer);

        err = pfs_pg_diff(sides, request, &report, is_incomplete);
        cmd_diff_print_end(printer, !err);
        fflush(stdout);
    }
    return pfs_pg_sides_end(sides, 2, err);
}

static int take_format(void *ctx, const char *text)
{
    static const char *const names[] = {"table", "csv", "json", "sql"};
    struct cmd_diff_printer *printer = ctx;

    printer->for_spreadsheet = strcmp(text, "spreadsheet") == 0;
    for (unsigned i = 0; i < 4; i++) {
        if (strcmp(printer->for_spreadsheet ? "csv" : text, names[i]) == 0) {
            printer->format = i;
            return 0;
        }
    }
    return pfs_fail(PFS_EINVAL, "--format %s: must be table, csv, spreadsheet, json or sql", text);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct pfs_pg_diff_request request = {0};
    struct cmd_diff_printer printer = {.format = CMD_DIFF_TABLE};
    struct pfs_pg_options o = {0};
    const char *given = NULL;
    bool json = false, is_incomplete = false;
    const struct pfs_option options[] = {
        {"database", 'd', "NAME", "only this database", .text = &request.database},
        {"table", 't', "NAME",
         "show the rows of this table, and nothing else; repeatable. - deleted, + inserted, < old "
         "and > new",
         .texts = request.tables, .max = PFS_PG_DIFF_TABLES_MAX},
        {"format", 'f', "FORMAT",
         "table (default), csv, json, or sql, which turns A into B; spreadsheet is CSV in which no "
         "text is a formula",
         .take = take_format, .ctx = &printer},
        CMD_JSON(&json),
        CMD_VOLUME(&given),
        CMD_PGDATA(&o.pgdata),
        CMD_PG_BINDIR(&o.bindir),
        CMD_PG_SET(&o.settings),
        {0},
    };
    int code = cmd_options_and_operands(cmd, argc, argv, options, 2, 2,
                                        "two points are needed: main@-5min main, for example");
    char *volume;
    int err;

    if (code < 0 && json && printer.format != CMD_DIFF_TABLE && printer.format != CMD_DIFF_JSON)
        code = cmd_usage_error(cmd, argv, "--json and --format can't be combined");
    if (code < 0 && (err = pfs_find_volume(given, &volume))) {
        code = cmd_no_volume(cmd, argv, err);
    } else if (code < 0) {
        printer.format = json ? CMD_DIFF_JSON : printer.format;
        err = compare(volume, argv + optind, &o, &request, &printer, &is_incomplete);
        code = err ? CMD_FAILED : is_incomplete ? CMD_INCOMPLETE : CMD_OK;
        if (err && !ferror(stdout)) /* main() knows what to say about that */
            cmd_fail(argv, code);
        free(volume);
    }
    pfs_pg_settings_release(&o.settings);
    return code;
}

const struct cmd cmd_pg_diff = {
    .name = "pg diff",
    .points_are_operands = true,
    .summary = "compare the schema and the rows at two points",
    .usage = "[OPTION...] A B",
    .help = "Show how the databases at point or branch B differ from those at A: roles,\n"
            "settings, the schema, and how many rows of each table. Two temporary servers\n"
            "read only the pages that differ.\n"
            "\n"
            "  pagefs pg diff main@before-xid:7421 main --table orders\n",
    .exit_codes = "0 compared, 1 failed, or SQL can't express a change, 2 wrong usage, 4 the SQL "
                  "leaves out roles, tablespaces or settings of databases",
    .takes_url = true,
    .run = run,
};
