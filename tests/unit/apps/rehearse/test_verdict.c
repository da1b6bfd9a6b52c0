/* From facts and limits to findings. Each row is a migration of one transaction, which takes 9 s
 * and writes 2 KiB of WAL. Production writes to t 240 times a second; nothing is known about u. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "apps/rehearse/verdict.h"
#include "base/path.h"

#define NS_PER_MS   UINT64_C(1000000)
#define JUDGE(rows) judge_all(rows, sizeof(rows) / sizeof((rows)[0]))

enum { T, U, P, TABLES, STEPS = 2 };

/* A statement; there is none without a command. */
struct step {
    const char *command;
    unsigned ms, start_ms;
    const char *sqlstate;
    bool may_have_committed;
    struct pfs_count timeout_ms;
    struct pfs_effect t, u;
};

struct row {
    const char *name;
    enum pfs_rehearsal_verdict verdict;
    const char
        *first; /* a part of "SEVERITY TEXT ADVICE" of the first finding; "": there is none */

    struct step steps[STEPS];
    enum pfs_transaction_outcome outcome;
    unsigned blocked_ms[TABLES]; /* writers, by locks of the first statement */
    struct pfs_table_facts t, u;
    bool is_partitioned; /* t and u are partitions of p */
    int exit_status, signal;
    bool is_elsewhere; /* it connects only to another database */
    const char *incomplete, *uncompared;
    bool has_compared_values;
    const char *says;                   /* a statement that acknowledges something */
    bool writes_u_first;                /* production does, and then t */
    size_t n_findings;                  /* 0: any number */
    struct pfs_rehearsal_limits limits; /* 0: the default */
};

struct migration {
    struct pfs_rehearsal_facts facts;
    struct pfs_transaction_facts transaction;
    struct pfs_table_facts tables[TABLES];
    struct pfs_lock_facts locks[TABLES];
    struct pfs_statement_facts statements[STEPS];
    struct pfs_effect effects[STEPS][2];
};

static void add_tables(struct migration *m, const struct row *row)
{
    static const char *const names[] = {"t", "u", "p"};

    m->tables[T] = row->t;
    m->tables[U] = row->u;
    m->tables[T].production_writes = pfs_counted(2400);
    for (int i = TABLES - 1; i >= 0; i--) {
        struct pfs_table_facts *t = &m->tables[i];

        t->oid = i;
        t->name = t->known_as = t->bare_name = names[i];
        t->owner = "";
        t->partition_of = row->is_partitioned && i != P ? &m->tables[P] : NULL;
        t->next = m->facts.tables;
        m->facts.tables = t;
        m->locks[i] = (struct pfs_lock_facts){.next = m->transaction.locks,
                                              .table = t,
                                              .statement = 1,
                                              .blocks_writes_ns = row->blocked_ms[i] * NS_PER_MS};
        m->transaction.locks = &m->locks[i];
    }
}

static void add_statements(struct migration *m, const struct row *row)
{
    struct pfs_statement_facts **tail = &m->transaction.statements;

    for (int i = 0; i < STEPS && row->steps[i].command; i++) {
        const struct step *s = &row->steps[i];
        struct pfs_effect *e = m->effects[i];

        e[T] = s->t;
        e[U] = s->u;
        e[T].table = &m->tables[T];
        e[U].table = &m->tables[U];
        e[T].next = &e[U];
        m->statements[i] = (struct pfs_statement_facts){.number = i + 1,
                                                        .sql = s->command,
                                                        .command = s->command,
                                                        .start_ns = s->start_ms * NS_PER_MS,
                                                        .costs.time_ns = s->ms * NS_PER_MS,
                                                        .may_have_committed = s->may_have_committed,
                                                        .sqlstate = s->sqlstate,
                                                        .lock_timeout_ms = s->timeout_ms,
                                                        .effects = e};
        *tail = &m->statements[i];
        tail = &m->statements[i].next;
        m->facts.transactions = &m->transaction;
    }
}

