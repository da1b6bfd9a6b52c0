#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "apps/rehearse/statement_text.h"
#include "apps/rehearse/verdict_impl.h"
#include "base/clock.h"
#include "pg/wire/protocol.h"

#define NS_PER_MS       1000000
#define UNDEFINED_TABLE "42P01"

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

static void add_failure(struct pfs_judge *j, const struct pfs_statement_facts *s,
                        struct pfs_path text)
{
    const struct pfs_finding f = {PFS_FINDING_FAILED, PFS_SEVERITY_ERROR, .statement = s};

    pfs_judge_add(j, f, text);
}

/* --- failures --------------------------------------------------------------------------------- */

static bool failed_with(const struct pfs_statement_facts *s, const char *state_or_class)
{
    return s->sqlstate && strncmp(s->sqlstate, state_or_class, strlen(state_or_class)) == 0;
}

static struct pfs_path describe_error(const struct pfs_statement_facts *s)
{
    return pfs_judge_error_text(s->sqlstate, s->message);
}

static void warn_of_ignored_failure(struct pfs_judge *j, const struct pfs_statement_facts *s)
{
    const struct pfs_finding f = {PFS_FINDING_ERROR, PFS_SEVERITY_WARNING, .statement = s};
    struct pfs_path text = {"The command left a transaction open, so that was rolled back."};

    if (s->sqlstate)
        text = pfs_path("A statement failed, and the command went on: %s", describe_error(s).s);
    pfs_judge_add(j, f, text);
}

/* Whether a later statement shows that the tool has got over an error. After a fatal one, a tool
 * may still roll back, note the failure in its own table, release its lock, or drop what it has
 * made. But it goes on with anything after it has probed for a table. */
static bool goes_on_after(const struct pfs_statement_facts *failed,
                          const struct pfs_statement_facts *s)
{
    const bool only_reads =
        pfs_statement_has(failed->sql, "select") || pfs_statement_has(failed->sql, "table");

    if (!failed->sqlstate || s->sqlstate || !s->command || s->number < failed->number)
        return false;
    if (only_reads && failed_with(failed, UNDEFINED_TABLE))
        return pfs_statement_kind(s->sql, false) < PFS_STATEMENT_QUIET;
    for (const struct pfs_effect *e = s->effects; e; e = e->next)
        if (e->table && e->lock == PFS_LEVEL_ROW_EXCLUSIVE && !pfs_table_is_bookkeeping(e->table))
            return true;
    if (pfs_statement_has(s->sql, "alter drop"))
        return false;
    return pfs_statement_has(s->sql, "create") || pfs_statement_has(s->sql, "alter");
}

/* Only the last error can have ended the command; judge_ending() decides about that one. */
static void judge_errors(struct pfs_judge *j, const struct pfs_transaction_facts *t)
{
    const struct pfs_statement_facts *last = NULL;

    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
        last = s;
        if (j->last_failure && goes_on_after(j->last_failure, s)) {
            warn_of_ignored_failure(j, j->last_failure);
            j->last_failure = NULL;
        }
        /* After an error in a block, all further statements fail only because of that. */
        if (!s->sqlstate || failed_with(s, PFS_SQLSTATE_IN_FAILED_TRANSACTION))
            continue;
        if (j->last_failure && j->last_failure->sqlstate)
            warn_of_ignored_failure(j, j->last_failure);
        j->last_failure = s;
    }
    if (!j->last_failure && t->outcome == PFS_TRANSACTION_UNFINISHED)
        j->last_failure = last;
}

static bool is_about_data(const struct pfs_statement_facts *s)
{
    return failed_with(s, PFS_SQLSTATE_DATA_EXCEPTION) ||
           failed_with(s, PFS_SQLSTATE_CONSTRAINT_VIOLATION);
}

/* A transaction that wasn't committed, although the command has succeeded, as psql does by default.
 * A lock that blocks shows that it was part of the migration.
 *
 *     it has blocked   it                                  finding
 *     yes              was prepared                        incomplete
 *     yes              had an error, or was left open      failed
 *     no               had an error about the data         failed
 *     no               had another error                   none: tools probe for tables that way
 *     either           was rolled back without an error    none: the tool meant that */
