/* The steps of a subscriber's rounds and comparisons, the times of its markers, and its copies. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "tests/lib/pg/subscriber_fixture.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

/* In the markers: a microsecond after the time that the follower has; and the view's time. */
#define AS_OF_NS  (5 * PFS_NS_PER_S)
#define JUST_THEN " 1970-01-01T00:00:05.000001Z"
#define VIEW_TIME " 1970-01-01T00:00:07Z"

static const struct sql_message one_commit[] = {BEGIN(101), INSERT(t, 1), COMMIT(110), END, {0}};
static const struct sql_message migration[] = {
    BEGIN(101),  INSERT(t, 1), COMMIT(110), BEGIN(102), MESSAGE("f", "SECRET{}"),
    COMMIT(120), END,          {0}};

static pfs_lsn position;

static int advance(void)
{
    return pfs_subscriber_advance(fx.s, AS_OF_NS, &position);
}

static void begin(const struct sql_message *slot)
{
    assert_int_equal(subscriber_begin(slot, 0), 0);
}

static void expect_round(const char *trace)
{
    assert_int_equal(advance(), 0);
    assert_string_equal(subscriber_trace().s, trace);
}

/* --- rounds ----------------------------------------------------------------------------------- */

static void test_subscriber_rounds__an_idle_source_is_left_alone(void **state)
{
    (void)state;
    begin(one_commit);
    expect_round("look, publish, sequences, marker, start, row 1, commit 110, confirm 1000");
    assert_int_equal(position, SOURCE_END);
    assert_string_equal(fx.times.s, JUST_THEN " 110");
    /* Sequences that have moved are set once more, since they may have to go back. */
    expect_round("sequences, marker");
    assert_int_equal(sql_mock_count("set_sequences($1, $2) [first,first]"), 1);
    expect_round("");
    assert_int_equal(position, SOURCE_END);
    assert_int_equal(sql_mock_count(SQL_SLOT), 3);

    sql_mock.now_ms += 60000;
    expect_round("confirm 1000");
    sql_mock.now_ms++;
    expect_round("marker");
    assert_int_equal(sql_mock_count(SQL_SEQUENCES), 3);

    sql_mock_answer(SQL_POLL, "100:201:150|4096");
    expect_round("look, marker");
    sql_mock_answer(SQL_SEQUENCES, "second");
    expect_round("look, sequences, marker");
    assert_int_equal(sql_mock_count("set_sequences($1, $2) [second,first]"), 1);
    assert_int_equal(sql_mock_count(SQL_LIST_SEQUENCES), 1);
}

static void test_subscriber_rounds__a_busy_source_gets_a_rest(void **state)
{
    static const unsigned cases[][2] = {{10, 300}, {1000, 5000}}; /* a look, and until the next */

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin(one_commit);
        const uint64_t began_ms = sql_mock.now_ms;

        sql_mock.slow = SQL_VIEW;
        sql_mock.slow_ms = cases[i][0];
        assert_int_equal(advance(), 0);
        sql_mock.now_ms = began_ms + cases[i][1] - 1;
        assert_int_equal(advance(), 0);
        assert_int_equal(position, 0);
        sql_mock.now_ms++;
        assert_int_equal(advance(), 0);
        assert_int_equal(position, SOURCE_END);
    }
}

static void test_subscriber_rounds__a_passing_gap_ends_with_its_round(void **state)
{
    static const struct sql_message slot[] = {
        BEGIN(101), INSERT(unknown, 1), COMMIT(110), END, {0}};

    (void)state;
    begin(slot);
    expect_round("look, publish, sequences, marker, start, gap unknown (it isn't copied yet), "
                 "skipped 'unknown', commit 110, confirm 1000, publish");
    expect_round("sequences, marker");
}

static void test_subscriber_rounds__one_that_fails_begins_anew(void **state)
{
    static const struct {
        const char *match, *answer;
        int result;
    } cases[] = {{SQL_IS_DUE, "t|t", PFS_ESTALE},
                 {SQL_SEQUENCES, "!55P03", PFS_EAGAIN},
                 {SQL_SEQUENCES, "!42P01", PFS_EAGAIN},
                 {SQL_SEQUENCES, "!42501", PFS_EIO}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin(one_commit);
        assert_int_equal(advance(), 0);
        sql_mock_answer_once(cases[i].match, cases[i].answer);
        assert_int_equal(advance(), cases[i].result);
        assert_int_equal(position, 0);
        subscriber_trace();
        expect_round("look, publish, sequences, marker");
    }
}

