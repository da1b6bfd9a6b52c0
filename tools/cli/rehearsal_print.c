/* Both formats are the same nested list. Names, statements and errors come from the migration, so
 * all text goes through put(), which leaves it no control character and no markup. */
#include "tools/cli/rehearsal_print.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/path.h"
#include "base/quote.h"
#include "pg/rehearse/verdict.h"

#define FINDINGS_MAX   30
#define STATEMENTS_MAX 200
#define SQL_MAX        160                 /* bytes */
#define SLOW_NS        (PFS_NS_PER_S / 10) /* such a statement is shown, whatever it did */

struct page {
    FILE *f;
    bool markdown;
    uint64_t shown; /* statements */
};

/* --- lines ------------------------------------------------------------------------------------ */

/* In Markdown, any punctuation may have a backslash. Only that which never means anything has none;
 * a colon and a dot can be part of a link, but not at the end of a word. */
static void put(const struct page *p, const char *text, size_t max)
{
    for (const char *at = text; *at;) {
        const unsigned len = pfs_utf8_len(at) ? pfs_utf8_len(at) : 1;
        const bool is_link = strncmp(at, "://", 3) == 0 ||
                             (*at == '.' && at - text >= 3 && strncasecmp(at - 3, "www", 3) == 0);

        if ((size_t)(at - text) >= max) {
            fputs("...", p->f);
            return;
        }
        if (p->markdown && ispunct((unsigned char)*at) && (is_link || !strchr(",.:;'\"?()/", *at)))
            fputc('\\', p->f);
        fprintf(p->f, "%.*s", (int)len, pfs_control_len(at) ? " " : at);
        at += len;
    }
}

static void heading(const struct page *p, const char *text)
{
    fprintf(p->f, p->markdown ? "\n#### %s\n\n" : "\n%s\n", text);
}

/* label: is emphasized; may be "". */
static void item(const struct page *p, int depth, const char *label, const char *text, size_t max)
{
    fprintf(p->f, "%*s%s", 2 * depth + (p->markdown ? 0 : 2), "", p->markdown ? "- " : "");
    if (*label)
        fprintf(p->f, p->markdown ? "**%s** " : "%s ", label);
    put(p, text, max);
    fputc('\n', p->f);
}

static void join(struct pfs_path *list, const char *part)
{
    *list = pfs_path("%s%s%s", list->s, *list->s ? ", " : "", part);
}

static struct pfs_path costs_of(const json_t *j)
{
    const json_int_t growth = json_integer_value(json_object_get(j, "growth_bytes"));
    struct pfs_path costs = pfs_path("%s", pfs_rehearsal_span(pfs_json_uint(j, "time_ns")).s);

    if (pfs_json_uint(j, "wal_bytes"))
        join(&costs, pfs_path("%s of WAL", pfs_bytes(pfs_json_uint(j, "wal_bytes")).s).s);
    if (growth)
        join(&costs, pfs_path("%s %s", pfs_bytes((uint64_t)(growth < 0 ? -growth : growth)).s,
                              growth < 0 ? "smaller" : "larger")
                         .s);
    return costs;
}

/* --- findings --------------------------------------------------------------------------------- */

static void print_finding(const struct page *p, const json_t *finding)
{
    item(p, 0, pfs_path("%s:", pfs_json_string(finding, "severity")).s,
         pfs_json_string(finding, "text"), SIZE_MAX);
    if (pfs_json_uint(finding, "statement"))
        item(p, 1, pfs_path("Statement %" PRIu64 ":", pfs_json_uint(finding, "statement")).s,
             pfs_json_string(finding, "sql"), SQL_MAX);
    if (*pfs_json_string(finding, "advice"))
        item(p, 1, "Safer:", pfs_json_string(finding, "advice"), SIZE_MAX);
}

static void print_findings(const struct page *p, const json_t *findings)
{
    const size_t n = json_array_size(findings);

    if (n > 0)
        heading(p, "Findings");
    for (size_t i = 0; i < n && i < FINDINGS_MAX; i++)
        print_finding(p, json_array_get(findings, i));
    if (n > FINDINGS_MAX)
        item(p, 0, "", pfs_path("and %zu more, which --json lists", n - FINDINGS_MAX).s, SIZE_MAX);
}

/* --- transactions ----------------------------------------------------------------------------- */

