/* What a subscriber creates on its source and how it reads there; and that it stops at whichever
 * statement fails. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "tests/lib/pg/subscriber_fixture.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

#define SQL_OLD_POSITION "from pg_subscription where subname"
#define SQL_OLD_HASH     "select md5(concat("

static void begin(void)
{
    assert_int_equal(subscriber_begin(NULL, 0), 0);
}

/* --- the slot --------------------------------------------------------------------------------- */

#define CLEARS    "lost, origin 0, publish, drop slot, drop publication, create slot"
#define BEGINS    ", origin 100, copying"
#define PUBLISHES CLEARS ", create publication, create slot" BEGINS

static void test_subscriber_source__tables_go_stale_before_the_slot_goes(void **state)
{
    static const struct {
        const char *answer; /* to test_decoding */
        int result;
        const char *trace;
    } cases[] = {{"", 0, CLEARS BEGINS},      {"!58P01", 0, PUBLISHES}, {"!XX000", 0, PUBLISHES},
                 {"!42501", 0, PUBLISHES},    {"!0A000", 0, PUBLISHES}, {"!22023", 0, PUBLISHES},
                 {"!53400", PFS_EIO, CLEARS}, {"!", PFS_EIO, CLEARS}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin();
        sql_mock_answer("[f,test_decoding]", cases[i].answer);
        assert_int_equal(pfs_subscriber_start_over(fx.s, PFS_NS_PER_S), cases[i].result);
        assert_string_equal(subscriber_trace().s, cases[i].trace);
        assert_string_equal(fx.times.s, " 1970-01-01T00:00:01.000001Z");
    }
}

static void test_subscriber_source__the_copy_waits_for_older_transactions(void **state)
{
    (void)state;
    begin();
    sql_mock_answer("=select txid_current()", "100");
    sql_mock_answer_once("txid_snapshot_xmin", "99");
    sql_mock_answer_once("txid_snapshot_xmin", "100");
    assert_int_equal(pfs_subscriber_start_over(fx.s, 0), 0);
    assert_int_equal(sql_mock_count("txid_snapshot_xmin"), 2);
}

static void test_subscriber_source__a_slot_is_dropped_once_its_sender_has_ended(void **state)
{
    static const struct {
        const char *first, *later;
        int result;
        size_t n_tries;
    } cases[] = {
        {"!55006", "", 0, 2}, {"!55006", "!55006", PFS_EIO, 100}, {"!42501", "", PFS_EIO, 1}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin();
        sql_mock_answer_once("pg_drop_replication_slot", cases[i].first);
        sql_mock_answer("pg_drop_replication_slot", cases[i].later);
        sql_mock_answer("select format('drop schema", "DROP SCHEMA");
        assert_int_equal(pfs_subscriber_clean_source(fx.source, "f"), cases[i].result);
        assert_int_equal(sql_mock_count("pg_drop_replication_slot"), cases[i].n_tries);
        assert_int_equal(sql_mock_count("UNPUBLISH"), !cases[i].result);
        assert_int_equal(sql_mock_count("DROP SCHEMA"), !cases[i].result);
    }
}

static void test_subscriber_source__triggers_need_a_right(void **state)
{
    (void)state;
    begin();
    sql_mock_answer("to_regnamespace($1)", "CREATE TRIGGERS");
    assert_int_equal(pfs_subscriber_add_triggers(fx.source, "f"), 0);
    sql_mock_answer("; CREATE TRIGGERS", "!42501");
    assert_int_equal(pfs_subscriber_add_triggers(fx.source, "f"), PFS_EIO);
    assert_non_null(strstr(pfs_err_message(), "may create event triggers"));
}

#define CONVERTS "copy slot, drop slot, copy slot, drop publication, drop subscription"