static void test_subscriber_rounds__a_locked_sequence_is_a_gap(void **state)
{
#define LOCKED "gap s (the sequence is locked on the source)"
    (void)state;
    begin(one_commit);
    sql_mock_answer_once(SQL_SEQUENCES, "!55P03");
    sql_mock_answer_once("skips_locked = '1'", "|s;READ SEQUENCES|");
    assert_int_equal(advance(), PFS_EAGAIN);
    subscriber_trace();
    expect_round("look, publish, " LOCKED ", sequences, marker, start, row 1, commit 110, "
                 "confirm 1000, marker, gaps, " LOCKED ", marker");
    expect_round("sequences, marker, publish");
    expect_round("sequences, marker");
    assert_int_equal(sql_mock_count(SQL_LIST_SEQUENCES), 3);
}

static void test_subscriber_rounds__a_new_file_is_a_gap_from_the_next_commit_on(void **state)
{
    (void)state;
    begin(one_commit);
    sql_mock_answer("pg_temp.note_files($1)", "t");
    expect_round(
        "look, publish, sequences, marker, start, confirm 100, publish, row 1, commit 110, "
        "confirm 1000");
    assert_string_equal(fx.times.s, JUST_THEN " 110");
    expect_round("sequences, marker");
    assert_int_equal(sql_mock_count("pg_temp.note_files($1)"), 1);
}

static void test_subscriber_rounds__a_stale_table_needs_no_comparison(void **state)
{
    static const struct sql_message slow[] = {QUIET(501),  BEGIN(101), INSERT(t, 1),
                                              COMMIT(110), END,        {0}};

    (void)state;
    for (int gives_way = 0; gives_way <= 1; gives_way++) {
        begin(slow);
        sql_mock_answer(SQL_HAS_COPY, "one");
        sql_mock_answer(SQL_TO_COPY, "2|u|f");
        if (gives_way) {
            sql_mock_answer("=READ", "!");
            sql_mock_answer("=rollback", "!");
        }
        expect_round(pfs_path("guard, look, publish, sequences, marker, start, row 1, commit 110, "
                              "confirm 1000, marker, %s, publish",
                              gives_way ? "postpone, rollback" : "copied")
                         .s);
        assert_int_equal(position, SOURCE_END);
        assert_int_equal(json_object_size(fx.s->layouts), 0);
    }
    /* Copies rest for three seconds. */
    sql_mock.now_ms += 2999;
    assert_int_equal(advance(), 0);
    assert_int_equal(sql_mock_count(SQL_HAS_COPY), 1);
    sql_mock.now_ms++;
    assert_int_equal(advance(), 0);
    assert_int_equal(sql_mock_count(SQL_HAS_COPY), 2);
}

static bool is_cut(struct pfs_pg_session *s)
{
    return read(sql_mock_peer(s), &(char){0}, 1) == 0;
}

static void test_subscriber_rounds__the_stream_never_holds_up_the_source(void **state)
{
    enum reason { SHUTS_DOWN, HAS_ENDED, IS_NOT_READ };

    (void)state;
    for (enum reason why = SHUTS_DOWN; why <= IS_NOT_READ; why++) {
        begin(one_commit);
        sql_mock_tick(fx.s->local.sql);
        assert_int_equal(advance(), 0);
        subscriber_trace();
        sql_mock.now_ms += 300000;
        sql_mock_tick(fx.s->local.sql);
        assert_string_equal(subscriber_trace().s, "confirm 1000");
        assert_false(is_cut(fx.s->stream.sql));
        assert_int_equal(fx.n_ticks, 2);

        sql_mock.now_ms += why == IS_NOT_READ;
        if (why == SHUTS_DOWN)
            shutdown(sql_mock_peer(fx.source), SHUT_RDWR);
        if (why == HAS_ENDED) {
            fx.s->stream.sent = 0;
            sql_mock_answer_once("confirm", "!");
        }
        fx.scope.tick = NULL;
        sql_mock_tick(fx.s->local.sql);
        assert_true(is_cut(fx.s->stream.sql));
        assert_int_equal(advance(), 0);
        assert_int_equal(sql_mock_count("START_REPLICATION"), 2);
    }
}