static uint64_t or_none(uint64_t limit)
{
    return limit ? limit : PFS_NO_LIMIT;
}

static void judge(const struct row *row)
{
    const struct pfs_rehearsal_limits limits = {.lock_ns = or_none(row->limits.lock_ns),
                                                .time_ns = or_none(row->limits.time_ns),
                                                .wal_bytes = or_none(row->limits.wal_bytes),
                                                .rows = or_none(row->limits.rows),
                                                .destroyed = or_none(row->limits.destroyed),
                                                .is_strict = row->limits.is_strict,
                                                .policy = row->limits.policy};
    struct migration m = {
        .facts = {.machine = "",
                  .postgres = "",
                  .role = "",
                  .version = 15,
                  .deadlock_timeout_ms = 1000,
                  .uncompared = row->uncompared,
                  .has_compared_values = row->has_compared_values,
                  .shared_buffers = "",
                  .has_exact_counts = true,
                  .production.span_ns = 10000 * NS_PER_MS,
                  .connections = !row->is_elsewhere,
                  .incomplete = row->incomplete,
                  .exit_status = row->exit_status,
                  .signal = row->signal},
        .transaction = {.outcome = row->outcome, .costs = {9000 * NS_PER_MS, 2048, 0}}};
    struct pfs_table_link link = {.table = &m.tables[T]};
    struct pfs_rehearsal_report report;
    struct pfs_path text = {""};

    add_tables(&m, row);
    add_statements(&m, row);
    m.tables[U].written_next = row->writes_u_first ? &link : NULL;
    if (row->says)
        pfs_intentions_read(&m.facts.intentions, &m.facts.pool, row->says, false);
    assert_int_equal(pfs_rehearsal_judge(&m.facts, &limits, &report), 0);
    const struct pfs_finding *f = report.findings;

    if (f)
        text = pfs_path("%s %s %s", pfs_finding_severity_name(f->severity), f->text,
                        f->advice ? f->advice : "");
    if (report.verdict != row->verdict || !strstr(text.s, row->first) || (f && !*row->first))
        fail_msg("%s: verdict %d, and: %s", row->name, report.verdict, text.s);
    if (row->n_findings && report.n_findings != row->n_findings)
        fail_msg("%s: %zu findings", row->name, report.n_findings);
    pfs_rehearsal_report_release(&report);
    pfs_rehearsal_facts_release(&m.facts);
}

static void judge_all(const struct row *rows, size_t n)
{
    for (size_t i = 0; i < n; i++)
        judge(&rows[i]);
}

/* clang-format off */
#define PASSED         PFS_REHEARSAL_PASSED
#define EXCEEDED       PFS_REHEARSAL_EXCEEDED
#define FAILED         PFS_REHEARSAL_FAILED
#define INCOMPLETE     PFS_REHEARSAL_INCOMPLETE
#define OUTCOME(name)  .outcome = PFS_TRANSACTION_##name
#define T_HAS(what, n) .t.counts[PFS_EFFECT_##what] = (n)
#define T_IS(change)   .t.storage = PFS_STORAGE_##change
#define ROWS(n)        .rows = {true, (n)}
#define LEFT(n)        .rows_left = {true, (n)}
#define SELECT         {"SELECT", .ms = 1}
#define ALTER          {"ALTER TABLE", .ms = 1}
#define INDEX          {"create index on t (a)", 8000, T_HAS(SCANS, 1)}
#define ERROR(state)   {"SELECT", .sqlstate = (state)}

