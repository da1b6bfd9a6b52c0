#include "pg/rehearse/verdict.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/path.h"
#include "pg/rehearse/caveats.h"
#include "pg/rehearse/losses.h"
#include "pg/rehearse/safer_forms.h"

#define NS_PER_MS 1000000
#define MANY_ROWS 10000 /* in one transaction: worth a warning */

enum severity { ERROR, WARNING, NOTE };

/* Within a severity, findings are in this order, and then by their amounts. */
static const char *const kinds[] = {"incomplete", "failed", "destroyed", "lock", "rows",
                                    "time",       "wal",    "error",     NULL};
static const char *const severities[] = {"error", "warning", "note", NULL};

struct judge {
    json_t *report, *findings;
    const struct pfs_rehearsal_limits *limits;
    const json_t *transaction;
};

struct finding {
    const char *kind;
    enum severity severity;
    uint64_t amount;
    const char *table; /* or NULL, as the next two */
    const json_t *statement;
    const char *advice;
};

struct pfs_text pfs_rehearsal_span(uint64_t ns)
{
    const bool is_long = ns >= PFS_NS_PER_S - NS_PER_MS / 2;
    const double amount = (double)ns / (double)(is_long ? PFS_NS_PER_S : NS_PER_MS);
    struct pfs_text text;

    snprintf(text.s, sizeof(text.s), "%.*f %s", amount < 9.95, amount, is_long ? "s" : "ms");
    return text;
}

/* --- findings --------------------------------------------------------------------------------- */

static int place_in(const char *const *names, const char *name)
{
    int place = 0;

    while (names[place] && strcmp(names[place], name) != 0)
        place++;
    return place;
}

static bool is_worse(const json_t *a, const json_t *b)
{
    int order = place_in(severities, pfs_json_string(a, "severity")) -
                place_in(severities, pfs_json_string(b, "severity"));

    if (order == 0)
        order = place_in(kinds, pfs_json_string(a, "kind")) -
                place_in(kinds, pfs_json_string(b, "kind"));
    return order ? order < 0 : pfs_json_uint(a, "amount") > pfs_json_uint(b, "amount");
}

static void add(struct judge *j, struct finding f, struct pfs_path text)
{
    json_t *new = json_pack("{s:s, s:s, s:o, s:s?, s:O?, s:O?, s:I, s:s?}", "severity",
                            severities[f.severity], "kind", f.kind, "text", pfs_json_text(text.s),
                            "table", f.table, "statement", json_object_get(f.statement, "number"),
                            "sql", json_object_get(f.statement, "sql"), "amount",
                            (json_int_t)f.amount, "advice", f.advice);
    size_t at = json_array_size(j->findings);

    while (at > 0 && is_worse(new, json_array_get(j->findings, at - 1)))
        at--;
    json_array_insert_new(j->findings, at, new);
}

/* --- facts ------------------------------------------------------------------------------------ */

static const json_t *statements_of(const json_t *transaction)
{
    return json_object_get(transaction, "statements");
}

/* What a statement did to a table; or NULL. */
static const json_t *effect_on(const json_t *statement, const char *table)
{
    const json_t *tables = json_object_get(statement, "tables");

    for (size_t i = 0; i < json_array_size(tables); i++)
        if (strcmp(pfs_json_string(json_array_get(tables, i), "table"), table) == 0)
            return json_array_get(tables, i);
    return NULL;
}

static const json_t *facts_of(const struct judge *j, const char *table)
{
    return json_object_get(json_object_get(j->report, "tables"), table);
}

/* A sentence on production's writes to a table, and on those that come within blocked_ns. */
static struct pfs_path traffic_of(const struct judge *j, const char *table, uint64_t blocked_ns)
{
    const json_t *writes = json_object_get(facts_of(j, table), "production_writes");
    const uint64_t span_ns = pfs_json_uint(json_object_get(j->report, "production"), "span_ns");

