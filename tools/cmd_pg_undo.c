/* pagefs pg undo: takes one transaction back. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "base/json.h"
#include "base/quote.h"
#include "fs/client/locate.h"
#include "pg/history/undo.h"
#include "tools/cli/table.h"
#include "tools/cmd_pg.h"

static int take_on_conflict(void *ctx, const char *value)
{
    struct pfs_pg_undo *u = ctx;
    struct pfs_path list = pfs_path("%s", value);
    char *rest = strcmp(value, "stop") == 0 ? NULL : list.s;

    u->overwrite = u->merge = u->skip = false;
    for (const char *word; (word = strsep(&rest, ",")) != NULL;) {
        bool *way = strcmp(word, "merge") == 0       ? &u->merge
                    : strcmp(word, "overwrite") == 0 ? &u->overwrite
                    : strcmp(word, "skip") == 0      ? &u->skip
                                                     : NULL;

        if (!way)
            return pfs_fail(PFS_EINVAL, "--on-conflict is stop, or any of merge,overwrite,skip");
        *way = true;
    }
    return 0;
}

static void print_texts(const json_t *list, const char *title)
{
    char safe[4096];

    for (size_t i = 0; i < json_array_size(list); i++) {
        pfs_quote(json_string_value(json_array_get(list, i)), false, safe, sizeof(safe));
        fprintf(stderr, "%s: %s\n", title, safe);
    }
}

static void print_result(const json_t *result)
{
    static const struct cmd_column conflicts[] = {{"TABLE", cmd_table_text_of, "table"},
                                                  {"CONFLICT", cmd_table_text_of, "reason"},
                                                  {"ROW", cmd_table_text_of, "row"},
                                                  {0}};
    static const struct cmd_column tables[] = {{"TABLE", cmd_table_text_of, "table"},
                                               {">INSERTED", cmd_table_number_of, "inserted"},
                                               {">UPDATED", cmd_table_number_of, "updated"},
                                               {">DELETED", cmd_table_number_of, "deleted"},
                                               {">SKIPPED", cmd_table_number_of, "skipped"},
                                               {0}};
    const json_t *refusals = json_object_get(result, "refusals");

    print_texts(json_object_get(result, "notes"), "Note");
    if (json_array_size(refusals) > 1)
        print_texts(refusals, "Refused");
    cmd_table_list(json_object_get(result, "conflicts"), conflicts, false);
    if (pfs_json_bool(result, "applied")) {
        const json_t *list = json_object_get(result, "tables");
        unsigned long long skipped = 0;

        for (size_t i = 0; i < json_array_size(list); i++)
            skipped += pfs_json_uint(json_array_get(list, i), "skipped");
        cmd_table_list(list, tables, false);
        printf("Took transaction %llu back", (unsigned long long)pfs_json_uint(result, "xid"));
        if (skipped)
            printf(", except for %llu skipped %s", skipped, skipped == 1 ? "row" : "rows");
        printf(". The snapshot %s has the state before that.\n",
               pfs_json_string(result, "snapshot"));
    }
    fflush(stdout);
}

/* With --json and without --apply, the script is only made for its numbers. */
static int undo(char **argv, struct pfs_pg_undo *u, bool apply, bool json)
{
    struct pfs_progress progress;
    json_t *result;
    int code;

    if (!apply && !(u->script = json ? fopen("/dev/null", "we") : stdout)) {
        pfs_fail_errno(errno, "/dev/null");
        return cmd_fail(argv, CMD_FAILED);
    }
    result = json_object();
    pfs_catch_interrupts();
    signal(SIGPIPE, SIG_IGN); /* psql may end first, and we have to clean up */
    pfs_progress_start(u->progress = &progress, true);
    code = pfs_pg_undo(u, result) ? CMD_FAILED : CMD_OK;
    u->progress = NULL;
    if (!json)
        print_result(result);
    if (code)
        cmd_fail(argv, code);
    if (json && u->script)
        fclose(u->script);
    if (json)
        return cmd_print_json(argv, result, false) ? CMD_FAILED : code;
    json_decref(result);
    return code;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct pfs_pg_undo u = {0};
    const char *given = NULL;
    bool apply = false, json = false;
    const struct pfs_option options[] = {
        {"volume", 'V', .text = &given},
        {"branch", 'b', .text = &u.branch},
        {"table", 't', .texts = u.tables, .max = PFS_PG_UNDO_TABLES_MAX},
        {"on-conflict", .take = take_on_conflict, .ctx = &u},
        {"apply", .flag = &apply},
        {"json", 'j', .flag = &json},
        {"pgdata", 'D', .text = &u.pg.pgdata},
        {"pg-bindir", .text = &u.pg.bindir},
        {0},
    };
    const struct pfs_option xid = {"XID", .number = &u.xid, .min = 3, .max = INT64_MAX};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1,
                                        "XID is missing; `pagefs pg log` lists transactions");
    char *volume;
    int err;

    if (code >= 0)
        return code;
    if (pfs_option_set(&xid, argv[optind]))
        return cmd_usage_error(cmd, argv, "XID is the number that `pagefs pg log` shows");
    if ((err = pfs_find_volume(given, &volume)))
        return cmd_no_volume(cmd, argv, err);
    u.volume = volume;
    code = undo(argv, &u, apply, json);
    free(volume);
    return code;
}

const struct cmd cmd_pg_undo = {
    .name = "pg undo",
    .summary = "take one transaction back, and keep all later work",
    .usage = "[OPTION...] XID",
    .help = "Print the SQL that takes a transaction back: its rows, TRUNCATE and DROP TABLE. The\n"
            "SQL looks for conflicts with later work when it runs, and fires no triggers.\n"
            "\n"
            "      --apply          take a snapshot, and run it on the branch's server\n"
            "  -b, --branch BRANCH  where the transaction ran (default: the default branch)\n"
            "  -t, --table TABLE    only its part in this table; may be given several times\n"
            "      --on-conflict HOW\n"
            "                       stop: list them, and change nothing (default)\n"
            "                       merge: restore only the columns that it has changed\n"
            "                       skip: leave these rows as they are\n"
            "                       overwrite: discard later changes of the same rows\n"
            "                       merge,skip and so on: skip what the others can't settle\n"
            "  -j, --json           print the numbers of rows and the conflicts as JSON\n"
            "  -D, --pgdata PATH    the data directory, below the root of the branch\n"
            "      --pg-bindir DIR  Postgres's programs (default: those of the cluster's version)\n"
            "  -V, --volume VOLUME  its directory, or any path on a mount of it\n"
            "\n"
            "Exit codes: 0 done, 1 conflicts, refused or failed, 2 wrong usage.\n",
    .takes_url = true,
    .run = run,
};