static const struct row locks[] = {
    {"nothing is blocked", PASSED, "", .steps = {SELECT}},
    {"a long scan", EXCEEDED,
     "error t is locked against writes for 8.0 s (limit: 1.0 s), and is scanned. In production it "
     "gets 240 writes a second, so about 1920 would have waited. Use CREATE INDEX CONCURRENTLY",
     {INDEX}, .blocked_ms = {8000, 2000}},
    {"the longest comes first", EXCEEDED, "error u is", {ALTER}, .blocked_ms = {2000, 8000}},
    {"a scan at the limit", PASSED, "warning t is", {ALTER, INDEX}, .blocked_ms[T] = 1000},
    {"a scan of no rows", PASSED, "note t is", {INDEX}, .blocked_ms[T] = 1, .t = {ROWS(0)}},
    {"a brief lock", PASSED,
     "note u is locked against writes for 1.0 ms. How often production writes to it isn't known",
     {ALTER}, .blocked_ms[U] = 1},
    {"a later statement is slow", EXCEEDED, "Statement 1 took the lock",
     {ALTER, {"UPDATE", .ms = 7000}}, .blocked_ms[T] = 8000},
    {"the tool is slow", EXCEEDED, "no statement ran", {ALTER}, .blocked_ms[T] = 8000},
    {"a table stands for its partition", PASSED, "note p is",
     {ALTER}, .blocked_ms = {[T] = 5, [P] = 5}, .is_partitioned = true},
    {"unless that is blocked for longer", EXCEEDED, "error t is",
     {ALTER}, .blocked_ms = {[T] = 2000, [P] = 5}, .is_partitioned = true},
    {"many rows", EXCEEDED, "keeps them locked for up to 9.0 s (limit: 1.0 s)",
     .steps = {{"UPDATE", T_HAS(UPDATED, 10000)}}},
    {"many rows, briefly", PASSED, "in batches",
     .steps = {{"UPDATE", .start_ms = 8500, T_HAS(UPDATED, 10000)}}},
    {"many rows, perhaps in batches", PASSED, "",
     .steps = {{"CALL", .may_have_committed = true, T_HAS(UPDATED, 10000)}}},
    {"not so many", PASSED, "", .steps = {{"UPDATE", T_HAS(UPDATED, 9999)}}},
    {"the rows of partitions add up", EXCEEDED, "error One transaction changes 6 rows of p",
     {{"UPDATE", T_HAS(UPDATED, 3)}, {"DELETE", .u.counts[PFS_EFFECT_DELETED] = 3}},
     .is_partitioned = true, .limits.rows = 5},
};

static struct pfs_column_facts column = {.name = "c", .values = {true, 7}, .is_dropped = true};

