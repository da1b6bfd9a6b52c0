/* What a subscriber does with each change: rows, truncations and DDL. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "pg/logical/statement_batch.h"
#include "tests/lib/pg/subscriber_fixture.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

/* --- rows ------------------------------------------------------------------------------------- */

#define AGAIN(table, why) "rollback, forget, stale " table ", gap " table " (" why "), "
#define FIRES             AGAIN("fires", "it has a trigger or rule that fires on replicas")

static void test_subscriber_apply__a_change_is_applied_or_leaves_a_gap(void **state)
{
    static const struct apply_case cases[] = {
        {"statements are prepared once",
         {BEGIN(101), INSERT(t, 1), INSERT(u, 2), INSERT(t, 3), COMMIT(110), END},
         .trace = "row 1, row 2, row 3, commit 110, confirm 1000"},
        {"a stale table",
         {BEGIN(101), INSERT(skip, 1), INSERT(t, 2), COMMIT(110), BEGIN(102), COMMIT(120), END},
         .trace = "row 2, skipped 'skip', commit 110, commit 120, confirm 1000"},
        {"a new table",
         {BEGIN(101), INSERT(unknown, 1), INSERT(unknown, 2), INSERT(skip, 3), COMMIT(110), END},
         .trace = "gap unknown (it isn't copied yet), skipped 'unknown','skip', commit 110, "
                  "confirm 1000"},
        {"a name may have been another table's in a window",
         {BEGIN(101), INSERT(t, 1), INSERT(u, 2), COMMIT(110), END},
         "forget, " AGAIN("u",
                          "its schema may have been renamed") "row 1, skipped 'u', commit 110, "
                                                              "confirm 1000",
         .mode = PFS_APPLY_WINDOW,
         .match = "namesakes($1, $2) limit 1 [public,t]",
         .answer = "2"},
        {"... and only there",
         {BEGIN(101), INSERT(t, 1), COMMIT(110), END},
         "row 1, commit 110, confirm 1000",
         .match = "namesakes(",
         .answer = "2"},
        {"a copy has the first commit, and lacks the others",
         {BEGIN(102), INSERT(copied, 1), COMMIT(110), BEGIN(101), INSERT(copied, 2), COMMIT(120),
          BEGIN(103), INSERT(copied, 3), COMMIT(130), END},
         .trace = "gap copied (it was just copied), skipped 'copied', commit 110, row 2, "
                  "commit 120, row 3, commit 130, confirm 1000"},
        {"a trigger",
         {BEGIN(101), INSERT(t, 1), INSERT(fires, 2), COMMIT(110), END},
         .trace = "row 1, " FIRES "row 1, skipped 'fires', commit 110, confirm 1000"},
        {"a row without a column",
         {BEGIN(101), SAYS("table public.t: INSERT:"), COMMIT(110), END},
         .trace = AGAIN("t", "a row has other columns") "skipped 't', commit 110, confirm 1000"},
        {"... is fine in a window",
         {BEGIN(101), SAYS("table public.t: INSERT:"), COMMIT(110), END},
         "forget, commit 110, confirm 1000",
         .mode = PFS_APPLY_WINDOW},
        {"a row that isn't found",
         {BEGIN(101), INSERT(t, 1), COMMIT(110), BEGIN(102), DELETE(u, 2), INSERT(t, 3),
          COMMIT(120), END},
         "row 1, commit 110, row 2, " AGAIN(
             "u", "a changed row wasn't found") "row 3, skipped 'u', commit 120, confirm 1000",
         .match = "('2'",
         .answer = "!22012"},
        {"a statement that can't be prepared",
         {BEGIN(101), INSERT(t, 1), COMMIT(110), END},
         AGAIN("t", "a change has failed with SQLSTATE 42704") "skipped 't', commit 110, "
                                                               "confirm 1000",
         .match = "prepare s1",
         .answer = "!42704"},
        {"an earlier failure comes first",
         {BEGIN(101), INSERT(t, 1), MESSAGE("other", ""), INSERT(fires, 2), COMMIT(110)},
         "row 1, " AGAIN("t", "a change has failed with SQLSTATE 23505") FIRES
         "skipped 't','fires', commit 110, confirm 110",
         .match = "('1'",
         .answer = "!23505"},
        {"a table that went with the rollback",
         {BEGIN(101), INSERT(fires, 1)},
         "rollback, forget, stale fires",
         PFS_APPLY_MET_DDL,
         .match = "mark_stale",
         .answer = ""},
        {"a commit that fails",
         {BEGIN(101), INSERT(t, 1), COMMIT(110), END},
         "row 1",
         PFS_EIO,
         .match = "=commit",
         .answer = "!23505"},
    };

    (void)state;
    subscriber_expect_all(cases, COUNT(cases));
}

