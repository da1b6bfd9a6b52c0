/* pagefs pg undo: undoes committed transactions. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/server_options.h"
#include "apps/cli/target.h"
#include "apps/mistakes/commands/cmd_pg_log.h"
#include "apps/undo/commands/undo_advice.h"
#include "apps/undo/commands/undo_print.h"
#include "apps/undo/undo.h"
#include "base/array.h"
#include "base/cancel.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/api/api.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"

static int read_on_conflict(struct pfs_pg_undo *u, const char *value)
{
    struct pfs_path list = pfs_path("%s", value);
    char *rest = strcmp(value, "stop") == 0 ? NULL : list.s;

    for (const char *word; (word = strsep(&rest, ",")) != NULL;) {
        bool *way = pfs_pg_undo_conflict_flag(u, word);

        if (!way)
            return pfs_fail(
                PFS_EINVAL,
                "--on-conflict must be stop, or any of merge,overwrite,skip,keep,renumber");
        *way = true;
    }
    return 0;
}

/* --- choosing transactions -------------------------------------------------------------------- */

struct undo_choice {
    uint64_t history_begins_ns;
    struct cmd_log_filter filter;
    const char *touching[PFS_PG_UNDO_TABLES_MAX + 1];
    const char *making; /* a condition for the rows of touching[0]; or NULL */
    struct cmd_undo_line line;
    struct pfs_xid_set *xids;
    pfs_lsn first, last;          /* of their commits */
    struct pfs_path since, until; /* the points around them */
    /* The newest chosen transaction that was made by an earlier undo; zeros if there is none. */
    struct {
        uint64_t xid;
        pfs_lsn lsn;
    } last_undo;
    const char *with[PFS_PG_UNDO_TABLES_MAX + 1], *except[PFS_PG_UNDO_TABLES_MAX + 1];
    bool one_by_one;
    size_t n_turns;
    struct pfs_pg_undo_turn *turns;
};

static int add_xid(struct undo_choice *c, uint64_t xid, uint64_t order)
{
    const int err = pfs_array_grow(&c->turns, c->n_turns, 1, sizeof(*c->turns));

    if (err)
        return err;
    c->turns[c->n_turns++] = (struct pfs_pg_undo_turn){order, xid};
    return pfs_xid_set_add(c->xids, xid, xid);
}

static int on_list(void *ctx, json_t *answer, const char *key)
{
    struct undo_choice *c = ctx;

    (void)key;
    c->history_begins_ns = pfs_json_uint(answer, "history_begins_ns");
    return 0;
}

/* `pg log` also lists a transaction if it can't tell whether that passes the filter. */
static int on_transaction(void *ctx, json_t *t)
{
    struct undo_choice *c = ctx;
    const uint64_t xid = pfs_json_uint(t, "xid");
    pfs_lsn lsn = 0;
    int err = pfs_lsn_parse(pfs_json_string(t, "pg_lsn"), &lsn);

    if (pfs_json_bool(t, "partial") || pfs_json_bool(t, "unreadable"))
        err = pfs_fail(PFS_ENOTSUP,
                       "it isn't known what transaction %" PRIu64 " did; begin after it, "
                       "with --since xid:%" PRIu64,
                       xid, xid);
    if (!c->first || lsn < c->first) {
        c->first = lsn;
        c->since = pfs_path("%s", pfs_json_string(t, "before"));
    }
    if (lsn > c->last) {
        c->last = lsn;
        c->until = pfs_path("%s", pfs_json_string(t, "after"));
    }
    if (pfs_json_uint(t, "undoes") && lsn > c->last_undo.lsn) {
        c->last_undo.xid = xid;
        c->last_undo.lsn = lsn;
    }
    json_decref(t);
    return err ? err : add_xid(c, xid, lsn);
}