    if (!writes || !span_ns)
        return pfs_path("How often production writes to it isn't known.");
    if (json_integer_value(writes) == 0)
        return pfs_path("Production hasn't written to it in the last %s.",
                        pfs_rough_span(span_ns).s);
    const double rate = (double)json_integer_value(writes) * PFS_NS_PER_S / (double)span_ns;
    const double waiting = rate * (double)blocked_ns / PFS_NS_PER_S;
    const double shown = rate >= 1 ? rate : rate * 60;

    return pfs_path("In production it gets %.*f writes a %s%s.", shown < 9.95, shown,
                    rate >= 1 ? "second" : "minute",
                    waiting >= 1.5 ? pfs_path(", so about %.0f would have waited", waiting).s : "");
}

/* --- locks ------------------------------------------------------------------------------------ */

static bool works_on_rows(const struct judge *j, const json_t *effect)
{
    const json_t *table = facts_of(j, pfs_json_string(effect, "table"));

    if (json_object_get(table, "rows") && pfs_json_uint(table, "rows") == 0)
        return false;
    return pfs_json_bool(effect, "rewritten") || pfs_json_uint(effect, "scans") > 0;
}

/* The statement that a lock lasts so long for: the slowest from the one that took it on. Unless the
 * limit is exceeded, one that scans the table comes first, since it gets slower as that grows. */
static const json_t *find_cause(const struct judge *j, const json_t *lock, bool is_exceeded)
{
    const json_t *statements = statements_of(j->transaction), *cause = NULL;
    const char *table = pfs_json_string(lock, "table");
    bool cause_scans = false;

    for (size_t i = 0; i < json_array_size(statements); i++) {
        const json_t *s = json_array_get(statements, i);
        const bool scans = !is_exceeded && works_on_rows(j, effect_on(s, table));
        const bool is_slower = pfs_json_uint(s, "time_ns") > pfs_json_uint(cause, "time_ns");

        if (pfs_json_uint(s, "number") < pfs_json_uint(lock, "statement"))
            continue;
        if (!cause || scans > cause_scans ||
            (scans == cause_scans && is_slower && (scans || is_exceeded))) {
            cause = s;
            cause_scans = scans;
        }
    }
    return cause;
}

static uint64_t time_in_statements(const struct judge *j, uint64_t first)
{
    const json_t *statements = statements_of(j->transaction);
    uint64_t ns = 0;

    for (size_t i = 0; i < json_array_size(statements); i++)
        if (pfs_json_uint(json_array_get(statements, i), "number") >= first)
            ns += pfs_json_uint(json_array_get(statements, i), "time_ns");
    return ns;
}

static struct pfs_path advise_on_lock(const struct judge *j, const json_t *lock,
                                      const struct finding *f)
{
    const uint64_t locker = pfs_json_uint(lock, "statement");
    const json_t *effect = effect_on(f->statement, f->table);
    const char *form =
        pfs_safer_form(pfs_json_string(f->statement, "sql"), pfs_json_uint(effect, "scans") > 0,
                       pfs_json_bool(effect, "rewritten"));

    if (f->severity == ERROR && time_in_statements(j, locker) < f->amount / 2)
        return pfs_path("For most of that time no statement ran: commit before the tool does "
                        "other work.");
    if (form)
        return pfs_path("%s", form);
    if (pfs_json_uint(f->statement, "number") == locker)
        return (struct pfs_path){""};
    return pfs_path("Statement %" PRIu64 " took the lock: commit that before this one begins.",
                    locker);
}

/* A partition needs no finding of its own if its whole table is blocked for as long. */
static bool is_covered(const struct judge *j, const json_t *lock)
{
    const char *whole =
        pfs_json_string(facts_of(j, pfs_json_string(lock, "table")), "partition_of");
    const json_t *other;

    for (size_t i = 0;
         *whole && (other = json_array_get(json_object_get(j->transaction, "locks"), i)); i++)
        if (strcmp(pfs_json_string(other, "table"), whole) == 0)
            return pfs_json_uint(other, "blocks_writes_ns") >=
                       pfs_json_uint(lock, "blocks_writes_ns") &&
                   pfs_json_uint(other, "blocks_reads_ns") >=
                       pfs_json_uint(lock, "blocks_reads_ns");
    return false;
}

