/* pagefs pg log: list the transactions that a cluster has committed. */
#include "apps/mistakes/commands/cmd_pg_log.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/cmd.h"
#include "apps/cli/moment.h"
#include "apps/cli/target.h"
#include "apps/mistakes/commands/log_summary.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "base/progress.h"
#include "base/timetext.h"
#include "fs/api/api.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"

#define ITEMS_MAX  12 /* in a line for people */
#define FOR_PEOPLE "%-24s  %10s  %-12s  %9s  %9s  %9s  %-24s  "
#define FOR_SCRIPT "%s\t%s\t%s\t%s\t%s\t%s\t%s\t"

/* --- lines ------------------------------------------------------------------------------------ */

static void put_name(FILE *out, const json_t *j, const char *schema_key, const char *name_key)
{
    const char *schema = pfs_json_string(j, schema_key), *name = pfs_json_string(j, name_key);

    if (*name)
        fprintf(out, "%s%s%s", pfs_shown(schema), *schema ? "." : "", pfs_shown(name));
    else if (json_object_get(j, "file"))
        fprintf(out, "(file %" PRIu64 ")", pfs_json_uint(j, "file"));
    else
        fputs("(unknown)", out);
}

static void put_keyword(FILE *out, const char *word)
{
    for (; *word; word++)
        fputc(toupper((unsigned char)*word), out);
    fputc(' ', out);
}

static void put_ddl(FILE *out, const json_t *ddl)
{
    put_keyword(out, pfs_json_string(ddl, "kind"));
    put_keyword(out, pfs_json_string(ddl, "object"));
    put_name(out, ddl, "schema", "name");
    if (!*pfs_json_string(ddl, "old_name"))
        return;
    fputs(" (was ", out);
    put_name(out, ddl, "old_schema", "old_name");
    fputc(')', out);
}

static void put_table(FILE *out, const json_t *table, bool with_rows)
{
    static const char *const keys[] = {"inserted", "updated", "deleted"};

    put_name(out, table, "schema", "table");
    for (unsigned i = 0; i < 3 && with_rows; i++)
        if (pfs_json_uint(table, keys[i]))
            fprintf(out, " %c%" PRIu64, "+~-"[i], pfs_json_uint(table, keys[i]));
}

static void put_changes(FILE *out, const json_t *t, bool script)
{
    const json_t *ddl = json_object_get(t, "ddl"), *tables = json_object_get(t, "tables");
    const json_t *skipped = json_object_get(t, "skipped");
    const size_t n_ddl = json_array_size(ddl), n_tables = json_array_size(tables);
    size_t n = 0, left_out = 0;

    for (size_t i = 0; i < n_ddl + n_tables; i++) {
        if (!script && (i < n_ddl ? i : i - n_ddl) >= ITEMS_MAX) {
            left_out++;
            continue;
        }
        fputs(n++ ? ", " : "", out);
        if (i < n_ddl)
            put_ddl(out, json_array_get(ddl, i));
        else
            put_table(out, json_array_get(tables, i - n_ddl), n_tables > 1);
    }
    if (left_out)
        fprintf(out, " and %zu more", left_out);
    if (n == 0)
        fputs(pfs_json_bool(t, "catalogs") ? "(only catalogs)" : "-", out);
    if (pfs_json_uint(t, "undoes"))
        fprintf(out, " (the undo of %" PRIu64 "%s)", pfs_json_uint(t, "undoes"),
                pfs_json_bool(t, "undoes_more") ? " and others" : "");
    if (pfs_json_bool(t, "unreadable"))
        fputs(" (and DDL that isn't known: the catalogs can't be read)", out);
    if (json_array_size(skipped) && !*pfs_json_string(json_array_get(skipped, 0), "table")) {
        fputs(" (the follower has missed production's transactions here)", out);
    } else if (json_array_size(skipped)) {
        fputs(" (the follower has skipped ", out);
        put_table(out, json_array_get(skipped, 0), true);
        fputs(json_array_size(skipped) > 1 ? " and others)" : ")", out);
    }
    if (pfs_json_bool(t, "partial"))
        fputs(" (or more: it began before the kept history)", out);
}