static int choose(const struct pfs_pg_undo *u, struct undo_choice *c)
{
    const struct pfs_api_list list = {on_list, on_transaction, c};
    const char *const *tables = c->touching[0] ? c->touching : u->tables;
    struct pfs_client *client = NULL;
    json_t *request;
    int err;

    c->filter.branch = u->branch;
    c->filter.pgdata = u->pg.pgdata;
    if (!(err = cmd_pg_log_request(u->volume, &c->filter, &request)))
        err = pfs_client_open(u->volume, &client);
    for (unsigned i = 0; !err && (i == 0 || tables[i]); i++) {
        json_t *reply = NULL;

        if (tables[i])
            pfs_json_set_text(request, "table", tables[i]);
        err = pfs_client_stream(client, request, &list, &reply);
        if (!err && *pfs_json_string(reply, "missed"))
            err = pfs_fail(PFS_ERANGE, "it isn't known what was committed then: %s",
                           pfs_json_string(reply, "missed"));
        json_decref(reply);
    }
    if (!err && json_object_get(request, "since_ns") &&
        pfs_json_uint(request, "since_ns") < c->history_begins_ns)
        fprintf(stderr, "The cluster's history begins at %s; nothing earlier is taken back.\n",
                pfs_time(c->history_begins_ns).s);
    pfs_client_close(client);
    json_decref(request);
    return err || c->xids->n
               ? err
               : pfs_fail(
                     PFS_ENOENT,
                     "no such transaction was committed then; see `pagefs pg log %s%s--summary`",
                     u->branch ? pfs_shell_word(u->branch).s : "", u->branch ? " " : "");
}

/* Keep only the transactions that have made the condition true. */
static int narrow(struct pfs_pg_undo *u, struct undo_choice *c)
{
    struct pfs_xid_set chosen = {0};
    struct pfs_progress progress;
    size_t n_turns = 0;
    int err;

    pfs_xid_set_sort(&u->xids);
    pfs_cancel_on_signals();
    pfs_progress_start(u->progress = &progress, true);
    err = pfs_pg_undo_choose(u, c->touching[0], c->making, &chosen);
    u->progress = NULL;
    if (!err && chosen.n == 0)
        err = pfs_fail(PFS_ENOENT, "none of %" PRIu64 " transactions has made that true for a row",
                       pfs_xid_set_count(&u->xids));
    pfs_xid_set_release(&u->xids);
    u->xids = chosen;
    for (size_t i = 0; i < c->n_turns; i++)
        if (pfs_xid_set_has(&chosen, (uint32_t)c->turns[i].xid))
            c->turns[n_turns++] = c->turns[i];
    c->n_turns = n_turns;
    return err && err != PFS_ECANCELED ? pfs_context(err, "--making") : err;
}

static int read_operands(char **words, struct undo_choice *c)
{
    const struct cmd_log_filter *f = &c->filter;
    uint64_t xid = 0;
    const struct pfs_option option = {"XID", .number = &xid, .min = 3, .max = INT64_MAX};
    int err = 0;

    if (!*words && !f->since)
        return pfs_fail(PFS_EINVAL,
                        "XID is missing, or --since; `pagefs pg log` lists transactions");
    if (*words &&
        (f->since || f->until || f->database || f->kinds || f->min_rows || c->touching[0]))
        return pfs_fail(PFS_EINVAL,
                        "choose transactions by XID or by --since and filters, not both");
    if (c->making && (!c->touching[0] || c->touching[1]))
        return pfs_fail(PFS_EINVAL, "--making needs --since, and its table as the only --touching");
    for (; *words && !err; words++)
        err = pfs_option_set(&option, *words)
                  ? pfs_fail(PFS_EINVAL, "XID is the number that `pagefs pg log` shows")
                  : add_xid(c, xid, xid);
    return err;
}

static int newest_first(const void *a, const void *b)
{
    const struct pfs_pg_undo_turn *x = a, *y = b;

    return (x->order < y->order) - (x->order > y->order);
}

/* A transaction is listed once for each --touching that it matches. */
static void order_turns(struct undo_choice *c)
{
    size_t n = 0;

    if (c->turns)
        qsort(c->turns, c->n_turns, sizeof(*c->turns), newest_first);
    for (size_t i = 0; c->turns && i < c->n_turns; i++)
        if (n == 0 || c->turns[i].xid != c->turns[n - 1].xid)
            c->turns[n++] = c->turns[i];
    c->n_turns = n;
}

/* Apply --with and --except to the chosen transactions. */
static int adjust(struct pfs_pg_undo *u, struct undo_choice *c)
{
    int err = 0;

    order_turns(c);
    u->turns = c->turns;
    u->n_turns = c->one_by_one || c->with[0] || c->except[0] ? 0 : c->n_turns;
    for (const char *const *list = c->with; *list && !err; list++)
        err = pfs_xid_set_parse(&u->xids, *list);
    for (const char *const *list = c->except; *list && !err; list++)
        err = pfs_xid_set_parse(&u->excepted, *list);
    pfs_xid_set_sort(&u->xids);
    const uint64_t chosen = pfs_xid_set_count(&u->xids);

    if (err || (err = pfs_xid_set_remove(&u->xids, &u->excepted)))
        return err;
    if (pfs_xid_set_count(&u->xids) + pfs_xid_set_count(&u->excepted) != chosen)
        return pfs_fail(PFS_EINVAL,
                        "--except names a transaction that isn't among the chosen ones");
    return u->xids.n ? 0 : pfs_fail(PFS_EINVAL, "--except leaves no transaction to take back");
}

