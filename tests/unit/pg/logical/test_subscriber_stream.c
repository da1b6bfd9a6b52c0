/* Which transactions of the stream a subscriber takes, and which position it confirms. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/pg/subscriber_fixture.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

static void test_subscriber_stream__only_what_the_snapshot_sees(void **state)
{
    static const struct apply_case cases[] = {
        {"an idle source", {END}, .trace = "confirm 1000"},
        {"two commits",
         {BEGIN(101), INSERT(t, 1), COMMIT(110), BEGIN(199), INSERT(t, 2), COMMIT(120), END},
         .trace = "row 1, commit 110, row 2, commit 120, confirm 1000"},
        {"one that was running",
         {BEGIN(101), COMMIT(110), BEGIN(150), INSERT(t, 2), COMMIT(120), END},
         .trace = "commit 110, confirm 110"},
        {"a later one", {BEGIN(200), INSERT(t, 1), COMMIT(110), END}, .trace = "confirm 100"},
        {"a visible one beyond the end",
         {END, BEGIN(101), COMMIT(1100)},
         .trace = "commit 1100, confirm 1100"},
        {"an older keepalive",
         {BEGIN(101), COMMIT(110), KEEPALIVE(105)},
         .trace = "commit 110, confirm 110"},
        {"a keepalive in a transaction",
         {BEGIN(101), KEEPALIVE(200), QUIET(1001), COMMIT(110)},
         .trace = "confirm 100, commit 110, confirm 110"},
        {"a stream that breaks", {BEGIN(101), INSERT(t, 1), {.data = "!"}}, "", .result = PFS_EIO},
        {"an unknown message", {BEGIN(101), SAYS("what"), END}, "", .result = PFS_ECORRUPT},
    };

    (void)state;
    subscriber_expect_all(cases, COUNT(cases));
}

static void test_subscriber_stream__nothing_twice_and_no_other_history(void **state)
{
    static const struct apply_case cases[] = {
        {"repeats",
         {BEGIN(101), INSERT(t, 1), COMMIT(108), KEEPALIVE(109), BEGIN(102), INSERT(t, 2),
          COMMIT(110), BEGIN(103), INSERT(t, 3), COMMIT(120), END},
         "row 3, commit 120, confirm 1000",
         .origin = 0x110},
        {"a repeat that isn't visible yet",
         {BEGIN(200), COMMIT(110), END},
         "confirm 1000",
         .origin = 0x110},
        {"a keepalive in a repeat",
         {BEGIN(101), KEEPALIVE(110), COMMIT(110), END},
         "confirm 1000",
         .origin = 0x110},
        {"repeats that stall", {BEGIN(101), COMMIT(108)}, "confirm 100", .origin = 0x110},
        {"another commit", {BEGIN(101), COMMIT(111)}, "", PFS_ECHANGED, .origin = 0x110},
        {"no commit there", {KEEPALIVE(110)}, "", PFS_ECHANGED, .origin = 0x110},
        {"a slot that is ahead of the last commit",
         {BEGIN(101), COMMIT(110), END},
         "commit 110, confirm 1000",
         .origin = 0x90},
    };

    (void)state;
    subscriber_expect_all(cases, COUNT(cases));
}

static void test_subscriber_stream__checks_the_slot(void **state)
{
    static const struct {
        const char *slot;
        int result;
    } cases[] = {{"256|t|256|f|1", 0},
                 {"255|t|255|f|1", PFS_ECHANGED},
                 {"255|||", PFS_ECHANGED},
                 {"256|f|256|f", PFS_ESTALE},
                 {"256|||", PFS_ESTALE}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        subscriber_begin_round(NULL);
        sql_mock_answer(SQL_SLOT, cases[i].slot);
        assert_int_equal(pfs_change_stream_locate(fx.s), cases[i].result);
    }
}

/* After a commit at 110, whose time is "110", the follower has confirmed 1000. */
static void begin_again(const struct sql_message *slot, pfs_lsn confirmed)
{
    static const struct sql_message first[] = {BEGIN(101), COMMIT(110), END, {0}};

    subscriber_begin_round(first);
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    pfs_change_stream_close(&fx.s->stream);
    fx.slot = slot;
    fx.confirmed = confirmed;
    subscriber_trace();
}

static void test_subscriber_stream__continues_only_where_it_has_stopped(void **state)
{
    static const struct {
        struct sql_message slot[4];
        pfs_lsn confirmed;
        int result;
    } cases[] = {{{END}, 0x1000, 0},
                 {{END}, 0x1001, PFS_ESTALE},
                 {{BEGIN(101), COMMIT(110), END}, 0x100, 0},
                 {{BEGIN(101), {0x110, "COMMIT 1 (at 111)", 0, 0}, END}, 0x100, PFS_ECHANGED}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin_again(cases[i].slot, cases[i].confirmed);
        assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), cases[i].result);
    }
}

