/* What a rehearsal decides without a server: statements, spans of locks, and verdicts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "pg/rehearse/lock_spans.h"
#include "pg/rehearse/safer_forms.h"
#include "pg/rehearse/statement_text.h"
#include "pg/rehearse/verdict.h"

#define COUNT(rows) (sizeof(rows) / sizeof((rows)[0]))

static void test_rehearsal_rules__finds_the_end_of_a_statement(void **state)
{
    static const char *const first[] = {
        "select 1;",
        "; -- a;\n select ';', \";\" /* ; /* ; */ ; */;",
        "select 'it''s;', e'\\';', '\\';",
        "select e'a'\n'\\';';",
        "do $a$ $$; $b$; $a$;",
        "select a$b$, $1;",
        "create rule r as on insert to t do (notify a; notify b);",
        "create function f() begin atomic select case when a then t.end end; select 2; end;",
        "create table t (begin atomic);",
        "begin;",
    };

    (void)state;
    for (size_t i = 0; i < COUNT(first); i++)
        assert_int_equal(pfs_statement_len(pfs_path("%s select $b$;'", first[i]).s, false),
                         strlen(first[i]));
    assert_int_equal(pfs_statement_len("select '\\';'; select", true), strlen("select '\\';';"));
    assert_int_equal(pfs_statement_len(" ; /* a */ -- b", false), 0);
    assert_int_equal(pfs_statement_len("/* open", false), strlen("/* open"));
}

static void test_rehearsal_rules__hides_values(void **state)
{
    static const struct {
        const char *sql, *shown;
        bool hides;
    } rows[] = {
        {" select  1, -- a\n 'b\n c';", "select 1, 'b c'", false},
        {"alter role a password 'secret'", "alter role a password ?", false},
        {"update t2 set a = 'b', c = 1.5e3, d = $1 /* e */", "update t2 set a = ?, c = ?, d = $1",
         true},
        {"select E'a\\'b', x'ff', U&'a', 0x1f, $q$a$q$", "select ?, x?, U&?, ?, ?", true},
        {"select 'open", "select ?", true},
        {"select 1 /* open secret", "select ? ?", true},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++)
        assert_string_equal(pfs_statement_shown(rows[i].sql, false, rows[i].hides).s,
                            rows[i].shown);
}

static void test_rehearsal_rules__times_each_level_of_a_lock(void **state)
{
    struct pfs_lock_spans s = {0};

    (void)state;
    pfs_lock_spans_see(&s, PFS_LEVEL_SHARE, 10, 15, 1);
    pfs_lock_spans_see(&s, PFS_LEVEL_ACCESS_EXCLUSIVE, 20, 22, 2);
    pfs_lock_spans_see(&s, PFS_LEVEL_SHARE, 22, 27, 3); /* ROLLBACK TO */
    pfs_lock_spans_see(&s, PFS_LEVEL_ACCESS_EXCLUSIVE, 30, 31, 4);
    pfs_lock_spans_see(&s, PFS_LEVEL_NONE, 31, 33, 5);
    assert_int_equal(s.strongest, PFS_LEVEL_ACCESS_EXCLUSIVE);
    assert_int_equal(s.of[PFS_LEVEL_SHARE].longest_ns, 23);
    assert_int_equal(s.of[PFS_LEVEL_ACCESS_EXCLUSIVE].longest_ns, 7);
    assert_int_equal(s.of[PFS_LEVEL_ACCESS_EXCLUSIVE].statement, 2);
}

static void test_rehearsal_rules__knows_safer_forms(void **state)
{
    static const struct {
        const char *sql;
        bool scans, rewrites;
        const char *part; /* NULL: there is no advice */
    } rows[] = {
        {"CREATE UNIQUE INDEX i ON t (a)", true, false, "INDEX CONCURRENTLY"},
        {"create index concurrently on t (a)", true, false, NULL},
        {"alter table t add foreign key (a) references u", true, false, "NOT VALID"},
        {"alter table t add check (a) not valid", false, false, NULL},
        {"alter table t add constraint u unique (a)", true, false, "USING INDEX"},
        {"alter table t alter a set not null", true, false, "IS NOT NULL"},
        {"alter table t alter a type bigint", true, true, "new type"},
        {"alter table t alter a type text", false, false, NULL},
        {"alter table t add a uuid default gen_random_uuid()", true, true, "without its default"},
        {"select 'create index on'", true, false, NULL},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(rows); i++) {
        const char *advice = pfs_safer_form(rows[i].sql, rows[i].scans, rows[i].rewrites);

        if (rows[i].part ? !advice || !strstr(advice, rows[i].part) : advice != NULL)
            fail_msg("%s: %s", rows[i].sql, advice ? advice : "no advice");
    }
}

