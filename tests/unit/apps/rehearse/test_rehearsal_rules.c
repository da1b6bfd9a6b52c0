/* What a rehearsal decides without a server: statements, spans of locks, and advice. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "apps/rehearse/lock_spans.h"
#include "apps/rehearse/safer_forms.h"
#include "apps/rehearse/statement_text.h"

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
        const enum pfs_table_work work = rows[i].scans + rows[i].rewrites;
        const char *advice = pfs_safer_form(rows[i].sql, work, &(struct pfs_table_facts){0}, 15);

        if (rows[i].part ? !advice || !strstr(advice, rows[i].part) : advice != NULL)
            fail_msg("%s: %s", rows[i].sql, advice ? advice : "no advice");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rehearsal_rules__finds_the_end_of_a_statement),
        cmocka_unit_test(test_rehearsal_rules__hides_values),
        cmocka_unit_test(test_rehearsal_rules__times_each_level_of_a_lock),
        cmocka_unit_test(test_rehearsal_rules__knows_safer_forms),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