static void test_subscriber_source__takes_the_place_of_a_subscription(void **state)
{
    static const char *const cases[][4] = {
        /* Its position, the source's hash, the result of copying the slot, and the trace. */
        {"", "hash", "", ""},
        {"512", "hash", "", "origin 200, adopt tables, " CONVERTS},
        {"512", "other", "", "origin 200, " CONVERTS},
        {"512", "hash", "!58P01", "origin 200, adopt tables, copy slot, drop subscription"},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin();
        sql_mock_answer(SQL_OLD_POSITION, cases[i][0]);
        sql_mock_answer(SQL_OLD_HASH, cases[i][1]);
        sql_mock_answer_once("pg_copy_logical", cases[i][2]);
        assert_int_equal(pfs_subscriber_adopt(fx.s, "hash"), 0);
        assert_string_equal(subscriber_trace().s, cases[i][3]);
    }
}

/* --- the reader ------------------------------------------------------------------------------- */

static void test_subscriber_source__a_reader_that_was_ended_has_given_way(void **state)
{
    static const struct {
        int err;
        const char *rollback;
        int result;
    } cases[] = {{0, "!", 0},
                 {PFS_EIO, "", PFS_EIO},
                 {PFS_EIO, "!", PFS_EAGAIN},
                 {PFS_ECANCELED, "!", PFS_ECANCELED}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct pfs_source_reader r = {0};

        begin();
        sql_mock_answer("=rollback", cases[i].rollback);
        assert_int_equal(pfs_source_reader_open(&fx.scope, NULL, &r), 0);
        assert_int_equal(pfs_source_reader_close(&r, cases[i].err), cases[i].result);
        assert_int_equal(pfs_source_reader_close(&r, cases[i].err), cases[i].err);
        assert_int_equal(sql_mock_count("set transaction snapshot"), 0);
    }
}

static void test_subscriber_source__no_reader_goes_on_without_its_guard(void **state)
{
    struct pfs_source_reader r = {0};

    (void)state;
    begin();
    assert_int_equal(pfs_source_reader_open(&fx.scope, "given", &r), 0);
    assert_int_equal(sql_mock_count("=set transaction snapshot 'given'"), 1);
    sql_mock_tick(r.db.sql);
    assert_string_equal(subscriber_trace().s, "guard");
    assert_int_equal(fx.n_ticks, 1);
    sql_mock.is_idle = true;
    fx.scope.tick = NULL;
    sql_mock_tick(r.db.sql);
    assert_string_equal(subscriber_trace().s, "cancel");
    assert_int_equal(read(sql_mock_peer(r.db.sql), &(char){0}, 1), 0);
    pfs_source_reader_close(&r, 0);
}

static void test_subscriber_source__the_schema_is_read_at_the_snapshot(void **state)
{
    struct pfs_source_reader r = {0};

    (void)state;
    begin();
    fx.dump_ms = 2500;
    assert_int_equal(pfs_source_reader_open(&fx.scope, NULL, &r), 0);
    assert_int_equal(pfs_logical_read_objects(&fx.scope, &r.db, "their", fx.s->local.sql), 0);
    assert_int_equal(sql_mock_count("nullif('exported', '')"), 1);
    assert_int_equal(
        sql_mock_count(pfs_path("=run bin/pg_dump -wsFc -Z0 -ESQL_ASCII --no-publications "
                                "--no-subscriptions -d %s -Nhidden -Tsecret",
                                r.db.conninfo.s)
                           .s),
        1);
    assert_int_equal(
        sql_mock_count("(values (true,'TABLE','public','t','c','d','o'),(false,'INDEX',"
                       "'public','t','c','d','o')) v"),
        1);
    assert_int_equal(sql_mock_count("copy pg_temp.their_objects (stage"), 1);
    assert_int_equal(fx.n_ticks, 2);

    assert_int_equal(pfs_logical_read_tables(&r.db, "their", fx.s->local.sql), 0);
    assert_int_equal(sql_mock_count("=copy pg_temp.their_tables from stdin"), 1);
    assert_int_equal(pfs_logical_read_tables(&fx.s->local, "our", fx.s->local.sql), 0);
    assert_int_equal(sql_mock_count("insert into pg_temp.our_tables"), 1);
    assert_int_equal(sql_mock_count("pg_temp.their_labels from stdin"), 1);
    pfs_source_reader_close(&r, 0);
}