static void test_subscriber_apply__no_table_is_blamed_for_the_server(void **state)
{
    static const char *const failures[] = {"!", "!08006", "!53100", "!57P01", "!58030"};
    static const struct sql_message slot[] = {BEGIN(101), INSERT(t, 1), COMMIT(110), END, {0}};

    (void)state;
    for (size_t i = 0; i < COUNT(failures); i++) {
        subscriber_begin_round(slot);
        sql_mock_answer("execute s1", failures[i]);
        assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), PFS_EIO);
        assert_string_equal(subscriber_trace().s, "start, row 1");
    }
    /* Its stamp may have counted as progress. */
    subscriber_begin_round(slot);
    sql_mock_answer_once("execute s1", "!23505");
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    assert_int_equal(sql_mock_count("call pg_temp.settle_origin"), 2);
    /* After an interrupt, the state is that of an earlier statement. */
    sql_mock_answer("=earlier", "!23505");
    assert_true(
        pfs_batch_was_refused(fx.s->local.sql, pfs_pg_sql_runf(fx.s->local.sql, "earlier")));
    assert_false(pfs_batch_was_refused(fx.s->local.sql, PFS_ECANCELED));
}

#define TRUNCATE(tables, flags)                                                                    \
    BEGIN(102), SAYS("table " tables ": TRUNCATE:" flags), COMMIT(110), END

static void test_subscriber_apply__truncates_in_one_statement(void **state)
{
    static const struct apply_case cases[] = {
        {"tables",
         {TRUNCATE("public.t, public.skip, public.u", "")},
         .trace = "truncate only t,only u, skipped 'skip', commit 110, confirm 1000"},
        {"none",
         {TRUNCATE("public.skip, public.parent", "")},
         .trace = "skipped 'skip', commit 110, confirm 1000"},
        {"sequences",
         {TRUNCATE("public.t", " restart_seqs")},
         .trace = "truncate only t restart identity, sequences, commit 110, confirm 1000"},
        {"partitions",
         {TRUNCATE("public.parent, public.t", "")},
         .trace = "truncate only t, parent, commit 110, confirm 1000"},
        {"... in a window",
         {TRUNCATE("public.parent, public.t", "")},
         "forget, truncate only t, commit 110, confirm 1000",
         .mode = PFS_APPLY_WINDOW},
        {"... of which one has later rows",
         {TRUNCATE("public.parent, public.copied, public.t", "")},
         .trace = "gap copied (it was just copied), truncate only t, skipped 'copied', "
                  "commit 110, confirm 1000"},
        {"a failure",
         {TRUNCATE("public.skip, public.t, public.u", "")},
         "truncate only t,only u, " AGAIN(
             "t", "a change has failed with SQLSTATE 0A000") "truncate only u, skipped 'skip','t', "
                                                             "commit 110, confirm 1000",
         .match = "truncate only t",
         .answer = "!0A000"},
        {"a trigger",
         {TRUNCATE("public.t, public.fires, public.u", "")},
         .trace = FIRES "truncate only t,only u, skipped 'fires', commit 110, confirm 1000"},
    };

    (void)state;
    subscriber_expect_all(cases, COUNT(cases));
}

/* A commit's position is also its time, and each transaction begins at the previous one's. */
static void test_subscriber_apply__a_job_that_truncates_is_skipped(void **state)
{
    static const struct sql_message truncation = SAYS("table public.t: TRUNCATE: restart_seqs");

    (void)state;
    for (int n = 10; n <= 11; n++) {
        struct sql_message slot[20] = {BEGIN(101), truncation, COMMIT(110), BEGIN(102)};

        for (int i = 0; i < n; i++)
            slot[4 + i] = truncation;
        slot[4 + n] = (struct sql_message)COMMIT(1000);
        subscriber_begin_round(slot);
        assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
        assert_int_equal(sql_mock_count("[1,it is truncated very often]"), n == 11);
        assert_int_equal(sql_mock_count(SQL_SEQUENCES), n == 11 ? 1 : 2);
    }
}