/* --- comparisons ------------------------------------------------------------------------------ */

#define READS   "reset, guard, look, their objects, sequences, "
#define PEEKS   "start, confirm 100, "
#define OPENS   "our objects, compare, publish, open, publish, "
#define APPLIES "forget, row 1, commit 110, commit 120, confirm 1000, marker, "
#define CLOSES                                                                                     \
    "converge(1, '1'), compare, publish, converge(6, '1'), sequences, compare, close, publish, "   \
    "reset"

static void test_subscriber_rounds__a_new_schema_is_reached_through_a_window(void **state)
{
    static const struct {
        const char *plan, *trace, *times;
    } cases[] = {
        {"f|f", "look, " READS PEEKS OPENS APPLIES "names, " CLOSES, " 110 120"},
        /* With the event trigger, the window is empty. */
        {"t|f",
         "look, " READS PEEKS "marker, forget, row 1, commit 110, DDL, own role, forget, "
         "sequences, commit 120, confirm 1000, " OPENS "forget, marker, names, " CLOSES,
         " 110 120"},
        /* A new copy is exact from the view's time on, and its DDL isn't the source's. */
        {"f|t", "look, " READS PEEKS OPENS APPLIES "names, unstamped, " CLOSES,
         " 110 120" VIEW_TIME},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin(migration);
        sql_mock_answer(SQL_IS_DUE, "f|t");
        sql_mock_answer(SQL_PLAN, cases[i].plan);
        expect_round(cases[i].trace);
        assert_int_equal(position, SOURCE_END);
        assert_string_equal(fx.times.s, cases[i].times);
        assert_int_equal(sql_mock_count("[definitions,triggers,100:200:150,4096]"), 1);
        assert_int_equal(sql_mock_count("\"in_window\": true"), 1);
    }
}

static void test_subscriber_rounds__ddl_in_the_stream_forces_a_comparison(void **state)
{
    (void)state;
    begin(migration);
    expect_round(
        "look, publish, sequences, marker, start, row 1, commit 110, rollback, forget, " READS
        "confirm 100, " OPENS "forget, commit 120, confirm 1000, marker, names, " CLOSES);
}

static void test_subscriber_rounds__a_contended_table_is_left_out(void **state)
{
    (void)state;
    begin(one_commit);
    sql_mock_answer(SQL_IS_DUE, "f|t");
    sql_mock_answer("show pagefs.wanted", " 7 ");
    sql_mock.is_idle = true; /* the guard */
    fx.dump_fails = true;
    for (int i = 0; i < 4; i++) {
        sql_mock_answer_once("=rollback", "!");
        assert_int_equal(advance(), PFS_EAGAIN);
    }
    fx.dump_fails = false;
    for (int i = 0; i < 3; i++)
        assert_int_equal(advance(), 0);
    assert_int_equal(sql_mock_count("choose_tables($1, $2, $3) [{\"7\":3},3,"), 2);
    assert_int_equal(sql_mock_count("[{\"7\":2},"), 2);
    assert_int_equal(sql_mock_count("[{},"), 2);
}

static void test_subscriber_rounds__giving_way_again_and_again_slows_it_down(void **state)
{
    (void)state;
    begin(one_commit);
    sql_mock_answer(SQL_SEQUENCES, "!55P03");
    for (int i = 0; i < 6; i++)
        assert_int_equal(advance(), PFS_EAGAIN);
    sql_mock.now_ms += 5999;
    assert_int_equal(advance(), 0);
    sql_mock.now_ms++;
    assert_int_equal(advance(), PFS_EAGAIN);
}

static void test_subscriber_rounds__a_statement_that_fails_goes_into_the_window(void **state)
{
    (void)state;
    begin(migration);
    sql_mock_answer(SQL_IS_DUE, "f|t");
    sql_mock_answer(SQL_PLAN, "t|f");
    sql_mock_answer("=DDL", "!42601");
    expect_round("look, " READS PEEKS "marker, forget, row 1, commit 110, DDL, rollback, "
                 "forget, " OPENS "forget, commit 120, confirm 1000, marker, names, " CLOSES);
}