/* Facts are JSON with single quotes. Production writes to t 240 times a second. */
#define MS(n) #n "000000"
#define STATEMENT(number, sql, ms, more)                                                           \
    "{'exact': true, 'number': " #number ", 'sql': '" sql "', 'time_ns': " MS(ms) more "}"
#define ON_T(effect)    ", 'tables': [{'table': 't', " effect "}]"
#define T_ENDS(facts)   ", 'tables': {'t': {" facts "}}"
#define LOCK(table, ms) "{'table': '" table "', 'statement': 1, 'blocks_writes_ns': " MS(ms) "}"
#define TRANSACTION(locks, statements)                                                             \
    "'transactions': [{'outcome': 'committed', 'time_ns': " MS(                                    \
        9000) ", 'wal_bytes': 2048, "                                                              \
              "'locks': [" locks "], 'statements': [" statements "]}]"
#define AND    ", "
#define INDEX  STATEMENT(1, "create index on t (a)", 8000, ON_T("'scans': 1"))
#define ADD    STATEMENT(1, "alter table t add a int", 1, "")
#define SELECT TRANSACTION("", STATEMENT(1, "select", 1, ""))
#define WEAK   "{'table': 't'}"
#define FAILS  TRANSACTION("", STATEMENT(1, "select", 1, ", 'error': {'sqlstate': '22012'}"))
#define NONE   PFS_NO_LIMIT
#define USUAL                                                                                      \
    {                                                                                              \
        1000000000, NONE, NONE, NONE, NONE                                                         \
    }