static void print_effect(const struct page *p, const json_t *effect)
{
    static const char *const counts[] = {"inserted", "updated", "deleted", NULL};
    const char *table = pfs_json_string(effect, "table");
    const json_t *columns = json_object_get(effect, "dropped_columns");
    struct pfs_path did = pfs_path("%s", pfs_json_string(effect, "lock"));

    if (pfs_json_bool(effect, "dropped"))
        join(&did, "dropped");
    else if (pfs_json_bool(effect, "truncated"))
        join(&did, "truncated");
    else if (pfs_json_bool(effect, "rewritten"))
        join(&did, "rewritten");
    else if (pfs_json_uint(effect, "rows_scanned"))
        join(&did, "scanned");
    for (size_t i = 0; i < json_array_size(columns); i++)
        join(&did, pfs_path("column %s dropped", json_string_value(json_array_get(columns, i))).s);
    for (const char *const *count = counts; *count; count++)
        if (pfs_json_uint(effect, *count))
            join(&did, pfs_path("%" PRIu64 " %s", pfs_json_uint(effect, *count), *count).s);
    if (*did.s)
        item(p, 2, "", pfs_path("%s: %s", *table ? table : "new or ignored tables", did.s).s,
             SIZE_MAX);
}

/* Tools send many statements that only read. */
static bool is_notable(const json_t *statement)
{
    const json_t *effects = json_object_get(statement, "tables");

    for (size_t i = 0; i < json_array_size(effects); i++)
        if (strcmp(pfs_json_string(json_array_get(effects, i), "lock"), "ACCESS SHARE") != 0)
            return true;
    return json_object_get(statement, "error") || !pfs_json_bool(statement, "exact") ||
           pfs_json_uint(statement, "growth_bytes") ||
           pfs_json_uint(statement, "time_ns") >= SLOW_NS;
}

static void print_statement(struct page *p, const json_t *s)
{
    const json_t *effects = json_object_get(s, "tables"), *error = json_object_get(s, "error");
    struct pfs_path costs = costs_of(s);

    if (!pfs_json_bool(s, "exact"))
        join(&costs, "sampled");
    if (error)
        join(&costs, pfs_path("failed with SQLSTATE %s", pfs_json_string(error, "sqlstate")).s);
    item(p, 1, pfs_path("%" PRIu64 ":", pfs_json_uint(s, "number")).s, pfs_json_string(s, "sql"),
         SQL_MAX);
    item(p, 2, "", pfs_path("took %s", costs.s).s, SIZE_MAX);
    for (size_t i = 0; i < json_array_size(effects); i++)
        print_effect(p, json_array_get(effects, i));
    p->shown++;
}

static void print_transaction(struct page *p, size_t number, const json_t *t)
{
    const json_t *statements = json_object_get(t, "statements"),
                 *locks = json_object_get(t, "locks");
    const json_t *one;
    bool has_begun = false;

    for (size_t i = 0; (one = json_array_get(statements, i)) && p->shown < STATEMENTS_MAX; i++) {
        if (!is_notable(one))
            continue;
        if (!p->shown)
            heading(p, "Transactions");
        if (!has_begun)
            item(p, 0, pfs_path("Transaction %zu:", number).s,
                 pfs_path("%s, %s", pfs_json_string(t, "outcome"), costs_of(t).s).s, SIZE_MAX);
        has_begun = true;
        print_statement(p, one);
    }
    for (size_t i = 0; has_begun && (one = json_array_get(locks, i)); i++)
        item(p, 1, "Held",
             pfs_path("%s on %s for %s, which blocks %s", pfs_json_string(one, "lock"),
                      pfs_json_string(one, "table"),
                      pfs_rehearsal_span(pfs_json_uint(one, "held_ns")).s,
                      pfs_json_string(one, "blocks"))
                 .s,
             SIZE_MAX);
}

/* --- the report ------------------------------------------------------------------------------- */

static const char *title_of(const char *verdict)
{
    if (strcmp(verdict, "passed") == 0)
        return "The migration is within its limits";
    if (strcmp(verdict, "exceeded") == 0)
        return "The migration exceeds a limit";
    return strcmp(verdict, "failed") == 0 ? "The migration failed" : "The rehearsal is incomplete";
}

void cmd_print_rehearsal(FILE *f, const json_t *report, bool markdown)
{
    const json_t *transactions = json_object_get(report, "transactions");
    const json_t *caveats = json_object_get(report, "caveats");
    const uint64_t statements = pfs_json_uint(report, "statements");
    struct page p = {f, markdown, 0};

    fprintf(f, markdown ? "### %s\n\n" : "%s.\n", title_of(pfs_json_string(report, "verdict")));
    fprintf(f, "%" PRIu64 " statement%s: %s.\n", statements, statements == 1 ? "" : "s",
            costs_of(report).s);
    print_findings(&p, json_object_get(report, "findings"));
    for (size_t i = 0; i < json_array_size(transactions); i++)
        print_transaction(&p, i + 1, json_array_get(transactions, i));
    heading(&p, "Keep in mind");
    for (size_t i = 0; i < json_array_size(caveats); i++)
        item(&p, 0, "", json_string_value(json_array_get(caveats, i)), SIZE_MAX);
    if (p.shown < statements)
        item(&p, 0, "",
             pfs_path("This shows %" PRIu64 " of the statements; --json has all.", p.shown).s,
             SIZE_MAX);
}