static void judge_lock(struct judge *j, const json_t *lock)
{
    const uint64_t writes_ns = pfs_json_uint(lock, "blocks_writes_ns");
    const uint64_t reads_ns = pfs_json_uint(lock, "blocks_reads_ns");
    struct finding f = {"lock", NOTE, writes_ns, pfs_json_string(lock, "table"), NULL, NULL};
    struct pfs_path blocked = pfs_path("writes for %s", pfs_rehearsal_span(writes_ns).s);

    if (writes_ns == 0)
        return;
    f.statement = find_cause(j, lock, writes_ns > j->limits->lock_ns);
    const json_t *effect = effect_on(f.statement, f.table);
    const char *work = !works_on_rows(j, effect)            ? ""
                       : pfs_json_bool(effect, "rewritten") ? ", and is rewritten"
                                                            : ", and is scanned";

    if (!*work && is_covered(j, lock))
        return;
    f.severity = writes_ns > j->limits->lock_ns ? ERROR : *work ? WARNING : NOTE;
    if (reads_ns == writes_ns)
        blocked = pfs_path("reads and %s", blocked.s);
    else if (reads_ns > 0)
        blocked =
            pfs_path("%s, and against reads for %s", blocked.s, pfs_rehearsal_span(reads_ns).s);
    const struct pfs_path advice = advise_on_lock(j, lock, &f);

    f.advice = *advice.s ? advice.s : NULL;
    add(j, f,
        pfs_path("%s is locked against %s%s%s. %s", f.table, blocked.s,
                 f.severity == ERROR
                     ? pfs_path(" (limit: %s)", pfs_rehearsal_span(j->limits->lock_ns).s).s
                     : "",
                 work, traffic_of(j, f.table, writes_ns).s));
}

/* --- data ------------------------------------------------------------------------------------- */

/* What isn't counted exceeds any limit. */
static uint64_t count_of(const json_t *loss)
{
    const json_t *count = json_object_get(loss, "count");

    return json_is_integer(count) ? (uint64_t)json_integer_value(count) : INT64_MAX;
}

static struct pfs_path describe_loss(const struct judge *j, const json_t *loss)
{
    const struct pfs_path count = pfs_path("%" PRIu64, count_of(loss));
    const char *number = count_of(loss) == INT64_MAX ? "an unknown number of" : count.s;
    const char *plural = count_of(loss) == 1 ? "" : "s";
    const char *kind = pfs_json_string(loss, "kind"), *table = pfs_json_string(loss, "table");
    const char *verb = strcmp(kind, "drop") == 0 ? "dropped" : "truncated";
    const uint64_t tables = pfs_json_uint(loss, "tables");

    if (strcmp(kind, "column") == 0)
        return pfs_path("Column %s of %s is dropped, with %s value%s.",
                        pfs_json_string(loss, "column"), table, number, plural);
    if (strcmp(kind, "delete") == 0)
        return pfs_path("%s loses %s row%s by deletion.", table, number, plural);
    if (tables > 1 && !pfs_json_bool(facts_of(j, table), "dropped"))
        return pfs_path("%" PRIu64 " partitions of %s are %s, with %s rows.", tables, table, verb,
                        number);
    return pfs_path("%s is %s, with %s row%s.", table, verb, number, plural);
}

/* What one limit applies to: a column, or the rows of a whole table, however it loses them. */
static struct pfs_path loser_of(const struct judge *j, const json_t *loss)
{
    return pfs_path("%s %s", pfs_rehearsal_whole_table(j->report, pfs_json_string(loss, "table")),
                    pfs_json_string(loss, "column"));
}

