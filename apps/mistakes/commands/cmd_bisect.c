/* pagefs bisect: finds the transaction that changed the result of a query. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/moment.h"
#include "apps/cli/server_options.h"
#include "apps/cli/target.h"
#include "apps/mistakes/bisect.h"
#include "apps/mistakes/commands/cmd_pg_log.h"
#include "base/cancel.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/locate.h"

struct arguments {
    struct pfs_pg_options pg;
    const char *volume, *branch, *since, *until, *database, *sql;
    bool json;
};

/* --- for people ------------------------------------------------------------------------------- */

static struct pfs_path shown_name(const json_t *object, const char *field)
{
    return cmd_spelled_on_terminal(pfs_json_string(object, field));
}

static void print_answer(const char *label, const json_t *answer)
{
    const json_t *values = json_object_get(answer, "values"), *row, *value;
    const uint64_t rows = pfs_json_uint(answer, "rows");
    const int width = *label ? 8 : 0;
    size_t i, k;

    if (!rows)
        printf("  %-*s%s\n", width, label,
               values ? "(no rows)" : pfs_shown(pfs_json_string(answer, "error")));
    json_array_foreach(values, i, row) {
        printf("  %-*s", width, i ? "" : label);
        json_array_foreach(row, k, value)
            printf("%s%s", k ? " | " : "",
                   json_is_null(value) ? "NULL" : pfs_shown(json_string_value(value)));
        putchar('\n');
    }
    if (rows > json_array_size(values))
        printf("  %-*s... (%" PRIu64 " rows)\n", width, "", rows);
}

/* " -V VOLUME", if the value isn't NULL. */
static struct pfs_path option(const char *name, const char *value)
{
    return value ? pfs_path(" %s %s", name, pfs_shell_word(value).s) : (struct pfs_path){""};
}

static void print_found(const struct arguments *a, const json_t *result)
{
    const json_t *found = json_object_get(result, "transaction");
    const uint64_t xid = pfs_json_uint(found, "xid");
    const struct pfs_path after = pfs_shell_word(shown_name(found, "after").s);
    const struct pfs_path where =
        pfs_path("%s%s%s", option("-V", cmd_advice_volume()).s, option("-D", a->pg.pgdata).s,
                 option("--pg-bindir", a->pg.bindir).s);

    printf("The answer changed with transaction %" PRIu64 ":\n", xid);
    print_answer("before:", json_object_get(result, "answer_before"));
    print_answer("after:", json_object_get(result, "answer_after"));
    putchar('\n');
    cmd_pg_log_titles();
    cmd_pg_log_print(found, false);
    printf("\nTo see what it changed:  pagefs pg diff%s%s %s %s\n", where.s,
           option("-d", a->database).s, pfs_shell_word(shown_name(found, "before").s).s, after.s);
    printf("To take it back:         pagefs undo%s%s %" PRIu64 " --apply\n\n", where.s,
           option("--branch", shown_name(result, "branch").s).s, xid);
    if (pfs_json_bool(result, "changed_again"))
        printf("The answer changed again later; to find that, use --since %s.\n", after.s);
    puts("If the answer changed several times, this is one of the changes.");
}

static void print_same(const json_t *result)
{
    const json_t *answer = json_object_get(result, "answer_since");

    if (json_object_get(answer, "error")) {
        printf("The query fails at both ends, in database %s (-d names another):\n",
               pfs_shown(pfs_json_string(result, "database")));
        print_answer("", answer);
        return;
    }
    puts("The answer is the same at both ends:");
    print_answer("", answer);
    cmd_advise(
        stdout,
        "It may have changed and changed back, or before --since. Try an earlier --since, or see\n"
        "`pagefs pg log`.\n");
}

/* --- the command ------------------------------------------------------------------------------ */

/* An end is a time of the branch, any point, or what follows the @ of one, such as xid:7421. */
static int end_point(const char *volume, const char *branch, const char *text, struct pfs_path *out)
{
    const int err = cmd_point(volume, text, branch, false, out);

    if (!err && (*out->s == '@' || (!strchr(out->s, '@') && strchr(out->s, ':'))))
        *out = pfs_path("%s@%s", branch, out->s + (*out->s == '@'));
    return err;
}