static void test_subscriber_rounds__pgoutput_has_neither_ddl_nor_its_time(void **state)
{
    static const struct sql_message slot[] = {END, {0}};

    (void)state;
    begin(slot);
    fx.has_pgoutput = true;
    sql_mock_answer(SQL_IS_DUE, "f|t");
    sql_mock_answer(SQL_PLAN, "t|f");
    expect_round("look, publication, " READS OPENS
                 "start, forget, confirm 1000, marker, names, " CLOSES);
    assert_string_equal(fx.times.s, JUST_THEN VIEW_TIME);
    assert_int_equal(sql_mock_count("take_stock('1')"), 3);
    sql_mock_answer("alter publication", "FIRST BATCH;SECOND BATCH");
    sql_mock_answer_once("lock_timeout = '500ms'", "!55P03");
    assert_int_equal(advance(), PFS_EAGAIN);
    sql_mock_answer_once("SECOND BATCH", "!42501");
    assert_int_equal(advance(), PFS_EIO);
}

static void test_subscriber_rounds__the_schema_converges_in_few_passes(void **state)
{
    static const struct {
        unsigned n_migrations;
        size_t altering, recreating;
    } cases[] = {{0, 1, 0}, {2, 3, 0}, {3, 3, 1}, {100, 3, 5}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin(one_commit);
        sql_mock_answer(SQL_IS_DUE, "f|t");
        fx.n_migrations = cases[i].n_migrations;
        assert_int_equal(advance(), 0);
        assert_int_equal(sql_mock_count("converge(1, '1')"), cases[i].altering);
        assert_int_equal(sql_mock_count("converge(1, '0')"), cases[i].recreating);
    }
}

static void test_subscriber_rounds__a_later_migration_excuses_a_failure(void **state)
{
    (void)state;
    for (int has_changed = 0; has_changed <= 1; has_changed++) {
        begin(one_commit);
        pfs_subscriber_set_time(fx.s, 0);
        fx.dump_fails = true;
        sql_mock_answer_once(SQL_VIEW, "1:1:|4096|old");
        sql_mock_answer_once(SQL_VIEW, has_changed ? "1:1:|4096|new" : "1:1:|4096|old");
        assert_int_equal(pfs_subscriber_sync(fx.s), has_changed ? PFS_EAGAIN : PFS_EIO);
        assert_string_equal(pfs_err_message(), "pg_dump: error");
    }
}

/* --- copies ----------------------------------------------------------------------------------- */

static int copy_tables(const char *tables)
{
    sql_mock_answer(SQL_TO_COPY, tables);
    assert_int_equal(pfs_source_reader_open(&fx.scope, NULL, &fx.s->reader), 0);
    assert_int_equal(pfs_subscriber_refresh_view(fx.s, fx.source), 0);
    subscriber_trace();
    const int err = pfs_subscriber_copy_tables(fx.s, false);

    pfs_source_reader_close(&fx.s->reader, 0);
    return err;
}

static void test_subscriber_rounds__one_table_does_not_hold_up_the_others(void **state)
{
    static const struct {
        const char *match, *answer;
        int result;
        const char *trace, *reason;
    } cases[] = {
        {"=LOCK", "f", 0, "postpone, copied", "''"},
        {"=LOCK", "!42P01", 0, "postpone, copied", "''"},
        {"=LOCK", "!42501", PFS_EIO, "postpone", "''"},
        {"=WRITE", "!23505", 0, "postpone, copied", "'23505'"},
        {"=WRITE", "!53100", PFS_EIO, "postpone", "''"},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin(NULL);
        sql_mock_answer_once(cases[i].match, cases[i].answer);
        assert_int_equal(copy_tables("1|t|f;2|u|f"), cases[i].result);
        assert_string_equal(subscriber_trace().s, cases[i].trace);
        assert_int_equal(sql_mock_count(pfs_path("copy(1, '0 ms', %s)", cases[i].reason).s), 1);
        assert_int_equal(sql_mock_count("end_copy(2, '100:200:150', 4096)"), !cases[i].result);
        assert_int_equal(sql_mock_count("=rollback to unlocked"), cases[i].result ? 0 : 2);
    }
}