/* --- failures --------------------------------------------------------------------------------- */

/* Most of what a subscriber ever does. */
static int live(size_t fails_at)
{
    static const struct sql_message slot[] = {BEGIN(101),
                                              INSERT(t, 1),
                                              INSERT(fires, 2),
                                              COMMIT(110),
                                              BEGIN(102),
                                              MESSAGE("f", "SECRET{}"),
                                              SAYS("table public.u, public.parent: TRUNCATE:"),
                                              COMMIT(120),
                                              END,
                                              {0}};
    pfs_lsn position;
    int err = subscriber_begin(slot, fails_at);

    sql_mock_answer(SQL_OLD_POSITION, "256");
    sql_mock_answer(SQL_OLD_HASH, "hash");
    sql_mock_answer(SQL_PLAN, "t|f");
    sql_mock_answer("end_replay($1)", "t|rewritten;u|unlogged");
    sql_mock_answer(SQL_TO_COPY, "1|t|f;2|u|f");
    sql_mock_answer(SQL_LIST_SEQUENCES, "READ SEQUENCES;READ SEQUENCES TOO");
    sql_mock_answer_once("[f,test_decoding]", "!58P01");
    fx.n_migrations = 1;
    if (!err)
        err = pfs_subscriber_adopt(fx.s, "hash");
    if (!err)
        err = pfs_subscriber_add_triggers(fx.source, "f");
    if (!err)
        err = pfs_subscriber_start_over(fx.s, 0);
    if (!err)
        err = pfs_subscriber_advance(fx.s, 0, &position);
    if (!err)
        err = pfs_subscriber_update_publication(fx.s);
    sql_mock_answer(SQL_PLAN, "f|f");
    if (!err)
        err = pfs_subscriber_fill(fx.s);
    return err ? err : pfs_subscriber_clean_source(fx.source, "f");
}

static bool is_among(size_t number, const char *const *matches)
{
    const char *statement = json_string_value(json_array_get(sql_mock.statements, number - 1));

    while (*matches && !sql_mock_matches(statement, *matches))
        matches++;
    return *matches != NULL;
}

static void test_subscriber_source__nothing_follows_a_failure(void **state)
{
    (void)state;
    assert_int_equal(live(0), 0);
    const size_t n = json_array_size(sql_mock.statements);

    for (size_t failed = 1; failed <= n; failed++) {
        const int err = live(failed);

        /* The copy is complete without the first, and a window takes the place of the second. */
        if (is_among(failed, PFS_ARGS("=rollback to unlocked", "=table f.secret"))) {
            assert_int_equal(err, 0);
            continue;
        }
        if (err != PFS_EIO)
            fail_msg("%d after statement %zu has failed", err, failed);
        for (size_t i = failed + 1; i <= json_array_size(sql_mock.statements); i++)
            if (!is_among(i, PFS_ARGS("=rollback", "postpone_copy(", SQL_VIEW)))
                fail_msg("statement %zu follows the failure of %zu", i, failed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_subscriber_source__tables_go_stale_before_the_slot_goes),
        cmocka_unit_test(test_subscriber_source__the_copy_waits_for_older_transactions),
        cmocka_unit_test(test_subscriber_source__a_slot_is_dropped_once_its_sender_has_ended),
        cmocka_unit_test(test_subscriber_source__triggers_need_a_right),
        cmocka_unit_test(test_subscriber_source__takes_the_place_of_a_subscription),
        cmocka_unit_test(test_subscriber_source__a_reader_that_was_ended_has_given_way),
        cmocka_unit_test(test_subscriber_source__no_reader_goes_on_without_its_guard),
        cmocka_unit_test(test_subscriber_source__the_schema_is_read_at_the_snapshot),
        cmocka_unit_test(test_subscriber_source__nothing_follows_a_failure),
    };

    return cmocka_run_group_tests(tests, NULL, subscriber_teardown);
}