static int find_target(struct arguments *a, const char *volume)
{
    const struct cmd_target target = {&a->branch, &a->database, .bindir = &a->pg.bindir};
    const char *from_environment = getenv("PGDATABASE");
    int err;

    if (!a->database && from_environment && *from_environment)
        a->database = from_environment;
    err = cmd_target_complete(volume, target);
    if (!a->database)
        a->database = "postgres";
    if (!a->branch)
        a->branch = "";
    return err;
}

static int bisect(char **argv, const struct arguments *a, const char *volume)
{
    struct pfs_bisect_question q = {volume, a->database, a->sql, &a->pg};
    struct pfs_progress progress;
    struct pfs_path since, until;
    json_t *result;
    bool is_found;
    int code = CMD_OK;

    if (end_point(volume, a->branch, a->since, &since) || end_point(volume, a->branch,
                                                                    a->until     ? a->until
                                                                    : *a->branch ? a->branch
                                                                                 : "now",
                                                                    &until))
        return cmd_fail(argv, CMD_FAILED);
    pfs_cancel_on_signals();
    pfs_progress_start(&progress, true);
    if (pfs_bisect(&q, since.s, until.s, &progress, &result))
        return cmd_fail(argv, CMD_FAILED);
    is_found = json_is_object(json_object_get(result, "transaction"));
    if (a->json)
        code = cmd_print_json(argv, json_incref(result), false);
    else if (is_found)
        print_found(a, result);
    else
        print_same(result);
    json_decref(result);
    return is_found ? code : CMD_FAILED;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct arguments a = {.pg.only_queried = true};
    const struct pfs_option options[] = {
        CMD_VOLUME(&a.volume),
        {"since", 0, "WHEN", "a time or a point at which the result was still right",
         .text = &a.since},
        {"until", 0, "WHEN", "one at which it was wrong (default: now)", .text = &a.until},
        {"database", 'd', "NAME", "default: $PGDATABASE, or postgres", .text = &a.database},
        CMD_PGDATA(&a.pg.pgdata),
        CMD_PG_BINDIR(&a.pg.bindir),
        CMD_PG_SET(&a.pg.settings),
        CMD_JSON(&a.json),
        {0},
    };
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 2,
                                        "QUERY is missing: 'select count(*) > 50000 from orders', "
                                        "for example");
    char *volume;
    int err;

    if (code < 0 && !a.since)
        code = cmd_usage_error(cmd, argv,
                               "--since is missing: a time at which the data was still correct");
    err = code < 0 ? pfs_find_volume(a.volume, &volume) : 0;
    if (err) {
        code = cmd_no_volume(cmd, argv, err);
    } else if (code < 0) {
        a.branch = argc - optind == 2 ? argv[optind] : NULL;
        a.sql = argv[argc - 1];
        code = find_target(&a, volume) ? cmd_fail(argv, CMD_FAILED) : bisect(argv, &a, volume);
        free(volume);
    }
    pfs_pg_settings_release(&a.pg.settings);
    return code;
}

const struct cmd cmd_bisect = {
    .name = "bisect",
    .summary = "find the transaction that changed a query's result",
    .usage = "[BRANCH] --since WHEN [OPTION...] QUERY",
    .help = "Run QUERY at points in the history of BRANCH (default: the default branch), in\n"
            "temporary servers, and bisect until one transaction is left. The database itself\n"
            "isn't disturbed. Any result can be compared, including an error such as a\n"
            "missing table. Choose a query that ordinary work doesn't affect: if the result\n"
            "changed several times, only one change is found.\n"
            "\n"
            "  pagefs bisect --since 12:00 'select count(*) > 50000 from orders'\n",
    .exit_codes = "0 found, 1 the answer is the same at both ends, or a failure, 2 wrong usage",
    .takes_url = true,
    .run = run,
};