static const struct row losses[] = {
    {"at the limit", PASSED, "warning t loses 1 row by",
     {{"DELETE", T_HAS(DELETED, 1)}}, .t = {ROWS(5)}, .limits.destroyed = 1},
    {"undone by a savepoint", PASSED, "",
     {{"DELETE", T_HAS(DELETED, 30)}}, .t = {ROWS(30), LEFT(30)}},
    {"rolled back", PASSED, "",
     {{"DELETE", T_HAS(DELETED, 30)}}, OUTCOME(ROLLED_BACK), .t.is_cold = true},
    {"deleted unseen", EXCEEDED, "t loses 8 rows", {SELECT}, .t = {ROWS(30), LEFT(22)}},
    {"hidden by new rows", EXCEEDED, "t loses 4 rows",
     {{"DO", T_HAS(DELETED, 4), T_HAS(INSERTED, 100)}}, .t = {ROWS(30), LEFT(126)}},
    {"a column", EXCEEDED, "error Column c of t is dropped, with 7 values",
     {SELECT}, .t = {ROWS(9), .columns = &column}},
    {"an uncounted drop", EXCEEDED, "with an unknown number of rows",
     {SELECT}, .t = {.is_cold = true, .is_dropped = true}, .limits.destroyed = 99},
    {"an uncounted truncation", EXCEEDED, "t is truncated, with an unknown number of rows",
     {{"TRUNCATE TABLE", T_IS(TRUNCATED)}}, .t = {.is_cold = true, .has_new_file = true},
     .limits.destroyed = 99},
    {"a drop that was undone", PASSED, "", {{"DROP TABLE", T_IS(DROPPED)}}, .t = {ROWS(7)}},
    {"a routine truncates and refills", EXCEEDED, "t is truncated, with 30 rows",
     {{"DO", T_IS(REWRITTEN), T_HAS(INSERTED, 90)}},
     .t = {ROWS(30), LEFT(90), .has_new_file = true}},
    {"a routine rewrites and adds", PASSED, "",
     {{"DO", T_IS(REWRITTEN), T_HAS(INSERTED, 90)}},
     .t = {ROWS(30), LEFT(120), .has_new_file = true}},
    {"rows move between partitions", PASSED, "",
     {{"UPDATE", T_HAS(DELETED, 5), .u.counts[PFS_EFFECT_INSERTED] = 5}},
     .t = {ROWS(10), LEFT(5)}, .u = {ROWS(0), LEFT(5)}, .is_partitioned = true},
    {"the losses of partitions add up", EXCEEDED, "error t is dropped, with 10 rows",
     {SELECT}, .t = {ROWS(10), .is_dropped = true}, .u = {ROWS(20), LEFT(10)},
     .is_partitioned = true, .limits.destroyed = 19},
    {"no count at the end", INCOMPLETE, "t can't be counted any more",
     {SELECT}, .t = {ROWS(5), .is_unreadable = true}},
    {"an error goes before a loss that is allowed", EXCEEDED, "error t is locked",
     {ALTER}, .blocked_ms[T] = 2000, .t = {ROWS(5), LEFT(4)}, .limits.destroyed = 1},
};

static const struct row endings[] = {
    {"no statement", FAILED, .first = "sent no statement"},
    {"another database", FAILED, "sent no statement", {SELECT}, .is_elsewhere = true},
    {"too long", EXCEEDED, "take 9.0 s", {SELECT}, .limits.time_ns = 1},
    {"too much WAL", EXCEEDED, "2 KiB of WAL", {SELECT}, .limits.wal_bytes = 2047},
    {"an error under a savepoint", PASSED, "warning A statement failed, and the command went on",
     .steps = {ERROR("22012")}},
    {"a probe for a table", PASSED, "warning A statement", {ERROR("42P01")}, OUTCOME(ROLLED_BACK)},
    {"bad data", FAILED, "though the command didn't", {ERROR("23505")}, OUTCOME(ROLLED_BACK)},
    {"an error after DDL", FAILED, "though the command didn't",
     {ALTER, ERROR("42P01")}, OUTCOME(ROLLED_BACK), .blocked_ms[T] = 1},
    {"no COMMIT", FAILED, "didn't commit", {ALTER}, OUTCOME(UNFINISHED), .blocked_ms[T] = 1},
    {"no COMMIT after reading", PASSED, "left a transaction open", {SELECT}, OUTCOME(UNFINISHED)},
    {"two-phase commit", INCOMPLETE, "prepared", {ALTER}, OUTCOME(PREPARED), .blocked_ms[T] = 1},
    {"the first error is the cause", FAILED, "exit status 3: (SQLSTATE 22012)",
     {ERROR("22012"), ERROR("25P02")}, OUTCOME(ROLLED_BACK), .exit_status = 3},
    {"a probe isn't the cause", FAILED, "exit status 1. ", {ERROR("42P01"), SELECT},
     .exit_status = 1},
    {"nor is an error before more work", FAILED, "exit status 1. ", {ERROR("42P07"), ALTER},
     .exit_status = 1},
    {"cleaning up isn't more work", FAILED, "exit status 1: (SQLSTATE 23505)",
     {ERROR("23505"), SELECT}, .exit_status = 1},
    {"the same error twice", PASSED, "went on", {ERROR("22012"), ERROR("22012")}, .n_findings = 1},
    {"killed", FAILED, "signal 9", {INDEX}, .blocked_ms[T] = 8000, .signal = 9},
    {"a gap", INCOMPLETE, "observed: why", {SELECT}, .exit_status = 1, .incomplete = "why"},
};