static void test_subscriber_stream__asks_where_a_new_timeline_begins(void **state)
{
    static const struct {
        const char *history;
        int result;
    } cases[] = {{"name|1\t0/800\treason", 0},
                 {"name|1\t0/7FF\treason", PFS_ESTALE},
                 {"!42501", PFS_ESTALE},
                 {"!", PFS_EIO}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin_again(NULL, 0x800);
        sql_mock_answer(SQL_SLOT, "4096|t|2048|f|2");
        sql_mock_answer("=TIMELINE_HISTORY 2", cases[i].history);
        assert_int_equal(pfs_change_stream_locate(fx.s), cases[i].result);
        /* What it had confirmed beyond the fork says nothing about the new timeline. */
        assert_int_equal(fx.stored, cases[i].result ? 0x1000 : 0x800);
    }
}

static void test_subscriber_stream__waits_for_the_previous_sender(void **state)
{
    static const struct {
        const char *first, *later;
        int result;
        size_t n_starts;
    } cases[] = {
        {"!55006", "", 0, 2}, {"!55006", "!55006", PFS_EIO, 100}, {"!42704", "", PFS_EIO, 1}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        subscriber_begin_round(NULL);
        sql_mock_answer_once("START_REPLICATION", cases[i].first);
        sql_mock_answer("START_REPLICATION", cases[i].later);
        assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), cases[i].result);
        assert_int_equal(sql_mock_count("LOGICAL 0/0 (\"include-timestamp"), cases[i].n_starts);
    }
}

static void test_subscriber_stream__reads_pgoutput(void **state)
{
    static const struct sql_message slot[] = {{1, "BLLLLLLLLTTTTTTTT\0\0\0\7", 21, 0},
                                              {0x110, "C\0LLLLLLLLLLLLLLLL\0\0\0\0\0\0\0\0", 26, 0},
                                              END,
                                              {0}};

    (void)state;
    subscriber_begin_round(slot);
    fx.has_pgoutput = true;
    fx.s->has_publication = true;
    sql_mock_answer("table pg_temp.unpublished", "7|public|unsent");
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    assert_string_equal(subscriber_trace().s, "start, skipped 'unsent', commit 110, confirm 1000");
    assert_string_equal(fx.times.s, " 2000-01-01T00:00:00Z");
    assert_int_equal(sql_mock_count("publication_names 'f'"), 1);
}

/* The second transaction is read twice, and the column gets another name in its middle. */
static void test_subscriber_stream__reads_pgoutput_again_as_it_was(void **state)
{
#define RELATION(column)                                                                           \
    {                                                                                              \
        1, "R\0\0\0\1public\0t\0d\0\1\0" column "\0OOOOMMMM", 29, 0                                \
    }
#define ROW(value)                                                                                 \
    {                                                                                              \
        1, "I\0\0\0\1N\0\1t\0\0\0\1" value, 14, 0                                                  \
    }
#define BEGINS                                                                                     \
    {                                                                                              \
        1, "BLLLLLLLLTTTTTTTT\0\0\0\7", 21, 0                                                      \
    }
#define COMMITS(lsn)                                                                               \
    {                                                                                              \
        lsn, "C\0LLLLLLLLLLLLLLLL\0\0\0\0\0\0\0\0", 26, 0                                          \
    }
    static const struct sql_message slot[] = {BEGINS,         RELATION("id"), COMMITS(0x110),
                                              QUIET(1001),    BEGINS,         ROW("1"),
                                              RELATION("di"), ROW("2"),       {0}};

    (void)state;
    subscriber_begin_round(slot);
    fx.has_pgoutput = true;
    sql_mock_answer("pg_temp.layout($1", "1|t|apply||f|id|id|int|=|f|f|f");
    sql_mock_answer("mark_stale(oid", ""); /* which ends the attempt */
    assert_int_equal(subscriber_apply(PFS_APPLY_REPLAY), PFS_APPLY_MET_DDL);
    assert_int_equal(subscriber_apply(PFS_APPLY_REPLAY), PFS_APPLY_MET_DDL);
    assert_int_equal(sql_mock_count("('1')"), 2);
    assert_int_equal(sql_mock_count("START_REPLICATION"), 1);
}