static void judge_losses(struct judge *j)
{
    json_t *losses = pfs_rehearsal_losses(j->report), *totals = json_object(), *loss;
    const char *key;

    json_object_foreach(losses, key, loss) {
        const struct pfs_path loser = loser_of(j, loss);

        pfs_json_set_uint(totals, loser.s,
                          pfs_min64(pfs_json_uint(totals, loser.s) + count_of(loss), INT64_MAX));
    }
    json_object_foreach(losses, key, loss) {
        const bool is_exceeded = pfs_json_uint(totals, loser_of(j, loss).s) > j->limits->destroyed;
        const struct finding f = {"destroyed",
                                  is_exceeded ? ERROR : WARNING,
                                  count_of(loss),
                                  pfs_json_string(loss, "table"),
                                  json_object_get(loss, "statement"),
                                  NULL};

        add(j, f, describe_loss(j, loss));
    }
    json_decref(totals);
    json_decref(losses);
}

/* The rows of a table and its partitions that a statement has updated or deleted. */
static uint64_t changed_rows(const struct judge *j, const json_t *statement, const char *table)
{
    const json_t *effect;
    uint64_t rows = 0;

    for (size_t i = 0; (effect = json_array_get(json_object_get(statement, "tables"), i)); i++)
        if (!strcmp(pfs_rehearsal_whole_table(j->report, pfs_json_string(effect, "table")), table))
            rows += pfs_json_uint(effect, "updated") + pfs_json_uint(effect, "deleted");
    return rows;
}

/* Rows stay locked until their transaction ends. So many that writers are bound to meet one count
 * as a lock on the table. */
static void judge_rows(struct judge *j, const char *table)
{
    struct finding f = {"rows", WARNING, 0,
                        table,  NULL,    "Change them in batches, and commit each."};
    uint64_t most = 0, locked_ns = 0;
    struct pfs_path limit = {""};
    const json_t *s;

    for (size_t i = 0; (s = json_array_get(statements_of(j->transaction), i)); i++) {
        /* One that isn't exact may have committed them in batches. */
        const uint64_t rows = pfs_json_bool(s, "exact") ? changed_rows(j, s, table) : 0;

        f.amount += rows;
        f.statement = rows > most ? s : f.statement;
        most = pfs_max64(most, rows);
        if (!locked_ns && f.amount >= MANY_ROWS)
            locked_ns = pfs_json_uint(j->transaction, "time_ns") - pfs_json_uint(s, "start_ns");
    }
    if (f.amount > j->limits->rows)
        limit = pfs_path(" (limit: %" PRIu64 " rows)", j->limits->rows);
    else if (locked_ns > j->limits->lock_ns)
        limit = pfs_path(" (limit: %s)", pfs_rehearsal_span(j->limits->lock_ns).s);
    else if (f.amount < MANY_ROWS)
        return;
    f.severity = *limit.s ? ERROR : WARNING;
    if (!locked_ns)
        locked_ns = pfs_json_uint(j->transaction, "time_ns");
    add(j, f,
        pfs_path("One transaction changes %" PRIu64 " rows of %s, and keeps them locked for up "
                 "to %s%s. %s",
                 f.amount, table, pfs_rehearsal_span(locked_ns).s, limit.s,
                 traffic_of(j, table, 0).s));
}

/* --- the whole -------------------------------------------------------------------------------- */

static struct pfs_path error_of(const json_t *statement)
{
    const json_t *error = json_object_get(statement, "error");
    const char *message = pfs_json_string(error, "message");

    return pfs_path("%.1000s%s(SQLSTATE %s)", message, *message ? " " : "",
                    pfs_json_string(error, "sqlstate"));
}

struct totals {
    uint64_t time_ns, wal_bytes, statements;
    int64_t growth_bytes;
    const json_t *stopper; /* the last statement that failed by itself, or was cut off */
};

