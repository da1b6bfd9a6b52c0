/* Prints a rehearsal's report as text or Markdown; both formats are the same nested list. Names,
 * statements and errors come from the migration, so all text goes through put(), which neutralizes
 * control characters and markup. */
#include "apps/rehearse/commands/rehearsal_print.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/project_conf.h"
#include "base/clock.h"
#include "base/path.h"
#include "base/quote.h"

#define FINDINGS_MAX   30
#define MEMBERS_MAX    12 /* of a group, after its first finding */
#define STATEMENTS_MAX 200
#define SQL_MAX        160                 /* bytes */
#define SLOW_NS        (PFS_NS_PER_S / 10) /* such a statement is shown, whatever it did */

struct page {
    const struct pfs_rehearsal_report *report;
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

static struct pfs_path costs_of(const struct pfs_costs *c)
{
    const int64_t growth = c->growth_bytes;
    struct pfs_path costs = pfs_path("%s", pfs_rehearsal_span(c->time_ns).s);

    if (c->wal_bytes)
        join(&costs, pfs_path("%s of WAL", pfs_bytes(c->wal_bytes).s).s);
    if (growth)
        join(&costs, pfs_path("%s %s", pfs_bytes((uint64_t)(growth < 0 ? -growth : growth)).s,
                              growth < 0 ? "smaller" : "larger")
                         .s);
    return costs;
}

/* --- findings --------------------------------------------------------------------------------- */

/* The finding after `f` in its group; or NULL. */
static const struct pfs_finding *next_member(const struct page *p, const struct pfs_finding *f)
{
    const struct pfs_finding *end = p->report->findings + p->report->n_findings;

    for (const struct pfs_finding *next = f + 1; next < end; next++)
        if (next->group == f->group)
            return next;
    return NULL;
}

static bool repeats_object(const struct page *p, const struct pfs_finding *first,
                           const struct pfs_finding *f)
{
    while (first != f && strcmp(first->object, f->object) != 0)
        first = next_member(p, first);
    return first != f;
}

/* Print the statement that acknowledges a group. It names each object, so that it covers nothing
 * that the author hasn't seen. */
static void print_acknowledgement(const struct page *p, const struct pfs_finding *first)
{
    const char *quote = "'";
    char *text = NULL;
    size_t len;
    FILE *out = open_memstream(&text, &len);

    if (!out)
        return;
    for (const struct pfs_finding *f = first; f; f = next_member(p, f))
        if (strpbrk(f->object, "'\\"))
            quote = "$allow$";
    fprintf(out, "SET pagefs.allow = %s%s", quote, pfs_hazard_rule_name(first->rule));
    for (const struct pfs_finding *f = first; f; f = next_member(p, f))
        if (!repeats_object(p, first, f))
            fprintf(out, "%s %s", f == first ? "" : ",", f->object);
    fprintf(out, ": REASON%s;", quote);
    if (fclose(out) == 0)
        item(p, 1, "If it is meant:", text, SIZE_MAX);
    free(text);
}

/* Where the sentences of a group differ in little but their objects, those are enough. */
static void print_members(const struct page *p, const struct pfs_finding *first)
{
    const bool shows_texts = first->kind <= PFS_FINDING_APPLICATION;
    struct pfs_path objects = {""};
    uint64_t left_out = first->repeats;
    unsigned shown = 0;

    for (const struct pfs_finding *f = first; (f = next_member(p, f)); left_out += f->repeats) {
        if (shown == MEMBERS_MAX || (!shows_texts && repeats_object(p, first, f))) {
            left_out++;
            continue;
        }
        shown++;
        if (shows_texts)
            item(p, 1, "Also:", f->text, SIZE_MAX);
        else
            join(&objects, f->object);
    }
    if (*objects.s)
        item(p, 1, "Likewise:", objects.s, SIZE_MAX);
    if (left_out)
        item(p, 1, "", pfs_path("And %" PRIu64 " more like it.", left_out).s, SIZE_MAX);
}

static void print_group(const struct page *p, const struct pfs_finding *f)
{
    const struct pfs_statement_facts *s = f->statement;

    item(p, 0, pfs_path("%s:", pfs_finding_severity_name(f->severity)).s, f->text, SIZE_MAX);
    if (s)
        item(p, 1, pfs_path("Statement %" PRIu64 ":", s->number).s, s->shown_sql, SQL_MAX);
    print_members(p, f);
    if (f->advice)
        item(p, 1, f->kind == PFS_FINDING_BLOCKED ? "To do:" : "Safer:", f->advice, SIZE_MAX);
    if (f->policy)
        item(p, 1, "Policy:", f->policy, SIZE_MAX);
    if (f->acknowledged)
        item(p, 1, "Acknowledged:",
             *f->acknowledged->reason ? f->acknowledged->reason : "no reason is given", SQL_MAX);
    else if (f->rule != PFS_RULE_NONE && f->severity == PFS_SEVERITY_ERROR &&
             (p->report->is_strict || !f->is_above_limit))
        print_acknowledgement(p, f);
}

static void print_findings(const struct page *p)
{
    size_t n = 0; /* groups */

    if (p->report->n_findings > 0)
        heading(p, "Findings");
    for (size_t i = 0; i < p->report->n_findings; i++)
        if (p->report->findings[i].group == i && n++ < FINDINGS_MAX)
            print_group(p, &p->report->findings[i]);
    if (n > FINDINGS_MAX)
        item(p, 0, "", pfs_path("and %zu more, which --json lists", n - FINDINGS_MAX).s, SIZE_MAX);
}

/* In Markdown, the indentation makes the lines a block of code, which needs no escapes. */
static void print_proposals(const struct page *p)
{
    const struct page plain = {.f = p->f};

    if (p->report->n_proposals == 0)
        return;
    heading(p, "Policy");
    fprintf(p->f,
            "%sTo state what holds for all migrations, commit the lines that are true in "
            "pagefs.conf:\n%s",
            p->markdown ? "" : "  ", p->markdown ? "\n" : "");
    item(&plain, 1, "", "[" PFS_CONF_REHEARSE_SECTION "]", SIZE_MAX);
    for (size_t i = 0; i < p->report->n_proposals; i++)
        item(&plain, 1, "", p->report->proposals[i], SIZE_MAX);
}

/* --- transactions ----------------------------------------------------------------------------- */

static void print_effect(const struct page *p, const struct pfs_effect *e)
{
    const enum pfs_storage_change storage = pfs_losses_storage_change(&p->report->losses, e);
    const char *table = e->table ? e->table->name : "new or ignored tables";
    struct pfs_path did = {""};

    if (e->lock != PFS_LEVEL_NONE)
        join(&did, pfs_lock_level_name(e->lock));
    if (storage != PFS_STORAGE_KEPT)
        join(&did, pfs_storage_change_name(storage));
    else if (e->counts[PFS_EFFECT_ROWS_SCANNED])
        join(&did, "scanned");
    for (const struct pfs_dropped_column *c = e->dropped_columns; c; c = c->next)
        join(&did, pfs_path("column %s dropped", c->column->name).s);
    for (enum pfs_effect_part i = PFS_EFFECT_INSERTED; i <= PFS_EFFECT_DELETED; i++)
        if (e->counts[i])
            join(&did, pfs_path("%" PRIu64 " %s", e->counts[i], pfs_effect_counter_name(i)).s);
    if (*did.s)
        item(p, 2, "", pfs_path("%s: %s", table, did.s).s, SIZE_MAX);
}

/* Tools send many statements that only read. */
static bool is_notable(const struct pfs_statement_facts *s)
{
    for (const struct pfs_effect *e = s->effects; e; e = e->next)
        if (e->lock != PFS_LEVEL_ACCESS_SHARE)
            return true;
    return s->sqlstate || s->is_sampled || s->costs.growth_bytes > 0 || s->costs.time_ns >= SLOW_NS;
}

static void print_statement(struct page *p, const struct pfs_statement_facts *s)
{
    struct pfs_path costs = costs_of(&s->costs);

    if (s->is_sampled)
        join(&costs, "sampled");
    if (s->sqlstate)
        join(&costs, pfs_path("failed with SQLSTATE %s", s->sqlstate).s);
    item(p, 1, pfs_path("%" PRIu64 ":", s->number).s, s->shown_sql, SQL_MAX);
    item(p, 2, "", pfs_path("took %s", costs.s).s, SIZE_MAX);
    for (const struct pfs_effect *e = s->effects; e; e = e->next)
        print_effect(p, e);
    p->shown++;
}

static void print_lock(const struct page *p, const struct pfs_lock_facts *lock)
{
    const struct pfs_path text = pfs_path(
        "%s on %s for %s, which blocks %s", pfs_lock_level_name(lock->level), lock->table->name,
        pfs_rehearsal_span(lock->held_ns).s, pfs_table_lock_blocks(lock->table, lock->level));

    item(p, 1, "Held", text.s, SIZE_MAX);
}

static void print_transaction(struct page *p, size_t number, const struct pfs_transaction_facts *t)
{
    const char *outcome = pfs_transaction_outcome_name(t->outcome);
    bool has_begun = false;

    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
        if (p->shown >= STATEMENTS_MAX || !is_notable(s))
            continue;
        if (!p->shown)
            heading(p, "Transactions");
        if (!has_begun)
            item(p, 0, pfs_path("Transaction %zu:", number).s,
                 pfs_path("%s, %s", outcome, costs_of(&t->costs).s).s, SIZE_MAX);
        has_begun = true;
        print_statement(p, s);
    }
    for (const struct pfs_lock_facts *lock = t->locks; has_begun && lock; lock = lock->next)
        print_lock(p, lock);
}