static void test_subscriber_stream__opens_again_what_the_spool_has_lost(void **state)
{
    static char large[PFS_CHANGE_SPOOL_MEMORY_BYTES] = "message: transactional: 0 ";
    static const struct sql_message slot[] = {BEGIN(101),  SAYS(large), INSERT(fires, 1),
                                              COMMIT(110), END,         {0}};

    (void)state;
    memset(large + strlen(large), 'x', sizeof(large) - strlen(large) - 1);
    subscriber_begin_round(slot); /* its directory doesn't exist */
    assert_int_equal(subscriber_apply(PFS_APPLY_PLAIN), 0);
    assert_int_equal(fx.origin, 0x110);
    assert_int_equal(sql_mock_count("START_REPLICATION"), 2);
}

static void test_subscriber_stream__the_end_is_between_transactions(void **state)
{
    static const struct {
        struct sql_message slot[3];
        pfs_lsn origin, until;
        int got;
    } cases[] = {{{{0}}, 0x100, 0x100, PFS_STREAM_AT_END},
                 {{{0}}, 0x100, 0x101, PFS_STREAM_IS_QUIET},
                 {{{0}}, 0x110, 0x100, PFS_STREAM_IS_QUIET},
                 {{BEGIN(101)}, 0x100, 0x100, PFS_STREAM_IS_QUIET},
                 {{BEGIN(200), COMMIT(110)}, 0x100, 0x200, PFS_STREAM_AT_END}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        subscriber_begin_round(cases[i].slot);
        fx.origin = cases[i].origin;
        assert_int_equal(pfs_change_stream_resume(fx.s), 0);
        assert_true(pfs_change_stream_next(fx.s, cases[i].until) >= 0);
        const uint64_t before_ms = sql_mock.now_ms;

        assert_int_equal(pfs_change_stream_next(fx.s, cases[i].until), cases[i].got);
        assert_int_equal(sql_mock.now_ms > before_ms, cases[i].got == PFS_STREAM_IS_QUIET);
    }
}

static void test_subscriber_stream__paces_itself(void **state)
{
    static const struct apply_case cases[] = {
        {"a short silence", {QUIET(500), END}, .trace = "confirm 1000"},
        {"a long one", {QUIET(501), END}, .trace = "confirm 100"},
        {"one in a transaction",
         {BEGIN(101), QUIET(1000), COMMIT(110), END},
         .trace = "commit 110, confirm 1000"},
        {"one in a window", {QUIET(501), END}, "forget, confirm 1000", .mode = PFS_APPLY_WINDOW},
        {"a backlog",
         {BEGIN(101), COMMIT(110), BEGIN(102), QUIET(1001), COMMIT(120), END},
         .trace = "commit 110, confirm 110, commit 120, confirm 1000"},
    };

    (void)state;
    subscriber_expect_all(cases, COUNT(cases));
    /* The last position is repeated once a second. */
    sql_mock.now_ms += 999;
    assert_int_equal(pfs_change_stream_keep_alive(&fx.s->stream), 0);
    assert_string_equal(subscriber_trace().s, "");
    sql_mock.now_ms++;
    assert_int_equal(pfs_change_stream_keep_alive(&fx.s->stream), 0);
    assert_string_equal(subscriber_trace().s, "confirm 1000");
}

static void test_subscriber_stream__a_backlog_releases_the_snapshot(void **state)
{
    (void)state;
    for (unsigned ms = 60000; ms <= 60001; ms++) {
        subscriber_begin_round((const struct sql_message[]){QUIET(ms), END, {0}});
        assert_int_equal(pfs_source_reader_open(&fx.scope, NULL, &fx.s->reader), 0);
        assert_int_equal(pfs_subscriber_apply(fx.s, PFS_APPLY_WINDOW, SOURCE_END), 0);
        fx.slot = NULL;
        assert_int_equal(fx.s->reader.db.sql != NULL, ms == 60000);
        pfs_source_reader_close(&fx.s->reader, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_subscriber_stream__only_what_the_snapshot_sees),
        cmocka_unit_test(test_subscriber_stream__nothing_twice_and_no_other_history),
        cmocka_unit_test(test_subscriber_stream__checks_the_slot),
        cmocka_unit_test(test_subscriber_stream__continues_only_where_it_has_stopped),
        cmocka_unit_test(test_subscriber_stream__asks_where_a_new_timeline_begins),
        cmocka_unit_test(test_subscriber_stream__waits_for_the_previous_sender),
        cmocka_unit_test(test_subscriber_stream__reads_pgoutput),
        cmocka_unit_test(test_subscriber_stream__reads_pgoutput_again_as_it_was),
        cmocka_unit_test(test_subscriber_stream__opens_again_what_the_spool_has_lost),
        cmocka_unit_test(test_subscriber_stream__the_end_is_between_transactions),
        cmocka_unit_test(test_subscriber_stream__paces_itself),
        cmocka_unit_test(test_subscriber_stream__a_backlog_releases_the_snapshot),
    };

    return cmocka_run_group_tests(tests, NULL, subscriber_teardown);
}