/* --- the command ------------------------------------------------------------------------------ */

static bool has_begun(const json_t *result)
{
    return pfs_json_uint(result, "batches") || json_is_null(json_object_get(result, "applied"));
}

static void print_earlier_undo(FILE *to, const json_t *result, const struct undo_choice *c)
{
    const uint64_t xid = c->last_undo.xid;

    if (xid && c->last_undo.lsn < c->last && !has_begun(result))
        fprintf(to,
                "Transaction %" PRIu64
                " is an earlier undo. To choose only later ones, use --since xid:%" PRIu64 "\n",
                xid, xid);
}

/* Times may mean other transactions when the command is repeated, such as the undo's own. */
static void print_way_out(FILE *to, const json_t *result, const struct undo_choice *c)
{
    if (has_begun(result) && c->first)
        fprintf(to, "To continue, repeat the command with --since %s --until %s\n",
                pfs_shell_word(c->since.s).s, pfs_shell_word(c->until.s).s);
    else if (has_begun(result))
        fputs("To continue, repeat the command.\n", to);
}

/* The advice comes last, and the details are limited to the remaining lines of a screen. */
static int print_refusal(const struct pfs_pg_undo *u, const struct undo_choice *c,
                         const json_t *result, bool json)
{
    const unsigned error_lines =
        cmd_undo_count_lines(pfs_path("%s: %s\n", c->line.argv[0], pfs_err_message()).s);
    char *advice = NULL;
    size_t len;
    FILE *f;

    cmd_fail(c->line.argv, CMD_FAILED);
    if (!(f = open_memstream(&advice, &len)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (u->where && c->touching[0] && !c->making)
        fputs("--where chooses rows in all tables; --making chooses whole transactions.\n", f);
    if (c->one_by_one)
        fprintf(f, "Stopped at transaction %" PRIu64 "; older ones weren't tried.\n",
                c->line.last_xid);
    print_earlier_undo(f, result, c);
    print_way_out(f, result, c);
    cmd_undo_advise(f, &c->line, u, result);
    const int err = fclose(f) ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;

    if (!err) {
        cmd_undo_print_refusal(result, error_lines + cmd_undo_count_lines(advice), json);
        fputs(advice, stderr);
    }
    free(advice);
    return err;
}

/* With --json and without --apply, the script is only made for its numbers. */
static int undo(char **argv, struct pfs_pg_undo *u, const struct undo_choice *c, bool apply,
                bool json)
{
    struct pfs_progress progress;
    json_t *result;
    int code;

    pfs_xid_set_sort(&u->xids);
    if (!apply && !u->dry_run && !(u->script = json ? fopen("/dev/null", "we") : stdout)) {
        pfs_fail_errno(errno, "/dev/null");
        return cmd_fail(argv, CMD_FAILED);
    }
    result = json_object();
    pfs_cancel_on_signals();
    signal(SIGPIPE, SIG_IGN); /* psql may end first, and we have to clean up */
    pfs_progress_start(u->progress = &progress, true);
    code = pfs_pg_undo(u, result) ? CMD_FAILED : CMD_OK;
    u->progress = NULL;
    if (code && print_refusal(u, c, result, json))
        cmd_fail(argv, code);
    if (!code && !json && u->only_model)
        cmd_undo_print_model(result);
    else if (!code && !json)
        cmd_undo_print_result(u, &c->line, result);
    if (json && u->script)
        fclose(u->script);
    if (json)
        return cmd_print_json(argv, result, false) ? CMD_FAILED : code;
    json_decref(result);
    return code;
}

/* The choice shrinks with each turn, so that a refusal's advice covers just what is left. */
static int undo_one_by_one(char **argv, struct pfs_pg_undo *u, struct undo_choice *c, bool json)
{
    const char *number = strrchr(c->until.s, ':'); /* in BRANCH@xid:N */
    const struct pfs_path prefix =
        pfs_path("%.*s", number ? (int)(number - c->until.s) : 0, c->until.s);
    int code = CMD_OK;

    for (size_t i = 0; i < c->n_turns && code == CMD_OK; i++) {
        const uint64_t xid = c->turns[i].xid;

        c->line.last_xid = xid;
        c->until = pfs_path("%s:%" PRIu64, prefix.s, xid);
        pfs_xid_set_release(&u->xids);
        if (pfs_xid_set_add(&u->xids, xid, xid))
            return cmd_fail(argv, CMD_FAILED);
        code = undo(argv, u, c, true, json);
    }
    return code;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct pfs_pg_undo u = {0};
    struct undo_choice c = {.xids = &u.xids};
    bool apply = false, json = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&c.line.volume),
        {"branch", 'b', "BRANCH", "where the transaction ran (default: the default branch)",
         .text = &u.branch},
        {"table", 't', "TABLE", "only the changes to this table; repeatable", .texts = u.tables,
         .max = PFS_PG_UNDO_TABLES_MAX},
        {"on-conflict", 0, "HOW",
         "stop: list them, and change nothing (default)\n"
         "keep: later writes keep their columns; restore the rest\n"
         "renumber: give newer rows that took old keys new ones\n"
         "merge: go by a row's values, not by its history\n"
         "skip: leave these rows as they are\n"
         "overwrite: discard later changes of the same rows\n"
         "keep,skip and so on: skip what the others can't settle",
         .text = &c.line.on_conflict},
        {"with", 0, "XID,...", "take these transactions back, too; repeatable", .texts = c.with,
         .max = PFS_PG_UNDO_TABLES_MAX},
        {"except", 0, "XID,...", "leave these of the chosen ones in place; repeatable",
         .texts = c.except, .max = PFS_PG_UNDO_TABLES_MAX},
        {"ignore", 0, "NAME", "overrule the doubt that has this name; repeatable",
         .texts = u.ignored, .max = PFS_PG_UNDO_TABLES_MAX},
        {"check", 0, "SQL", "a query that must be true after the undo; repeatable",
         .texts = u.checks, .max = PFS_PG_UNDO_TABLES_MAX},
        {"check-command", 0, "PROGRAM", "a program that must succeed on the rehearsal",
         .text = &u.check_command},
        {"counter", 0, "COLUMN", "later work adds to this TABLE.COLUMN; repeatable",
         .texts = u.counters, .max = PFS_PG_UNDO_TABLES_MAX},
        {"absolute", 0, "COLUMN", "later work sets this number, so keep it; repeatable",
         .texts = u.absolute, .max = PFS_PG_UNDO_TABLES_MAX},
        {"unrelated", 0, "COLUMN", "TABLE.COLUMN or TABLE.* is no reference; repeatable",
         .texts = u.unrelated, .max = PFS_PG_UNDO_TABLES_MAX},
        {"reference", 0, "COLUMN=TABLE", "this TABLE.COLUMN has that table's keys; repeatable",
         .texts = u.references, .max = PFS_PG_UNDO_TABLES_MAX},
        {"unique", 0, "COLUMNS", "TABLE.COLUMN[,COLUMN...] identifies a row; repeatable",
         .texts = u.unique, .max = PFS_PG_UNDO_TABLES_MAX},
        {"model", 0, NULL, "only print what the rows show beyond the schema",
         .flag = &u.only_model},
        {"fill", 0, "COLUMN=VALUE", "for a restored TABLE.COLUMN in newer rows; repeatable",
         .texts = u.fills, .max = PFS_PG_UNDO_TABLES_MAX},
        {"side-table", 0, "NAME", "a table that keeps the values which would be lost",
         .text = &u.side_table},
        {"apply", 0, NULL, "rehearse, take a snapshot, and run it on the branch's server",
         .flag = &apply},
        {"on", 0, "URL", "a server elsewhere, or a follower's source; as the tables' owner",
         .text = &c.line.on},
        {"dry-run", 'n', NULL, "rehearse it on a temporary branch, and list the conflicts",
         .flag = &u.dry_run},
        {"batch", 0, "ROWS", "commit after so many rows; a repeated command continues",
         .number = &u.batch_rows, .min = 1, .max = INT32_MAX},
        {"one-by-one", 0, NULL, "commit each transaction's undo by itself, newest first",
         .flag = &c.one_by_one},
        {"where", 0, "SQL", "only rows that matched this, before or after the change",
         .text = &u.where},
        {"since", 's', "WHEN", "choose the transactions since then, as `pg log` does",
         .text = &c.filter.since},
        {"until", 'u', "WHEN", "with --since: up to then; default: now", .text = &c.filter.until},
        {"touching", 0, "TABLE", "only transactions that changed it; repeatable",
         .texts = c.touching, .max = PFS_PG_UNDO_TABLES_MAX},
        {"making", 0, "SQL", "only transactions that made this true for a row of --touching",
         .text = &c.making},
        {"database", 'd', "NAME", "only those in this database", .text = &c.filter.database},
        {"kind", 'k', "KIND,...", "insert, update, delete, truncate, drop, alter and so on",
         .text = &c.filter.kinds},
        {"min-rows", 'm', "N", "only those that changed at least so many rows",
         .number = &c.filter.min_rows, .max = INT64_MAX},
        CMD_JSON(&json),
        CMD_PGDATA(&u.pg.pgdata),
        CMD_PG_BINDIR(&u.pg.bindir),
        {0},
    };
    int code = cmd_options_and_operands(cmd, argc, argv, options, 0, argc, NULL);
    struct pfs_path url;
    char *volume;
    int err;

    if (code >= 0)
        return code;
    u.dry_run |= u.only_model;
    if ((u.on = cmd_hide_argument(c.line.on, &url)) && !apply && !u.dry_run)
        return cmd_usage_error(cmd, argv, "--on needs --apply");
    if (c.one_by_one && (!apply || u.dry_run))
        return cmd_usage_error(
            cmd, argv, "--one-by-one needs --apply, since each undo builds on the previous one");
    if (c.one_by_one && (c.with[0] || c.except[0]))
        return cmd_usage_error(cmd, argv, "--one-by-one can't be used with --with or --except");
    u.is_one_turn = c.one_by_one;
    c.line.argv = argv;
    c.line.first_operand = optind;
    c.line.since = c.filter.since;
    c.line.until = c.filter.until;
    c.line.first_point = c.since.s;
    c.line.last_point = c.until.s;
    if ((c.line.on_conflict && read_on_conflict(&u, c.line.on_conflict)) ||
        read_operands(argv + optind, &c)) {
        code = cmd_usage_error(cmd, argv, "%s", pfs_err_message());
    } else if ((err = pfs_find_volume(c.line.volume, &volume))) {
        code = cmd_no_volume(cmd, argv, err);
    } else {
        const struct cmd_target target = {&u.branch, .bindir = &u.pg.bindir, .needs_server = true};

        u.volume = volume;
        if (cmd_target_complete(volume, target) || (c.filter.since && choose(&u, &c)) ||
            (c.making && narrow(&u, &c)) || adjust(&u, &c))
            code = cmd_fail(argv, CMD_FAILED);
        else
            code = c.one_by_one ? undo_one_by_one(argv, &u, &c, json)
                                : undo(argv, &u, &c, apply, json);
        free(volume);
    }
    pfs_xid_set_release(&u.xids);
    pfs_xid_set_release(&u.excepted);
    free(c.turns);
    return code;
}

static const char help[] =
    "Undo puts back exactly the values that these transactions changed. It refuses if\n"
    "those rows were written since, or if a constraint would break. It doesn't repair\n"
    "what the application derived from them. The exception is --on-conflict keep,\n"
    "which recomputes the counts, sums and maxima that it recognizes.\n"
    "\n"
    "It prints the SQL, unless you give --dry-run or --apply. It also lists the other\n"
    "transactions that wrote rows with the same keys, and leaves them alone.\n"
    "\n"
    "  pagefs undo --since 12:03 --until 12:20 --touching orders --kind delete\n"
    "  pagefs undo --since 12:03 --touching issues --making \"status = 'closed'\"\n";

#define UNDO_COMMAND                                                                               \
    .summary = "take transactions back, and keep all other work",                                  \
    .usage = "[OPTION...] XID... | --since WHEN", .help = help,                                    \
    .exit_codes = "0 done, 1 conflicts, refused or failed, 2 wrong usage", .takes_url = true,      \
    .run = run

const struct cmd cmd_undo = {.name = "undo", UNDO_COMMAND};
const struct cmd cmd_pg_undo = {.name = "pg undo", .same_as = "undo", UNDO_COMMAND};
