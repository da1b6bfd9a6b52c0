/* Maintains a rehearsal's list of findings: assigns their severity, merges duplicates, keeps them
 * sorted, and groups them by their cause. */
#include <assert.h>

#include "apps/rehearse/verdict_impl.h"
#include "base/array.h"

struct pfs_path pfs_judge_error_text(const char *sqlstate, const char *message)
{
    assert(sqlstate);
    if (!message || !*message)
        return pfs_path("(SQLSTATE %s)", sqlstate);
    return pfs_path("%.1000s (SQLSTATE %s)", message, sqlstate);
}

/* --- severity --------------------------------------------------------------------------------- */

/* Nobody waits for an unused table or queries it, but its data and its parts may still matter. */
static bool needs_users(enum pfs_hazard_rule rule)
{
    return rule != PFS_RULE_DATA_LOSS && rule != PFS_RULE_OVERWRITTEN &&
           rule != PFS_RULE_DISAPPEARED;
}

/* The line of the policy by which a hazard does no harm in this project; or NULL. */
static const char *find_waiver(const struct pfs_rehearsal_policy *policy,
                               const struct pfs_finding *f)
{
    if (f->needs_old_code && policy->stops_old_code)
        return "old_code_runs = no";
    if (f->has_only_small_work ||
        (f->needs_large_table && pfs_policy_lists(policy->small_tables, f->table)))
        return "small_tables";
    if ((f->needs_large_table || needs_users(f->rule)) && pfs_policy_is_unused(policy, f->table))
        return "unused_tables";
    return NULL;
}

/* A hazard comes as an error if it exceeds a limit, and otherwise as a warning. The first row that
 * applies gives its severity:
 *
 *                                 strict   otherwise
 *     acknowledged                note     note, or an error above a limit
 *     above a limit               error    error
 *     harmless by the policy      note     note
 *     the policy rates its rule   that     that
 *     within --max-destroyed      error    warning
 *     its rule is a basic one     error    error
 *     any other                   error    warning */
static void weigh_hazard(const struct pfs_judge *j, struct pfs_finding *f)
{
    const struct pfs_rehearsal_policy *policy = &j->limits->policy;
    const struct pfs_acknowledgement *a = j->facts->intentions.acknowledgements;
    const char *rule = pfs_hazard_rule_name(f->rule), *waiver = find_waiver(policy, f);

    assert(f->object && f->severity != PFS_SEVERITY_NOTE);
    while (a && !pfs_acknowledgement_covers(a, rule, f->object))
        a = a->next;
    f->acknowledged = a;
    f->is_above_limit = f->severity == PFS_SEVERITY_ERROR;
    if (f->is_above_limit && !(a && j->limits->is_strict))
        return;
    if (a || waiver) {
        f->severity = PFS_SEVERITY_NOTE;
        f->policy = a ? NULL : waiver;
    } else if (policy->rules[f->rule].is_set) {
        f->severity = policy->rules[f->rule].severity;
        f->policy = pfs_memory_pool_copy(
            &j->report->pool, pfs_path("%s = %s", rule, pfs_finding_severity_name(f->severity)).s);
    } else if (j->limits->is_strict || (pfs_hazard_rule_is_basic(f->rule) && !f->is_within_limit)) {
        f->severity = PFS_SEVERITY_ERROR;
    }
}

/* --- the list --------------------------------------------------------------------------------- */

/* Lasting harm that nobody would notice, such as a lost index, comes before harm that is obvious or
 * ends with the deployment. The latter still comes before all findings about locks. */
static unsigned rank_of(const struct pfs_finding *f)
{
    return f->is_lesser ? 2 * PFS_FINDING_INDEX + 1 : 2 * f->kind;
}

static bool is_worse(const struct pfs_finding *a, const struct pfs_finding *b)
{
    if (a->severity != b->severity)
        return a->severity < b->severity;
    if (rank_of(a) != rank_of(b))
        return rank_of(a) < rank_of(b);
    if (a->kind != b->kind)
        return a->kind < b->kind;
    if (a->is_above_limit != b->is_above_limit)
        return a->is_above_limit;
    /* Below a limit, the table whose size matters comes first, rather than the one that a stopwatch
     * has picked. */
    if (!a->is_above_limit && a->is_worked_on != b->is_worked_on)
        return a->is_worked_on;
    return a->amount > b->amount;
}

static bool is_same_text(const char *a, const char *b)
{
    return a && b ? strcmp(a, b) == 0 : a == b;
}

static bool is_alike(const struct pfs_finding *a, const struct pfs_finding *b)
{
    return a->kind == b->kind && a->rule == b->rule && a->severity == b->severity;
}

/* Findings on locks are the same if one change mends both, whatever their numbers are. */
static bool repeats(const struct pfs_finding *a, const struct pfs_finding *b)
{
    if (!is_alike(a, b) || !is_same_text(a->object, b->object))
        return false;
    if (a->kind == PFS_FINDING_LOCK || a->kind == PFS_FINDING_ROWS || a->kind == PFS_FINDING_WAIT)
        return is_same_text(a->advice, b->advice);
    return is_same_text(a->text, b->text);
}

static const char *copy_text(struct pfs_rehearsal_report *r, const char *text)
{
    return text ? pfs_memory_pool_copy(&r->pool, text) : NULL;
}

void pfs_judge_add(struct pfs_judge *j, struct pfs_finding f, struct pfs_path text)
{
    struct pfs_rehearsal_report *r = j->report;
    size_t at = 0;

    f.object = !f.object && f.table ? pfs_whole_table(f.table)->known_as : copy_text(r, f.object);
    f.advice = copy_text(r, f.advice);
    f.cause = copy_text(r, f.cause);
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

/* --- causes ----------------------------------------------------------------------------------- */

static const char *reason_of(const struct pfs_finding *f)
{
    return f->acknowledged ? f->acknowledged->reason : NULL;
}

static bool has_same_cause(const struct pfs_finding *a, const struct pfs_finding *b)
{
    if (!is_alike(a, b) || !a->object || !b->object)
        return false;
    if (!is_same_text(reason_of(a), reason_of(b)) || !is_same_text(a->policy, b->policy))
        return false;
    if (a->cause || b->cause)
        return is_same_text(a->cause, b->cause);
    return a->statement && a->statement == b->statement;
}

void pfs_judge_group_by_cause(struct pfs_judge *j)
{
    struct pfs_finding *all = j->report->findings;

    for (size_t i = 0; i < j->report->n_findings; i++) {
        size_t first = 0;

        /* Only a strict rehearsal lets one acknowledgement lift the limits of several tables. */
        if (all[i].is_above_limit && !j->limits->is_strict)
            first = i;
        while (first < i && (all[first].group != first || !has_same_cause(&all[first], &all[i])))
            first++;
        all[i].group = first;
    }
}