/* --- the report ------------------------------------------------------------------------------- */

static bool is_hazard_without_limit(const struct pfs_finding *f)
{
    return f->rule != PFS_RULE_NONE && !f->is_above_limit;
}

static const char *title_of(const struct pfs_rehearsal_report *report)
{
    static const char *const titles[] = {
        [PFS_REHEARSAL_PASSED] = "The migration is within its limits",
        [PFS_REHEARSAL_EXCEEDED] = "The migration exceeds a limit",
        [PFS_REHEARSAL_FAILED] = "The migration failed",
        [PFS_REHEARSAL_INCOMPLETE] = "The rehearsal is incomplete"};

    if (report->is_strict && report->verdict == PFS_REHEARSAL_PASSED)
        return "The migration passes all checks";
    if (report->verdict == PFS_REHEARSAL_EXCEEDED &&
        (report->is_strict || is_hazard_without_limit(&report->findings[0])))
        return "The migration isn't safe to deploy";
    return titles[report->verdict];
}

void cmd_print_rehearsal(FILE *f, const struct pfs_rehearsal_report *report, bool markdown)
{
    const uint64_t statements = report->n_statements;
    struct page p = {.report = report, .f = f, .markdown = markdown};
    size_t number = 0;

    fprintf(f, markdown ? "### %s\n\n" : "%s.\n", title_of(report));
    fprintf(f, "%" PRIu64 " statement%s: %s.\n", statements, statements == 1 ? "" : "s",
            costs_of(&report->costs).s);
    print_findings(&p);
    print_proposals(&p);
    for (const struct pfs_transaction_facts *t = report->facts->transactions; t; t = t->next)
        print_transaction(&p, ++number, t);
    heading(&p, "Keep in mind");
    for (size_t i = 0; i < report->n_caveats; i++)
        item(&p, 0, "", report->caveats[i], SIZE_MAX);
    if (p.shown < statements)
        item(&p, 0, "",
             pfs_path("This shows %" PRIu64 " of the statements; --json has all.", p.shown).s,
             SIZE_MAX);
}