static void test_subscriber_rounds__copies_take_turns_with_the_stream(void **state)
{
    static const struct {
        const char *tables;
        unsigned table_ms;
        int result;
        const char *trace;
    } cases[] = {{"1|t|f;2|u|f", 120000, 0, "copied, copied"},
                 {"1|t|f;2|u|f", 120001, PFS_EAGAIN, "copied"},
                 {"1|t|f;2|u|t", 120001, 0, "copied, copied"}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin(NULL);
        sql_mock.slow = "=WRITE";
        sql_mock.slow_ms = cases[i].table_ms;
        assert_int_equal(copy_tables(cases[i].tables), cases[i].result);
        assert_string_equal(subscriber_trace().s, cases[i].trace);
    }
}

static void test_subscriber_rounds__a_copy_needs_the_views_snapshot(void **state)
{
    static const struct sql_message backlog[] = {BEGIN(101), COMMIT(110), QUIET(60001), END, {0}};

    (void)state;
    for (int is_new = 0; is_new <= 1; is_new++) {
        begin(backlog);
        sql_mock_answer(SQL_IS_DUE, "f|t");
        sql_mock_answer(SQL_PLAN, is_new ? "f|t" : "f|f");
        assert_int_equal(advance(), is_new ? PFS_EAGAIN : 0);
        assert_int_equal(sql_mock_count(SQL_TO_COPY), 0);
    }
}

static void test_subscriber_rounds__filling_goes_on_until_all_is_copied(void **state)
{
    (void)state;
    begin(one_commit);
    assert_int_equal(pfs_change_stream_locate(fx.s), 0);
    sql_mock_answer_once(SQL_SEQUENCES, "!55P03");
    sql_mock_answer_once("=select from pg_temp.to_copy where is_hopeful", "one");
    assert_int_equal(pfs_subscriber_fill(fx.s), 0);
    assert_int_equal(sql_mock_count(SQL_PLAN), 3);
    assert_int_equal(sql_mock_count("now() or '1') and (is_hopeful or not '1')"), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_subscriber_rounds__an_idle_source_is_left_alone),
        cmocka_unit_test(test_subscriber_rounds__a_busy_source_gets_a_rest),
        cmocka_unit_test(test_subscriber_rounds__a_passing_gap_ends_with_its_round),
        cmocka_unit_test(test_subscriber_rounds__one_that_fails_begins_anew),
        cmocka_unit_test(test_subscriber_rounds__a_locked_sequence_is_a_gap),
        cmocka_unit_test(test_subscriber_rounds__a_new_file_is_a_gap_from_the_next_commit_on),
        cmocka_unit_test(test_subscriber_rounds__a_stale_table_needs_no_comparison),
        cmocka_unit_test(test_subscriber_rounds__a_contended_table_is_left_out),
        cmocka_unit_test(test_subscriber_rounds__the_stream_never_holds_up_the_source),
        cmocka_unit_test(test_subscriber_rounds__a_new_schema_is_reached_through_a_window),
        cmocka_unit_test(test_subscriber_rounds__ddl_in_the_stream_forces_a_comparison),
        cmocka_unit_test(test_subscriber_rounds__giving_way_again_and_again_slows_it_down),
        cmocka_unit_test(test_subscriber_rounds__a_statement_that_fails_goes_into_the_window),
        cmocka_unit_test(test_subscriber_rounds__pgoutput_has_neither_ddl_nor_its_time),
        cmocka_unit_test(test_subscriber_rounds__the_schema_converges_in_few_passes),
        cmocka_unit_test(test_subscriber_rounds__a_later_migration_excuses_a_failure),
        cmocka_unit_test(test_subscriber_rounds__one_table_does_not_hold_up_the_others),
        cmocka_unit_test(test_subscriber_rounds__copies_take_turns_with_the_stream),
        cmocka_unit_test(test_subscriber_rounds__a_copy_needs_the_views_snapshot),
        cmocka_unit_test(test_subscriber_rounds__filling_goes_on_until_all_is_copied),
    };

    return cmocka_run_group_tests(tests, NULL, subscriber_teardown);
}