static void test_subscriber_apply__slow_scans_give_way_to_a_copy(void **state)
{
    static const struct {
        struct sql_message slot[9];
        unsigned slow_ms;
        bool goes_stale;
    } cases[] = {
        {{BEGIN(101), DELETE(keyless, 1), DELETE(t, 2), DELETE(keyless, 3), COMMIT(110), END},
         30000,
         false},
        {{BEGIN(101), DELETE(keyless, 1), DELETE(t, 2), DELETE(keyless, 3), COMMIT(110), END},
         30001,
         true},
        {{BEGIN(101), DELETE(keyless, 1), DELETE(t, 2), DELETE(t, 3), COMMIT(110), END},
         30001,
         false},
        {{BEGIN(101), DELETE(t, 1), DELETE(t, 2), DELETE(keyless, 3), COMMIT(110), END},
         30001,
         false},
        {{BEGIN(101), DELETE(keyless, 1), COMMIT(110), BEGIN(102), DELETE(keyless, 2), COMMIT(120),
          END},
         30001,
         false},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        subscriber_begin_round(cases[i].slot);
        sql_mock.message_ms = 1001; /* so each is a batch */
        sql_mock.slow = "('1'";
        sql_mock.slow_ms = cases[i].slow_ms;
        assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
        assert_int_equal(sql_mock_count("mark_stale(oid, $2)"), cases[i].goes_stale);
    }
}

/* --- limits ----------------------------------------------------------------------------------- */

/* One transaction with that many messages, and an XID that empties the caches. */
static void apply_many(size_t n, const char *odd, const char *even)
{
    static struct sql_message slot[600];

    memset(slot, 0, sizeof(slot));
    slot[0] = (struct sql_message)BEGIN(4294967295);
    for (size_t i = 1; i <= n; i++)
        slot[i] = (struct sql_message)SAYS(i % 2 ? odd : even);
    slot[n + 1] = (struct sql_message)COMMIT(1000);
    subscriber_begin_round(slot);
}

static void test_subscriber_apply__batches_are_bounded(void **state)
{
    static const char row[] = "table public.t: DELETE: id[integer]:1";
    static char large[600000];

    (void)state;
    apply_many(550, row, row);
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    assert_int_equal(sql_mock_count("('1'"), 550);
    assert_int_equal(sql_mock_count("prepare s"), 2); /* the second with the stamp */
    assert_int_equal(sql_mock_count("pg_temp.layout($1"), 1);
    assert_int_equal(sql_mock.largest_batch, 500);
    memset(large, '1', sizeof(large) - 1);
    memcpy(large, row, strlen(row));
    apply_many(5, large, large);
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    assert_int_equal(sql_mock.largest_batch, 3); /* the last row, its commit, and "deallocate" */
}

static void test_subscriber_apply__many_inserts_are_copied(void **state)
{
    static const char odd[] = "table public.t: INSERT: id[integer]:3";
    static const char even[] = "table public.t: INSERT: id[integer]:4";

    (void)state;
    apply_many(35, odd, even);
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    assert_non_null(strstr(subscriber_trace().s,
                           "row 3, row 4, copy t from stdin, rows 3\n4\n3\n, commit 1000"));
    assert_int_equal(sql_mock_count("execute s1"), 32);

    apply_many(70, odd, "table public.u: INSERT: id[integer]:4");
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    assert_int_equal(sql_mock_count("=copy t from stdin"), 0);

    apply_many(35, odd, even);
    sql_mock_answer("rows 3", "!23505");
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    assert_non_null(strstr(subscriber_trace().s, "23505), skipped 't', commit 1000"));
}

static void test_subscriber_apply__caches_are_bounded(void **state)
{
    static const struct {
        struct sql_message slot[5];
        unsigned n_prepared;
        size_t n_emptied;
    } cases[] = {{{BEGIN(101), COMMIT(1000)}, 9999, 0},
                 {{BEGIN(101), COMMIT(1000)}, 10000, 1},
                 {{BEGIN(16777215), COMMIT(1000)}, 0, 0},
                 {{BEGIN(16777216), COMMIT(110), BEGIN(16777217), COMMIT(1000)}, 0, 1}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        subscriber_begin_round(cases[i].slot);
        sql_mock_answer(SQL_VIEW, "20000000:20000000:");
        assert_int_equal(pfs_subscriber_refresh_view(fx.s, fx.source), 0);
        for (unsigned k = 0; k < cases[i].n_prepared; k++)
            json_object_set_new(fx.s->statements, pfs_lsn_print(k).s, json_null());
        assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
        assert_int_equal(sql_mock_count("=deallocate all"), cases[i].n_emptied);
    }
}