static struct pfs_text number_of(const json_t *j, const char *key)
{
    struct pfs_text text;

    snprintf(text.s, sizeof(text.s), "%" PRIu64, pfs_json_uint(j, key));
    return text;
}

static const char *text_of(const json_t *j, const char *key)
{
    const char *text = pfs_json_string(j, key);

    return *text ? pfs_shown(text) : "-";
}

static void put_line(FILE *out, const json_t *t, bool script)
{
    const struct pfs_path stored = pfs_path("%s", text_of(t, "before"));
    const struct pfs_path before = script ? stored : cmd_spelled_on_terminal(stored.s);

    fprintf(out, script ? FOR_SCRIPT : FOR_PEOPLE, pfs_time(pfs_json_uint(t, "time_ns")).s,
            number_of(t, "xid").s, text_of(t, "database"), number_of(t, "inserted").s,
            number_of(t, "updated").s, number_of(t, "deleted").s, before.s);
    put_changes(out, t, script);
    fputc('\n', out);
}

/* An XID with an epoch may be wider than its column. */
static void put_titles(FILE *out, int xid_digits)
{
    fprintf(out, FOR_PEOPLE "%s\n", "TIME", pfs_path("%*s", xid_digits, "XID").s, "DATABASE",
            "INSERTED", "UPDATED", "DELETED", "POINT BEFORE", "TABLES");
}

void cmd_pg_log_titles(void)
{
    put_titles(stdout, 0);
}

void cmd_pg_log_print(const json_t *transaction, bool script)
{
    put_line(stdout, transaction, script);
}

/* --- the answer ------------------------------------------------------------------------------- */

/* A mount doesn't wait for a pager, and scripts get all or nothing. So the list goes to a temporary
 * file first, unless it goes to a terminal. */
struct output {
    FILE *out;
    bool json, script;
    json_t *fields;  /* of the answer, but for the list */
    json_t *summary; /* NULL: list each transaction */
    uint64_t n;
    bool is_incomplete; /* a follower has missed a part of the period */
    struct pfs_progress progress;
};