static void judge_statement(struct judge *j, const json_t *s, struct totals *t)
{
    const char *const in_failed_transaction = "25P02";
    const json_t *error = json_object_get(s, "error");

    t->statements++;
    if (!error || strcmp(pfs_json_string(error, "sqlstate"), in_failed_transaction) == 0)
        return;
    if (t->stopper && json_object_get(t->stopper, "error"))
        add(j, (struct finding){"error", WARNING, .statement = t->stopper},
            pfs_path("A statement failed, and the command went on: %s", error_of(t->stopper).s));
    t->stopper = s;
}

/* Not only the locked ones: a statement that commits by itself may have had its locks unseen. */
static void judge_changed_tables(struct judge *j)
{
    const json_t *statements = statements_of(j->transaction), *s, *effect;
    json_t *judged = json_object();

    for (size_t i = 0; (s = json_array_get(statements, i)); i++) {
        for (size_t k = 0; (effect = json_array_get(json_object_get(s, "tables"), k)); k++) {
            const char *table =
                pfs_rehearsal_whole_table(j->report, pfs_json_string(effect, "table"));

            if (*table && !json_object_get(judged, table) &&
                !pfs_json_bool(facts_of(j, table), "materialized"))
                judge_rows(j, table);
            pfs_json_set_bool(judged, table, true);
        }
    }
    json_decref(judged);
}

/* Tools try statements to see whether something exists. Any other error that ends a transaction
 * loses a part of the migration, and so does a missing COMMIT. psql exits with 0 all the same. */
static void judge_lost_work(struct judge *j)
{
    const json_t *locks = json_object_get(j->transaction, "locks"), *s, *failed = NULL;
    const char *outcome = pfs_json_string(j->transaction, "outcome");
    bool has_blocked = false;

    if (strcmp(outcome, "committed") == 0 || pfs_json_uint(j->report, "exit_status") ||
        pfs_json_uint(j->report, "signal"))
        return;
    for (size_t i = 0; i < json_array_size(locks); i++)
        has_blocked |= pfs_json_uint(json_array_get(locks, i), "blocks_writes_ns") > 0;
    for (size_t i = 0; !failed && (s = json_array_get(statements_of(j->transaction), i)); i++)
        failed = json_object_get(s, "error") ? s : NULL;
    const char *state = pfs_json_string(json_object_get(failed, "error"), "sqlstate");
    const bool is_about_data = strncmp(state, "22", 2) == 0 || strncmp(state, "23", 2) == 0;

    if (has_blocked && strcmp(outcome, "prepared") == 0)
        pfs_json_set_text(j->report, "incomplete",
                          "a prepared transaction keeps its locks, and isn't followed");
    else if (failed && (has_blocked || is_about_data))
        add(j, (struct finding){"failed", ERROR, .statement = failed},
            pfs_path("A transaction failed, though the command didn't: %s", error_of(failed).s));
    else if (has_blocked && strcmp(outcome, "unfinished") == 0)
        add(j, (struct finding){.kind = "failed"},
            pfs_path("The command didn't commit a transaction that has locked a table."));
}

static void judge_transaction(struct judge *j, struct totals *t)
{
    const json_t *locks = json_object_get(j->transaction, "locks");
    const json_t *statements = statements_of(j->transaction);
    const json_t *last = json_array_get(statements, json_array_size(statements) - 1);

    for (size_t i = 0; i < json_array_size(locks); i++)
        judge_lock(j, json_array_get(locks, i));
    judge_changed_tables(j);
    judge_lost_work(j);
    for (size_t i = 0; i < json_array_size(statements); i++)
        judge_statement(j, json_array_get(statements, i), t);
    if (!t->stopper && !strcmp(pfs_json_string(j->transaction, "outcome"), "unfinished"))
        t->stopper = last;
    t->time_ns += pfs_json_uint(j->transaction, "time_ns");
    t->wal_bytes += pfs_json_uint(j->transaction, "wal_bytes");
    t->growth_bytes += json_integer_value(json_object_get(j->transaction, "growth_bytes"));
}

