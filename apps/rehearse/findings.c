/* Maintains a rehearsal's list of findings: assigns their severity, merges duplicates, and keeps
 * them sorted. */
#include <assert.h>

#include "apps/rehearse/verdict_impl.h"
#include "base/array.h"

const char *pfs_hazard_rule_name(enum pfs_hazard_rule rule)
{
    static const char *const names[] = {[PFS_RULE_DATA_LOSS] = "data-loss",
                                        [PFS_RULE_OVERWRITTEN] = "overwritten",
                                        [PFS_RULE_BREAKS_APPLICATION] = "breaks-application",
                                        [PFS_RULE_DISAPPEARED] = "disappeared",
                                        [PFS_RULE_MISSING_INDEX] = "missing-index",
                                        [PFS_RULE_LONG_LOCK] = "long-lock",
                                        [PFS_RULE_MANY_ROWS] = "many-rows",
                                        [PFS_RULE_LOCK_TIMEOUT] = "lock-timeout",
                                        [PFS_RULE_LOCK_ORDER] = "lock-order"};

    return names[rule];
}

struct pfs_path pfs_judge_error_text(const char *sqlstate, const char *message)
{
    assert(sqlstate);
    if (!message || !*message)
        return pfs_path("(SQLSTATE %s)", sqlstate);
    return pfs_path("%.1000s (SQLSTATE %s)", message, sqlstate);
}

const char *pfs_finding_severity_name(enum pfs_finding_severity severity)
{
    static const char *const names[] = {[PFS_SEVERITY_ERROR] = "error",
                                        [PFS_SEVERITY_WARNING] = "warning",
                                        [PFS_SEVERITY_NOTE] = "note"};

    return names[severity];
}

static bool is_worse(const struct pfs_finding *a, const struct pfs_finding *b)
{
    if (a->severity != b->severity)
        return a->severity < b->severity;
    if (a->kind != b->kind)
        return a->kind < b->kind;
    return a->amount > b->amount;
}

/* A hazard's severity:
 *
 *                     strict   otherwise
 *     by itself       error    warning, or an error above a limit
 *     acknowledged    note     note, or an error above a limit */
static void weigh_hazard(const struct pfs_judge *j, struct pfs_finding *f)
{
    const struct pfs_acknowledgement *a = j->facts->intentions.acknowledgements;

    assert(f->object && f->severity != PFS_SEVERITY_NOTE);
    while (a && !pfs_acknowledgement_covers(a, pfs_hazard_rule_name(f->rule), f->object))
        a = a->next;
    f->acknowledged = a;
    if (j->limits->is_strict)
        f->severity = a ? PFS_SEVERITY_NOTE : PFS_SEVERITY_ERROR;
    else if (a && f->severity == PFS_SEVERITY_WARNING)
        f->severity = PFS_SEVERITY_NOTE;
}

static bool is_same_text(const char *a, const char *b)
{
    return a && b ? strcmp(a, b) == 0 : a == b;
}

/* Findings on locks are the same if one change mends both, whatever their numbers are. */
static bool repeats(const struct pfs_finding *a, const struct pfs_finding *b)
{
    if (a->kind != b->kind || a->rule != b->rule || a->severity != b->severity)
        return false;
    if (a->kind == PFS_FINDING_LOCK || a->kind == PFS_FINDING_ROWS || a->kind == PFS_FINDING_WAIT)
        return is_same_text(a->object, b->object) && is_same_text(a->advice, b->advice);
    return is_same_text(a->text, b->text);
}

void pfs_judge_add(struct pfs_judge *j, struct pfs_finding f, struct pfs_path text)
{
    struct pfs_rehearsal_report *r = j->report;
    size_t at = 0;

    if (f.object)
        f.object = pfs_memory_pool_copy(&r->pool, f.object);
    else if (f.table)
        f.object = pfs_whole_table(f.table)->known_as;
    if (f.advice)
        f.advice = pfs_memory_pool_copy(&r->pool, f.advice);
    f.text = pfs_memory_pool_utf8(&r->pool, text.s);
    if (f.table && pfs_table_is_bookkeeping(f.table))
        f.rule = PFS_RULE_NONE;
    if (f.rule != PFS_RULE_NONE)
        weigh_hazard(j, &f);

    while (at < r->n_findings && !repeats(&f, &r->findings[at]))
        at++;
    if (at < r->n_findings) {
        f.repeats = ++r->findings[at].repeats;
        if (!is_worse(&f, &r->findings[at]))
            return;
    } else if (pfs_array_grow(&r->findings, r->n_findings, 1, sizeof(f))) {
        j->lacks_memory = true;
        return;
    } else {
        r->n_findings++;
    }
    for (; at > 0 && is_worse(&f, &r->findings[at - 1]); at--)
        r->findings[at] = r->findings[at - 1];
    r->findings[at] = f;
}

void pfs_judge_add_hazard(struct pfs_judge *j, struct pfs_finding f, struct pfs_path text)
{
    assert(f.rule != PFS_RULE_NONE);
    f.severity = PFS_SEVERITY_WARNING;
    pfs_judge_add(j, f, text);
}

void pfs_judge_acknowledgements(struct pfs_judge *j)
{
    const struct pfs_finding f = {.kind = PFS_FINDING_ACKNOWLEDGEMENT,
                                  .severity = PFS_SEVERITY_NOTE};

    for (const struct pfs_acknowledgement *a = j->facts->intentions.acknowledgements; a;
         a = a->next) {
        bool is_used = false;

        for (size_t i = 0; i < j->report->n_findings; i++)
            is_used |= j->report->findings[i].acknowledged == a;
        if (!is_used)
            pfs_judge_add(
                j, f,
                pfs_path("pagefs.allow names \"%.100s %.300s\", but there is no such finding.",
                         a->rule, a->object));
    }
}
