#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "apps/rehearse/verdict_impl.h"
#include "base/clock.h"

#define NS_PER_MS 1000000

struct pfs_text pfs_rehearsal_span(uint64_t ns)
{
    const bool is_long = ns >= PFS_NS_PER_S - NS_PER_MS / 2;
    const double amount = (double)ns / (double)(is_long ? PFS_NS_PER_S : NS_PER_MS);
    struct pfs_text text;

    snprintf(text.s, sizeof(text.s), "%.*f %s", amount < 9.95, amount, is_long ? "s" : "ms");
    return text;
}

static void add_error(struct pfs_judge *j, enum pfs_finding_kind kind, uint64_t amount,
                      struct pfs_path text)
{
    pfs_judge_add(j, (struct pfs_finding){kind, PFS_SEVERITY_ERROR, .amount = amount}, text);
}

static void judge_transaction(struct pfs_judge *j, const struct pfs_transaction_facts *t)
{
    struct pfs_rehearsal_report *r = j->report;

    assert(t->statements);
    pfs_judge_locks(j, t);
    pfs_judge_waits(j, t);
    pfs_judge_errors(j, t);

    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next)
        r->n_statements++;
    r->costs.time_ns += t->costs.time_ns;
    r->costs.wal_bytes += t->costs.wal_bytes;
    r->costs.growth_bytes += t->costs.growth_bytes;
}

static void judge_totals(struct pfs_judge *j)
{
    const struct pfs_costs *costs = &j->report->costs;

    if (j->report->incomplete)
        add_error(j, PFS_FINDING_INCOMPLETE, 0,
                  pfs_path("Not everything could be observed: %s", j->report->incomplete));
    if (costs->time_ns > j->limits->time_ns)
        add_error(j, PFS_FINDING_TIME, costs->time_ns,
                  pfs_path("The transactions take %s (limit: %s).",
                           pfs_rehearsal_span(costs->time_ns).s,
                           pfs_rehearsal_span(j->limits->time_ns).s));
    if (costs->wal_bytes > j->limits->wal_bytes)
        add_error(j, PFS_FINDING_WAL, costs->wal_bytes,
                  pfs_path("The migration writes %s of WAL (limit: %s).",
                           pfs_bytes(costs->wal_bytes).s, pfs_bytes(j->limits->wal_bytes).s));
}

/* The worst finding decides. */
static enum pfs_rehearsal_verdict verdict_of(const struct pfs_rehearsal_report *r)
{
    if (r->n_findings == 0 || r->findings[0].severity != PFS_SEVERITY_ERROR)
        return PFS_REHEARSAL_PASSED;
    if (r->incomplete)
        return PFS_REHEARSAL_INCOMPLETE;
    if (r->findings[0].kind <= PFS_FINDING_FAILED)
        return PFS_REHEARSAL_FAILED;
    return PFS_REHEARSAL_EXCEEDED;
}

/* Only the baseline shows which values were overwritten. */
bool pfs_rehearsal_needs_baseline(const struct pfs_rehearsal_limits *limits)
{
    return limits->is_strict || !limits->policy.rules[PFS_RULE_OVERWRITTEN].is_set ||
           limits->policy.rules[PFS_RULE_OVERWRITTEN].severity == PFS_SEVERITY_ERROR;
}

/* A strict verdict needs all of the comparison, and another one only that of the values. */
static bool depends_on_uncompared(const struct pfs_judge *j)
{
    return pfs_rehearsal_needs_baseline(j->limits) &&
           (j->limits->is_strict || !j->facts->has_compared_values);
}

static int judge_all(struct pfs_judge *j)
{
    struct pfs_rehearsal_report *r = j->report;

    r->incomplete = r->losses.incomplete ? r->losses.incomplete : j->facts->incomplete;
    /* Without the comparison, nothing shows that the migration is safe. */
    if (!r->incomplete && depends_on_uncompared(j) && pfs_judge_command_succeeded(j))
        r->incomplete = j->facts->uncompared;
    pfs_judge_outcome(j);
    pfs_judge_application(j);
    for (const struct pfs_transaction_facts *t = j->facts->transactions; t; t = t->next)
        judge_transaction(j, t);
    pfs_judge_ending(j);
    judge_totals(j);
    pfs_judge_acknowledgements(j);
    pfs_judge_group_by_cause(j);
    pfs_judge_caveats(j);
    r->verdict = verdict_of(r);
    pfs_judge_propose_policy(j);
    /* With a finding missing, the verdict could be too good. */
    if (j->lacks_memory || r->pool.has_failed)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    assert((r->verdict == PFS_REHEARSAL_INCOMPLETE) == (r->incomplete != NULL));
    return 0;
}

int pfs_rehearsal_judge(const struct pfs_rehearsal_facts *facts,
                        const struct pfs_rehearsal_limits *limits, struct pfs_rehearsal_report *out)
{
    struct pfs_judge j = {.facts = facts, .limits = limits, .report = out};
    int err;

    j.lock_limit_ns = limits->lock_ns;
    if (limits->lock_ns == PFS_NO_LIMIT && !limits->is_strict)
        j.lock_limit_ns = PFS_DEFAULT_LOCK_NS;
    *out = (struct pfs_rehearsal_report){
        .facts = facts, .is_strict = limits->is_strict, .policy_path = limits->policy.path};
    err = pfs_losses_find(facts, &out->losses);
    if (!err)
        err = judge_all(&j);
    if (err)
        pfs_rehearsal_report_release(out);
    return err;
}

void pfs_rehearsal_report_release(struct pfs_rehearsal_report *report)
{
    pfs_losses_release(&report->losses);
    pfs_memory_pool_release(&report->pool);
    free(report->findings);
    free(report->caveats);
    free(report->proposals);
}