static int begin_list(void *ctx, json_t *answer, const char *key)
{
    struct output *o = ctx;

    (void)key;
    return json_object_update(o->fields, answer) ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

static int add_element(void *ctx, json_t *element)
{
    struct output *o = ctx;

    if (!json_object_get(element, "xid")) {
        pfs_progress_bytes(&o->progress, pfs_json_uint(element, "done_bytes"),
                           pfs_json_uint(element, "total_bytes"));
    } else if (o->summary) {
        o->n++;
        cmd_log_summary_add(o->summary, element);
    } else if (o->json) {
        fputs(o->n++ ? ",\n    " : "\n    ", o->out);
        (void)json_dumpf(element, o->out, 0);
    } else {
        if (o->out == stdout)
            pfs_progress_clear(&o->progress);
        if (o->n++ == 0 && !o->script)
            put_titles(o->out, (int)strlen(number_of(element, "xid").s));
        put_line(o->out, element, o->script);
    }
    json_decref(element);
    return ferror(o->out) ? pfs_fail_errno(errno, "writing the list") : 0;
}

static int print_rest(struct output *o)
{
    char bytes[16384];
    const char *key;
    json_t *value;
    size_t len;

    if (o->summary)
        cmd_log_summary_print(o->summary, o->json ? o->fields : NULL, o->script);
    if (o->summary || o->out == stdout)
        return 0;
    if (fseek(o->out, 0, SEEK_SET) != 0)
        return pfs_fail_errno(errno, "writing the list to a temporary file");
    if (o->json) {
        puts("{");
        json_object_foreach(o->fields, key, value) {
            printf("  \"%s\": ", key);
            (void)json_dumpf(value, stdout, JSON_ENCODE_ANY);
            puts(",");
        }
        fputs("  \"transactions\": [", stdout);
    }
    while ((len = fread(bytes, 1, sizeof(bytes), o->out)) > 0 && !ferror(stdout))
        fwrite(bytes, 1, len, stdout);
    if (o->json)
        puts("\n  ]\n}");
    return ferror(o->out) ? pfs_fail_errno(errno, "reading the list from a temporary file") : 0;
}

static void print_notes(const struct output *o, const json_t *request)
{
    const uint64_t begins_ns = pfs_json_uint(o->fields, "history_begins_ns");

    fflush(stdout);
    if (o->n == 0 && !o->script)
        fputs("No such transaction was committed then.\n", stderr);
    if (!json_object_get(request, "since") && pfs_json_uint(request, "since_ns") < begins_ns)
        fprintf(stderr, "The cluster's history begins at %s; nothing earlier is listed.\n",
                pfs_time(begins_ns).s);
    if (json_object_get(request, "until_ns") && pfs_json_uint(request, "until_ns") < begins_ns)
        cmd_advise(stderr,
                   "For the cluster before a major upgrade, name that time with the branch: "
                   "pagefs pg log BRANCH@TIME\n");
    if (strcmp(pfs_json_string(o->fields, "wal_level"), "minimal") == 0)
        fputs("With wal_level=minimal, rows that go into a table in the transaction that creates "
              "or truncates it aren't counted.\n",
              stderr);
    if (pfs_json_bool(o->fields, "more"))
        fputs("There are more than --limit.\n", stderr);
}

/* An empty list would wrongly say that nothing was committed. */
static int check_missed(struct output *o)
{
    const char *missed = pfs_json_string(o->fields, "missed");

    if (*missed && o->n == 0)
        return pfs_fail(PFS_ERANGE, "it isn't known what was committed then: %s", missed);
    if (*missed)
        pfs_notice("the list is incomplete: %s", missed);
    o->is_incomplete = *missed;
    return 0;
}

static int ask(const char *volume, json_t *request, struct output *o)
{
    const struct pfs_api_list list = {begin_list, add_element, o};
    struct pfs_client *client = NULL;
    json_t *reply = NULL;
    int err;

    o->out = !o->json && isatty(STDOUT_FILENO) ? stdout : tmpfile();
    if (!o->out)
        return pfs_fail_errno(errno, "a temporary file for the list");
    o->fields = json_object();
    pfs_progress_start(&o->progress, true);
    pfs_json_set_bool(request, "progress", o->progress.on);
    if (!(err = pfs_client_open(volume, &client)))
        err = pfs_client_stream(client, request, &list, &reply);
    pfs_progress_clear(&o->progress);
    pfs_client_close(client);
    if (!err)
        err = begin_list(o, reply, NULL);
    if (!err)
        err = check_missed(o);
    if (!err && !(err = print_rest(o)) && !o->json)
        print_notes(o, request);
    if (o->out != stdout)
        fclose(o->out);
    json_decref(o->fields);
    json_decref(reply);
    return err;
}

/* --- the request ------------------------------------------------------------------------------ */

static int set_text(json_t *request, const char *key, const char *text)
{
    return text && json_object_set_new(request, key, json_string(text))
               ? pfs_fail(PFS_EINVAL, "'%s' is not UTF-8", pfs_shown(text))
               : 0;
}

/* A time is sent as one and not as a point, since it may lie outside the history. */
static int set_end(json_t *request, const char *key, const char *volume, const char *branch,
                   const char *text)
{
    const struct pfs_path own = pfs_path("%.*s", (int)strcspn(branch, "@"), branch);
    const size_t len = strlen(own.s);
    const uint64_t now_ns = pfs_wall_ns();
    struct pfs_path point;
    const char *when;
    uint64_t ns;
    const int err = text ? cmd_point(volume, text, own.s, false, &point) : 0;

    if (!text || err)
        return err;
    if (*point.s == '@' || (!strchr(point.s, '@') && strchr(point.s, ':')))
        point = pfs_path("%s@%s", own.s, point.s + (*point.s == '@'));
    when = strncmp(point.s, own.s, len) == 0 && point.s[len] == '@' ? point.s + len + 1 : "";
    if (*when == '-' && pfs_duration_parse(when + 1, 0, &ns) == 0)
        ns = ns < now_ns ? now_ns - ns : 0;
    else if (pfs_time_parse(when, &ns))
        return set_text(request, key, point.s);
    pfs_json_set_uint(request, pfs_path("%s_ns", key).s, ns);
    return 0;
}

int cmd_pg_log_request(const char *volume, const struct cmd_log_filter *f, json_t **out)
{
    json_t *request = *out =
        json_pack("{s:s, s:I}", "op", "pg.log", "min_rows", (json_int_t)f->min_rows);
    struct pfs_path point = {""};
    int err = 0;

    if (f->branch && !(err = cmd_point(volume, f->branch, "", false, &point)))
        err = set_text(request, "until", point.s);
    if (err || (err = set_end(request, "since", volume, point.s, f->since)) ||
        (err = set_end(request, "until", volume, point.s, f->until)) ||
        (err = set_text(request, "table", f->table)) ||
        (err = set_text(request, "database", f->database)) ||
        (err = set_text(request, "kinds", f->kinds)))
        return err;
    return set_text(request, "cluster", f->pgdata);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_log_filter f = {0};
    const char *path = NULL;
    uint64_t limit = 0;
    bool summary = false;
    struct output o = {0};
    const struct pfs_option options[] = {
        {"since", 's', "WHEN", "a time (12:00, -2h) or a point; default: all that is kept",
         .text = &f.since},
        {"until", 'u', "WHEN", "likewise; default: now", .text = &f.until},
        {"table", 't', "NAME", "only those that change TABLE or SCHEMA.TABLE", .text = &f.table},
        {"database", 'd', "NAME", "only those of this database", .text = &f.database},
        {"kind", 'k', "KIND,...",
         "insert, update, delete, truncate, drop, alter, create, rewrite or other",
         .text = &f.kinds},
        {"min-rows", 'm', "N", "only those that change N such rows, or drop, truncate or alter",
         .number = &f.min_rows, .max = INT64_MAX},
        {"limit", 'l', "N", "only the first N", .number = &limit, .min = 1, .max = INT64_MAX},
        {"summary", 0, NULL, "add up their rows by minute and table", .flag = &summary},
        CMD_PGDATA(&f.pgdata),
        CMD_VOLUME(&path),
        CMD_JSON(&o.json),
        CMD_SCRIPT(&o.script),
        {0}};
    const int code = cmd_options_and_operands(cmd, argc, argv, options, 0, 1, NULL);
    json_t *request = NULL;
    char *volume;
    int err;

    if (code >= 0)
        return code;
    if ((err = pfs_find_volume(path, &volume)))
        return cmd_no_volume(cmd, argv, err);
    f.branch = optind < argc ? argv[optind] : NULL;
    o.summary = summary ? json_object() : NULL;
    err = cmd_target_complete(volume, (struct cmd_target){.point = &f.branch});
    if (!err)
        err = cmd_pg_log_request(volume, &f, &request);
    if (!err && limit)
        pfs_json_set_uint(request, "limit", limit);
    if (!err)
        err = ask(volume, request, &o);
    json_decref(o.summary);
    json_decref(request);
    free(volume);
    if (err)
        return cmd_fail(argv, CMD_FAILED);
    return o.is_incomplete ? CMD_INCOMPLETE : CMD_OK;
}

const struct cmd cmd_pg_log = {
    .name = "pg log",
    .summary = "list committed transactions, with their tables, rows and DDL",
    .usage = "[BRANCH] [--since WHEN] [--until WHEN] [--table NAME] [--min-rows N]",
    .help = "List the transactions that Postgres has committed on a branch, oldest first:\n"
            "when, which tables, how many rows, what was dropped, truncated, altered or\n"
            "created, and the point just before each. This reads the WAL in history, and\n"
            "needs no server.\n",
    .exit_codes = "0 listed, 1 it failed, 2 wrong usage, 4 listed, but a follower has missed a "
                  "part of the period",
    .takes_url = true,
    .asks_store = true,
    .run = run,
};