static void judge_uncommitted(struct pfs_judge *j, const struct pfs_transaction_facts *t)
{
    const struct pfs_statement_facts *failed = t->statements;
    bool has_blocked = false;

    while (failed && !failed->sqlstate)
        failed = failed->next;
    for (const struct pfs_lock_facts *lock = t->locks; lock; lock = lock->next)
        has_blocked |= lock->blocks_writes_ns > 0;

    if (has_blocked && t->outcome == PFS_TRANSACTION_PREPARED)
        j->report->incomplete = "a prepared transaction keeps its locks, and isn't followed";
    else if (failed && (has_blocked || is_about_data(failed)))
        add_failure(j, failed,
                    pfs_path("A transaction failed, though the command didn't: %s",
                             describe_error(failed).s));
    else if (has_blocked && t->outcome == PFS_TRANSACTION_UNFINISHED)
        add_failure(j, NULL,
                    pfs_path("The command didn't commit a transaction that has locked a table."));
}

static void judge_ending(struct pfs_judge *j)
{
    const struct pfs_statement_facts *s = j->last_failure;
    const int signal = j->facts->signal, status = j->facts->exit_status;
    struct pfs_path why = {"."};

    if (s && s->sqlstate)
        why = pfs_path(": %s", describe_error(s).s);
    if (signal)
        add_failure(j, s, pfs_path("The command was killed by signal %d%s", signal, why.s));
    else if (status)
        add_failure(j, s, pfs_path("The command failed with exit status %d%s", status, why.s));
    else if (j->report->n_statements == 0 || j->facts->connections == 0)
        add_failure(j, s,
                    pfs_path("The command sent no statement to the copy. Check that it takes its "
                             "database from DATABASE_URL or PGHOST, and hasn't migrated another."));
    else if (s)
        warn_of_ignored_failure(j, s);
}

static void judge_blocked(struct pfs_judge *j, const struct pfs_blocked_connection *b)
{
    const struct pfs_finding f = {PFS_FINDING_BLOCKED, PFS_SEVERITY_ERROR, .advice = b->advice};

    pfs_judge_add(j, f,
                  pfs_path("%s tried to connect to %s, %s, and was stopped.", b->program,
                           b->address, b->reason));
}

/* --- the whole -------------------------------------------------------------------------------- */

static bool command_succeeded(const struct pfs_judge *j)
{
    return j->facts->exit_status == 0 && j->facts->signal == 0;
}

static void judge_transaction(struct pfs_judge *j, const struct pfs_transaction_facts *t)
{
    struct pfs_rehearsal_report *r = j->report;

    assert(t->statements);
    pfs_judge_locks(j, t);
    pfs_judge_waits(j, t);
    if (command_succeeded(j) && t->outcome != PFS_TRANSACTION_COMMITTED)
        judge_uncommitted(j, t);
    judge_errors(j, t);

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

static int judge_all(struct pfs_judge *j)
{
    struct pfs_rehearsal_report *r = j->report;

    r->incomplete = r->losses.incomplete ? r->losses.incomplete : j->facts->incomplete;
    /* Without the comparison, nothing shows that the migration is safe. */
    if (!r->incomplete && r->is_strict && command_succeeded(j))
        r->incomplete = j->facts->uncompared;
    pfs_judge_outcome(j);
    for (const struct pfs_transaction_facts *t = j->facts->transactions; t; t = t->next)
        judge_transaction(j, t);
    for (const struct pfs_blocked_connection *b = j->facts->blocked; b; b = b->next)
        judge_blocked(j, b);
    if (!j->facts->blocked) /* which explains a failure better */
        judge_ending(j);
    judge_totals(j);
    pfs_judge_acknowledgements(j);
    pfs_judge_caveats(j);
    /* With a finding missing, the verdict could be too good. */
    if (j->lacks_memory || r->pool.has_failed)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r->verdict = verdict_of(r);
    assert((r->verdict == PFS_REHEARSAL_INCOMPLETE) == (r->incomplete != NULL));
    return 0;
}

int pfs_rehearsal_judge(const struct pfs_rehearsal_facts *facts,
                        const struct pfs_rehearsal_limits *limits, struct pfs_rehearsal_report *out)
{
    struct pfs_judge j = {.facts = facts, .limits = limits, .report = out};
    int err;

    *out = (struct pfs_rehearsal_report){.facts = facts, .is_strict = limits->is_strict};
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
}