#define STRICT           .limits.is_strict = true
#define LOCKS(table, ms) {"ALTER TABLE", .table.lock = PFS_LEVEL_ACCESS_EXCLUSIVE, \
                          .timeout_ms = {true, (ms)}}
#define MAX_LOCK         .limits.lock_ns = (1000 * NS_PER_MS)
#define SEVERITY(of, is) .limits.policy.rules[PFS_RULE_##of] = {true, PFS_SEVERITY_##is}
#define FAILS(sql, with) {sql, .sqlstate = (with)}
#define REWRITE          {"ALTER TABLE", .ms = 1, T_IS(REWRITTEN)}
#define LOSS             {SELECT}, .t = {ROWS(5), LEFT(4)}

static const struct row hazards[] = {
    {"a loss", EXCEEDED, "error t loses 1 row", LOSS, STRICT},
    {"acknowledged", PASSED, "note t loses", LOSS, STRICT, .n_findings = 1,
     .says = "/* x */ SET LOCAL pagefs.allow TO $$ data-loss  t:why$$"},
    {"under another rule", EXCEEDED, "error t loses", LOSS, STRICT, .n_findings = 2,
     .says = "set pagefs.allow = 'long-lock t'"},
    {"for another table", EXCEEDED, "error t loses", LOSS, STRICT,
     .says = "set pagefs.allow = 'data-loss u'"},
    {"only --strict lets it lift a limit", EXCEEDED, "error t is locked", {ALTER},
     .blocked_ms[T] = 2000, .says = "set pagefs.allow = 'long-lock t'"},
    {"as here", PASSED, "note t is locked", {ALTER}, .blocked_ms[T] = 2000, STRICT, MAX_LOCK,
     .says = "set pagefs.allow = 'long-lock u, t: both'"},
    {"no default stopwatch", PASSED, "warning t is locked", {ALTER}, .blocked_ms[T] = 2000, STRICT},
    {"but the user's", EXCEEDED, "limit: 1.0 s", {ALTER}, .blocked_ms[T] = 2000, STRICT, MAX_LOCK},
    {"which no policy lifts", EXCEEDED, "limit: 1.0 s", {ALTER}, .blocked_ms[T] = 2000, STRICT,
     MAX_LOCK, SEVERITY(LONG_LOCK, NOTE)},
    {"a lowered rule", PASSED, "warning t loses", LOSS, STRICT, SEVERITY(DATA_LOSS, WARNING)},
    {"a raised rule", EXCEEDED, "error t is locked without", {LOCKS(t, 0)},
     SEVERITY(LOCK_TIMEOUT, ERROR)},
    {"a loss without --strict", EXCEEDED, "error t loses 1 row", LOSS},
    {"which is acknowledged", PASSED, "note t loses", LOSS,
     .says = "set pagefs.allow = 'data-loss t: why'"},
    {"or lowered", PASSED, "warning t loses", LOSS, SEVERITY(DATA_LOSS, WARNING)},
    {"a failed change without --strict", EXCEEDED, "error A statement failed",
     {FAILS("alter table v", "42P01")}, OUTCOME(ROLLED_BACK)},
    {"a failed change", EXCEEDED, "error A statement failed", {FAILS("altre table t", "42601")},
     OUTCOME(ROLLED_BACK), STRICT},
    {"a failed query", PASSED, "warning A statement", {ERROR("42P01")}, OUTCOME(ROLLED_BACK),
     STRICT},
    {"one that writes", EXCEEDED, "error A statement",
     {FAILS("with d as (delete from v) select", "42P01")}, OUTCOME(ROLLED_BACK), STRICT},
    {"a tool's own table", PASSED, "warning A statement",
     {FAILS("create table public.schema_version ()", "42P07")}, OUTCOME(ROLLED_BACK), STRICT},
    {"a column that has its name", EXCEEDED, "error A statement",
     {FAILS("alter table v add schema_version int", "42P01")}, OUTCOME(ROLLED_BACK), STRICT},
    {"a database that exists", PASSED, "warning A statement", {FAILS("create database d", "42P04")},
     OUTCOME(ROLLED_BACK), STRICT},
    {"a retry", PASSED, "warning A statement", {FAILS("ALTER TABLE", "55P03"), ALTER}, STRICT},
    {"the same text is no retry after other errors", EXCEEDED, "error A statement",
     {FAILS("ALTER TABLE", "42703"), ALTER}, STRICT},
    {"a new table without COMMIT", EXCEEDED, "left a transaction open",
     {{"CREATE TABLE", .ms = 1}, SELECT}, OUTCOME(UNFINISHED), STRICT},
    {"bad data fails the migration", FAILED, "though the command didn't",
     {FAILS("INSERT", "23505")}, OUTCOME(ROLLED_BACK), STRICT, .n_findings = 1},
    {"a quick rewrite", EXCEEDED, "is rewritten", {REWRITE}, .blocked_ms[T] = 1,
     .t = {ROWS(10000)}, STRICT},
    {"of a small table", PASSED, "warning t is", {REWRITE}, .blocked_ms[T] = 1,
     .t = {ROWS(9999)}, STRICT},
    {"of a few large rows", EXCEEDED, "is rewritten", {REWRITE}, .blocked_ms[T] = 1,
     .t = {ROWS(9), .bytes = 32 << 20}, STRICT},
    {"many writes under a lock", EXCEEDED, "u is locked against writes for 1.0 ms, while many",
     {{"INSERT", T_HAS(INSERTED, 5000)}, {"INSERT", T_HAS(INSERTED, 5000)}},
     .blocked_ms[U] = 1, STRICT},
    {"no lock_timeout", PASSED, "warning t is locked without", .steps = {LOCKS(t, 0)}},
    {"a useless one", EXCEEDED, "more than a minute", {LOCKS(t, 60001)}, STRICT},
    {"partitions are merged", EXCEEDED, "error p is locked without", {LOCKS(t, 0), LOCKS(u, 0)},
     .is_partitioned = true, STRICT, .n_findings = 1},
    {"against production's order", EXCEEDED, "can deadlock", {LOCKS(t, 1000), LOCKS(u, 1000)},
     .writes_u_first = true, STRICT},
    {"but it gives up first", PASSED, "", {LOCKS(t, 999), LOCKS(u, 999)},
     .writes_u_first = true, STRICT},
    {"in production's order", PASSED, "", {LOCKS(u, 1000), LOCKS(t, 1000)},
     .writes_u_first = true, STRICT},
    {"no comparison", INCOMPLETE, "observed: why", {SELECT}, .uncompared = "why"},
    {"which the policy doesn't need", PASSED, "", {SELECT}, .uncompared = "why",
     SEVERITY(OVERWRITTEN, WARNING)},
    {"only the values are compared", PASSED, "", {SELECT}, .uncompared = "why",
     .has_compared_values = true},
    {"which --strict doesn't accept", INCOMPLETE, "observed: why", {SELECT}, .uncompared = "why",
     .has_compared_values = true, STRICT},
};
/* clang-format on */

static void test_verdict__locks(void **state)
{
    (void)state;
    JUDGE(locks);
}

static void test_verdict__losses(void **state)
{
    (void)state;
    JUDGE(losses);
}

static void test_verdict__endings(void **state)
{
    (void)state;
    JUDGE(endings);
}

static void test_verdict__hazards(void **state)
{
    (void)state;
    JUDGE(hazards);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_verdict__locks),
        cmocka_unit_test(test_verdict__losses),
        cmocka_unit_test(test_verdict__endings),
        cmocka_unit_test(test_verdict__hazards),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
