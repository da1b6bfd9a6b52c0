/* Judges the statements that have failed, and how the command has ended. */
#include "apps/rehearse/statement_text.h"
#include "apps/rehearse/verdict_impl.h"
#include "pg/wire/protocol.h"

#define UNDEFINED_TABLE    "42P01"
#define DUPLICATE_DATABASE "42P04"

/* After these errors a tool may send the same statement again: lock_not_available,
 * serialization_failure, deadlock_detected, query_canceled and active_sql_transaction. */
#define RETRIED_ERRORS "55P03 40001 40P01 57014 25001"

static void add_failure(struct pfs_judge *j, const struct pfs_statement_facts *s,
                        struct pfs_path text)
{
    const struct pfs_finding f = {PFS_FINDING_FAILED, PFS_SEVERITY_ERROR, .statement = s};

    pfs_judge_add(j, f, text);
}

static bool failed_with(const struct pfs_statement_facts *s, const char *state_or_class)
{
    return s->sqlstate && strncmp(s->sqlstate, state_or_class, strlen(state_or_class)) == 0;
}

static struct pfs_path describe_error(const struct pfs_statement_facts *s)
{
    return pfs_judge_error_text(s->sqlstate, s->message);
}

/* --- lost changes ----------------------------------------------------------------------------- */

static bool succeeds_later(const struct pfs_transaction_facts *t,
                           const struct pfs_statement_facts *lost)
{
    for (; t; t = t->next) {
        if (t->outcome != PFS_TRANSACTION_COMMITTED)
            continue;
        for (const struct pfs_statement_facts *s = t->statements; s; s = s->next)
            if (s->number > lost->number && !s->sqlstate && strcmp(s->sql, lost->sql) == 0)
                return true;
    }
    return false;
}

/* Tools create their database and their own tables without asking whether those exist. A query
 * that fails within a function may have been sent for what the function does. */
static bool is_change(const struct pfs_statement_facts *s)
{
    if (failed_with(s, DUPLICATE_DATABASE) || pfs_statement_is_bookkeeping(s->sql))
        return false;
    return s->has_failed_in_routine || pfs_statement_changes(s->sql);
}

/* Return a statement whose change is lost because `failed` has failed, or was left uncommitted; or
 * NULL if that was only a probe. Unless the transaction was committed, all its changes are lost. */
static const struct pfs_statement_facts *find_lost_change(const struct pfs_transaction_facts *t,
                                                          const struct pfs_statement_facts *failed)
{
    const struct pfs_statement_facts *lost = failed;

    if (t->is_elsewhere)
        return NULL;
    if (!is_change(failed)) {
        lost = t->outcome == PFS_TRANSACTION_COMMITTED ? NULL : t->statements;
        while (lost && !is_change(lost))
            lost = lost->next;
    }
    const bool may_be_retried = failed->sqlstate && strstr(RETRIED_ERRORS, failed->sqlstate);

    return lost && may_be_retried && succeeds_later(t, lost) ? NULL : lost;
}

/* is_reported: the transaction's failure is a finding already. */
static void note_failure(struct pfs_judge *j, const struct pfs_transaction_facts *t,
                         const struct pfs_statement_facts *s, bool is_reported)
{
    j->last_failure = s;
    j->lost_change = is_reported || !pfs_judge_command_succeeded(j) ? NULL : find_lost_change(t, s);
}

static bool is_failure_reported(const struct pfs_judge *j, const struct pfs_statement_facts *s)
{
    for (size_t i = 0; i < j->report->n_findings; i++)
        if (j->report->findings[i].kind == PFS_FINDING_FAILED &&
            j->report->findings[i].statement == s)
            return true;
    return false;
}

/* The command has gone on after j->last_failure. */
static void judge_ignored_failure(struct pfs_judge *j)
{
    const struct pfs_statement_facts *s = j->last_failure;
    struct pfs_finding f = {PFS_FINDING_ERROR, PFS_SEVERITY_WARNING, .statement = s};
    struct pfs_path text = {"The command left a transaction open, so that was rolled back."};
    struct pfs_path object;

    j->last_failure = NULL;
    if (is_failure_reported(j, s))
        return;
    if (s->sqlstate)
        text = pfs_path("A statement failed, and the command went on: %s", describe_error(s).s);
    if (j->lost_change) {
        /* With the SQLSTATE, an acknowledgement hides no other error about the same table. */
        object = pfs_path("%s.%s", pfs_statement_target(j->lost_change->sql).s,
                          s->sqlstate ? s->sqlstate : "uncommitted");
        f.object = object.s;
        f.rule = PFS_RULE_FAILED_STATEMENT;
    }
    pfs_judge_add(j, f, text);
}

/* --- transactions ----------------------------------------------------------------------------- */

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
 *     no               had another error                   none here: see find_lost_change()
 *     either           was rolled back without an error    none: the tool meant that
 *
 * Returns whether there is such a finding. */
static bool judge_uncommitted(struct pfs_judge *j, const struct pfs_transaction_facts *t)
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
    else
        return false;
    return true;
}

/* Only the last error can have ended the command; pfs_judge_ending() decides about that one. */
void pfs_judge_errors(struct pfs_judge *j, const struct pfs_transaction_facts *t)
{
    const bool is_reported = pfs_judge_command_succeeded(j) &&
                             t->outcome != PFS_TRANSACTION_COMMITTED && judge_uncommitted(j, t);
    const struct pfs_statement_facts *last = t->statements;
    bool has_failed = false;

    for (const struct pfs_statement_facts *s = t->statements; s; s = s->next) {
        last = s;
        if (j->last_failure && goes_on_after(j->last_failure, s))
            judge_ignored_failure(j);
        /* After an error in a block, all further statements fail only because of that. */
        if (!s->sqlstate || failed_with(s, PFS_SQLSTATE_IN_FAILED_TRANSACTION))
            continue;
        if (j->last_failure && (j->last_failure->sqlstate || j->lost_change))
            judge_ignored_failure(j);
        note_failure(j, t, s, is_reported);
        has_failed = true;
    }
    if (t->outcome != PFS_TRANSACTION_UNFINISHED || has_failed)
        return;
    /* If the command has failed, an earlier error explains that better. */
    if (j->last_failure && pfs_judge_command_succeeded(j))
        judge_ignored_failure(j);
    if (!j->last_failure)
        note_failure(j, t, last, is_reported);
}

/* --- the command ------------------------------------------------------------------------------ */

static void judge_exit(struct pfs_judge *j)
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
        judge_ignored_failure(j);
}

/* Tools check for updates and send telemetry, so a refused connection alone is only a warning. But
 * if nothing has reached the copy, that connection was probably meant for the migration. */
static bool is_blocked_fatally(const struct pfs_judge *j, const struct pfs_blocked_connection *b)
{
    return b->is_fatal || j->facts->connections == 0;
}

void pfs_judge_ending(struct pfs_judge *j)
{
    bool is_explained = false;

    for (const struct pfs_blocked_connection *b = j->facts->blocked; b; b = b->next) {
        const bool is_fatal = is_blocked_fatally(j, b);
        const struct pfs_finding f = {.kind = PFS_FINDING_BLOCKED,
                                      .severity =
                                          is_fatal ? PFS_SEVERITY_ERROR : PFS_SEVERITY_WARNING,
                                      .advice = b->advice};

        pfs_judge_add(
            j, f, pfs_path("%s tried to connect to %s, and was stopped.", b->program, b->address));
        is_explained |= is_fatal;
    }
    if (!is_explained)
        judge_exit(j);
}