static const struct {
    const char *facts;
    struct pfs_rehearsal_limits limits;
    enum pfs_rehearsal_verdict verdict;
    const char *first; /* a part of "SEVERITY TEXT ADVICE" of the first finding */
} verdicts[] = {
    {SELECT, USUAL, PFS_REHEARSAL_PASSED, ""},
    {TRANSACTION(LOCK("u", 2000) AND LOCK("t", 8000), INDEX), USUAL, PFS_REHEARSAL_EXCEEDED,
     "error t is locked against writes for 8.0 s (limit: 1.0 s), and is scanned. In production it "
     "gets 240 writes a second, so about 1920 would have waited. Use CREATE INDEX CONCURRENTLY"},
    {TRANSACTION(LOCK("t", 1000), INDEX), USUAL, PFS_REHEARSAL_PASSED, "warning t is locked"},
    {TRANSACTION(LOCK("u", 1), ADD), USUAL, PFS_REHEARSAL_PASSED,
     "note u is locked against writes for 1.0 ms. How often production writes to it isn't known"},
    {TRANSACTION(LOCK("t", 8000), ADD AND STATEMENT(2, "update t", 7000, "")), USUAL,
     PFS_REHEARSAL_EXCEEDED, "Statement 1 took the lock"},
    {TRANSACTION(LOCK("t", 8000), ADD), USUAL, PFS_REHEARSAL_EXCEEDED, "no statement ran"},
    {TRANSACTION(WEAK, STATEMENT(1, "update t", 1, ON_T("'updated': 10000"))), USUAL,
     PFS_REHEARSAL_EXCEEDED, "keeps them locked for up to 9.0 s (limit: 1.0 s)"},
    {TRANSACTION(WEAK,
                 STATEMENT(1, "update t", 1, ON_T("'updated': 10000") ", 'start_ns': " MS(8500))),
     USUAL, PFS_REHEARSAL_PASSED, "in batches"},
    {TRANSACTION(WEAK, STATEMENT(1, "update t", 1, ON_T("'updated': 9999"))), USUAL,
     PFS_REHEARSAL_PASSED, ""},
    {TRANSACTION(WEAK, STATEMENT(1, "update t", 1, ON_T("'updated': 6"))),
     {NONE, NONE, NONE, 5, NONE},
     PFS_REHEARSAL_EXCEEDED,
     "error One transaction changes 6 rows"},
    {TRANSACTION(WEAK, STATEMENT(1, "delete from t", 1, ON_T("'deleted': 1"))) T_ENDS("'rows': 5"),
     {NONE, NONE, NONE, NONE, 0},
     PFS_REHEARSAL_EXCEEDED,
     "error t loses 1 row by"},
    {SELECT T_ENDS("'rows': 9, 'dropped_columns': [{'name': 'c', 'values': 7}]"), USUAL,
     PFS_REHEARSAL_PASSED, "warning Column c of t is dropped, with 7 values"},
    {SELECT T_ENDS("'cold': true, 'dropped': true"),
     {NONE, NONE, NONE, NONE, 99},
     PFS_REHEARSAL_EXCEEDED,
     "with an unknown number of rows"},
    {TRANSACTION("", STATEMENT(1, "a", 1, ON_T("'truncated': true")))
         T_ENDS("'cold': true, 'has_new_file': true"),
     {NONE, NONE, NONE, NONE, 99},
     PFS_REHEARSAL_EXCEEDED,
     "t is truncated, with an unknown number of rows"},
    {TRANSACTION("", STATEMENT(1, "a", 1, ON_T("'dropped': true"))) T_ENDS("'rows': 7"),
     {NONE, NONE, NONE, NONE, 0},
     PFS_REHEARSAL_PASSED,
     ""},
    {SELECT ", 'connections': 0", USUAL, PFS_REHEARSAL_FAILED, "sent no statement"},
    {SELECT, {NONE, 1, NONE, NONE, NONE}, PFS_REHEARSAL_EXCEEDED, "take 9.0 s"},
    {SELECT, {NONE, NONE, 2047, NONE, NONE}, PFS_REHEARSAL_EXCEEDED, "2 KiB of WAL"},
    {FAILS, USUAL, PFS_REHEARSAL_PASSED, "warning A statement failed, and the command went on"},
    {FAILS ", 'exit_status': 3", USUAL, PFS_REHEARSAL_FAILED, "exit status 3: (SQLSTATE 22012)"},
    {TRANSACTION(LOCK("t", 8000), INDEX) ", 'signal': 9", USUAL, PFS_REHEARSAL_FAILED, "signal 9"},
    {"'transactions': []", USUAL, PFS_REHEARSAL_FAILED, "sent no statement"},
    {SELECT ", 'incomplete': 'why'", USUAL, PFS_REHEARSAL_INCOMPLETE, "observed: why"},
};

static void test_rehearsal_rules__judges(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(verdicts); i++) {
        struct pfs_path text = pfs_path("{'connections': 1, 'production': {'span_ns': " MS(
                                            10000) "}, 'tables': "
                                                   "{'t': {'production_writes': 2400}}, %s}",
                                        verdicts[i].facts);

        for (char *quote = text.s; (quote = strchr(quote, '\''));)
            *quote = '"';
        json_t *report = json_loads(text.s, 0, NULL);

        assert_non_null(report);
        const enum pfs_rehearsal_verdict verdict = pfs_rehearsal_judge(report, &verdicts[i].limits);
        const json_t *first = json_array_get(json_object_get(report, "findings"), 0);

        text = pfs_path("%s %s %s", pfs_json_string(first, "severity"),
                        pfs_json_string(first, "text"), pfs_json_string(first, "advice"));
        if (verdict != verdicts[i].verdict || !strstr(text.s, verdicts[i].first) ||
            !first != !*verdicts[i].first)
            fail_msg("row %zu: verdict %d, and: %s", i, verdict, text.s);
        json_decref(report);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rehearsal_rules__finds_the_end_of_a_statement),
        cmocka_unit_test(test_rehearsal_rules__hides_values),
        cmocka_unit_test(test_rehearsal_rules__times_each_level_of_a_lock),
        cmocka_unit_test(test_rehearsal_rules__knows_safer_forms),
        cmocka_unit_test(test_rehearsal_rules__judges),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