static void judge_ending(struct judge *j, const struct totals *t)
{
    const uint64_t status = pfs_json_uint(j->report, "exit_status");
    const uint64_t signal = pfs_json_uint(j->report, "signal");
    const bool has_error = json_object_get(t->stopper, "error") != NULL;
    const struct pfs_path why =
        has_error ? pfs_path(": %s", error_of(t->stopper).s) : pfs_path(".");
    const struct finding failed = {"failed", ERROR, .statement = t->stopper};
    const struct finding error = {"error", WARNING, .statement = t->stopper};

    if (signal)
        add(j, failed, pfs_path("The command was killed by signal %" PRIu64 "%s", signal, why.s));
    else if (status)
        add(j, failed,
            pfs_path("The command failed with exit status %" PRIu64 "%s", status, why.s));
    else if (t->statements == 0 || !pfs_json_uint(j->report, "connections"))
        add(j, failed,
            pfs_path("The command sent no statement to the copy. Check that it takes its database "
                     "from DATABASE_URL or PGHOST, and hasn't migrated another."));
    else if (has_error)
        add(j, error, pfs_path("A statement failed, and the command went on%s", why.s));
    else if (t->stopper)
        add(j, error, pfs_path("The command left a transaction open, so that was rolled back."));
}

static void judge_totals(struct judge *j, const struct totals *t)
{
    const char *incomplete = pfs_json_string(j->report, "incomplete");

    if (*incomplete)
        add(j, (struct finding){.kind = "incomplete"},
            pfs_path("Not everything could be observed: %s", incomplete));
    if (t->time_ns > j->limits->time_ns)
        add(j, (struct finding){.kind = "time", .amount = t->time_ns},
            pfs_path("The transactions take %s (limit: %s).", pfs_rehearsal_span(t->time_ns).s,
                     pfs_rehearsal_span(j->limits->time_ns).s));
    if (t->wal_bytes > j->limits->wal_bytes)
        add(j, (struct finding){.kind = "wal", .amount = t->wal_bytes},
            pfs_path("The migration writes %s of WAL (limit: %s).", pfs_bytes(t->wal_bytes).s,
                     pfs_bytes(j->limits->wal_bytes).s));
    pfs_json_set_uint(j->report, "statements", t->statements);
    pfs_json_set_uint(j->report, "time_ns", t->time_ns);
    pfs_json_set_uint(j->report, "wal_bytes", t->wal_bytes);
    json_object_set_new(j->report, "growth_bytes", json_integer(t->growth_bytes));
}

enum pfs_rehearsal_verdict pfs_rehearsal_judge(json_t *report,
                                               const struct pfs_rehearsal_limits *limits)
{
    const json_t *transactions = json_object_get(report, "transactions");
    struct judge j = {report, json_array(), limits, NULL};
    enum pfs_rehearsal_verdict verdict = PFS_REHEARSAL_EXCEEDED;
    const char *name = "exceeded";
    struct totals t = {0};

    judge_losses(&j);
    for (size_t i = 0; (j.transaction = json_array_get(transactions, i)); i++)
        judge_transaction(&j, &t);
    judge_ending(&j, &t);
    judge_totals(&j, &t);
    const json_t *worst = json_array_get(j.findings, 0);
    const char *kind = pfs_json_string(worst, "kind");

    if (strcmp(pfs_json_string(worst, "severity"), "error") != 0) {
        verdict = PFS_REHEARSAL_PASSED;
        name = "passed";
    } else if (strcmp(kind, "failed") == 0 || strcmp(kind, "incomplete") == 0) {
        verdict = strcmp(kind, "failed") == 0 ? PFS_REHEARSAL_FAILED : PFS_REHEARSAL_INCOMPLETE;
        name = kind;
    }
    pfs_json_set_text(report, "verdict", name);
    json_object_set_new(report, "findings", j.findings);
    json_object_set_new(report, "caveats", pfs_rehearsal_caveats(report));
    return verdict;
}