/* --- DDL -------------------------------------------------------------------------------------- */

#define DDL(prefix, content)                                                                       \
    BEGIN(101), COMMIT(110), BEGIN(102), MESSAGE(prefix, content), COMMIT(120), END
#define IGNORED "commit 110, commit 120, confirm 1000"
#define STOPPED "rollback, forget", PFS_APPLY_MET_DDL

static void test_subscriber_apply__replays_only_the_triggers_statements(void **state)
{
    static const struct apply_case cases[] = {
        {"another program's", {DDL("f2", "SECRET{}")}, .trace = IGNORED},
        {"in a window", {DDL("f", "SECRET{}")}, "forget, " IGNORED, .mode = PFS_APPLY_WINDOW},
        {"already compared",
         {DDL("f", "SECRET{}")},
         IGNORED,
         .match = "state->>'snapshot'",
         .answer = "103:103:"},
        {"not yet",
         {DDL("f", "SECRET{}")},
         "commit 110, " STOPPED,
         .match = "state->>'snapshot'",
         .answer = "102:103:102"},
        {"forged", {DDL("f", "SECRE{}")}, "forget, commit 110, " STOPPED, .mode = PFS_APPLY_REPLAY},
        {"an empty secret",
         {DDL("f", "{}")},
         "forget, commit 110, " STOPPED,
         PFS_APPLY_REPLAY,
         .match = "f.secret",
         .answer = ""},
        {"no secret",
         {DDL("f", "SECRET{}")},
         "forget, commit 110, " STOPPED,
         PFS_APPLY_REPLAY,
         .match = "f.secret",
         .answer = "!42P01"},
        {"not replayable",
         {DDL("f", "SECRET{}")},
         "forget, commit 110, " STOPPED,
         PFS_APPLY_REPLAY,
         .match = "begin_replay",
         .answer = ""},
        {"refused",
         {DDL("f", "SECRET{}")},
         "forget, commit 110, DDL, " STOPPED,
         PFS_APPLY_REPLAY,
         .match = "=DDL",
         .answer = "!42601"},
        {"a full disk",
         {DDL("f", "SECRET{}")},
         "forget, commit 110, DDL",
         PFS_EIO,
         PFS_APPLY_REPLAY,
         .match = "=DDL",
         .answer = "!53100"},
        {"a locked sequence",
         {DDL("f", "SECRET{}")},
         "forget, commit 110, DDL, own role, forget, rollback, forget",
         PFS_EAGAIN,
         PFS_APPLY_REPLAY,
         .match = SQL_SEQUENCES,
         .answer = "!55P03"},
        {"replayed",
         {BEGIN(101), INSERT(t, 1), MESSAGE("f", "SECRET{}"), INSERT(t, 2), COMMIT(110), BEGIN(102),
          COMMIT(120), END},
         "forget, row 1, DDL, own role, gap t (rewritten), gap u (unlogged), forget, row 2, "
         "sequences, commit 110, commit 120, confirm 1000",
         .mode = PFS_APPLY_REPLAY,
         .match = "end_replay($1) [{}]",
         .answer = "t|rewritten;u|unlogged"},
    };

    (void)state;
    subscriber_expect_all(cases, COUNT(cases));
    assert_int_equal(sql_mock_count("pg_temp.layout($1"), 2);
    assert_int_equal(sql_mock_count("prepare s1 as insert"), 2);
    assert_int_equal(sql_mock_count(SQL_SEQUENCES), 1);
    assert_string_equal(fx.times.s, " 110 120");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_subscriber_apply__a_change_is_applied_or_leaves_a_gap),
        cmocka_unit_test(test_subscriber_apply__no_table_is_blamed_for_the_server),
        cmocka_unit_test(test_subscriber_apply__truncates_in_one_statement),
        cmocka_unit_test(test_subscriber_apply__a_job_that_truncates_is_skipped),
        cmocka_unit_test(test_subscriber_apply__slow_scans_give_way_to_a_copy),
        cmocka_unit_test(test_subscriber_apply__batches_are_bounded),
        cmocka_unit_test(test_subscriber_apply__many_inserts_are_copied),
        cmocka_unit_test(test_subscriber_apply__caches_are_bounded),
        cmocka_unit_test(test_subscriber_apply__replays_only_the_triggers_statements),
    };

    return cmocka_run_group_tests(tests, NULL, subscriber_teardown);
}
