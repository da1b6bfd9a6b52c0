/* Why a standby waits for WAL: what its source and its archive answer, and what follows from it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "apps/follow/follow_stall.h"
#include "tests/lib/pg/sql_mock.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

/* The standby is on timeline 2, in its fourth segment of 1 MB. */
#define AT         0x300100
#define LAST       "000000020000000000000003"
#define NEXT       "000000020000000000000004"
#define AFTER_NEXT "000000020000000000000005"
#define PROMOTED   "\tno recovery target specified"

static struct pfs_follow follower;
static struct pfs_follow_stall stall;
static struct pfs_pg_cluster cluster = {.data = "/nonexistent"};
static struct pfs_pg_session *local;

WRAP(int, pfs_pg_cluster_control, const struct pfs_pg_cluster *c, enum pfs_pg_control_part need,
     struct pfs_pg_control *out)
{
    (void)c;
    (void)need;
    *out = (struct pfs_pg_control){
        .timeline = 2, .checkpoint = 0x300000, .min_recovery = AT, .shape.segment_bytes = 1 << 20};
    return 0;
}

WRAP(int, pfs_follow_save, const struct pfs_follow *f)
{
    sql_mock_note("timeline %u, not %u", (unsigned)f->settings.timeline,
                  (unsigned)f->settings.other_timeline);
    return 0;
}

static void begin(enum pfs_follow_kind kind, const char *restore_command)
{
    static const struct sql_rule rules[] = {{"wal_segment_size", NULL, "1048576"},
                                            {"IDENTIFY_SYSTEM", NULL, "7|2|0/400000"},
                                            {"get " LAST, NULL, "0|"},
                                            {"to program", NULL, "1|no such file"},
                                            {0}};

    pfs_pg_sql_close(&local);
    sql_mock_begin(rules, NULL);
    assert_int_equal(pfs_pg_sql_open(&cluster, "", &local), 0);
    follower = (struct pfs_follow){.kind = kind, .settings.system = "7", .dir = {"dir"}};
    PFS_SET_TEXT(follower.settings.restore_command, restore_command);
    stall = (struct pfs_follow_stall){.at = AT, .is_starved = true, .is_source_primary = true};
}

static int check(unsigned turns, pfs_lsn replayed)
{
    int err = 0;

    while (turns--)
        err = pfs_follow_stall_check(&stall, &follower, &cluster, local, replayed);
    assert_int_equal(sql_mock.n_sessions, 1);
    return err;
}

static void expect_message(int err, const char *part)
{
    if (err && !strstr(pfs_err_message(), part))
        fail_msg("'%s' lacks '%s'", pfs_err_message(), part);
}

static void test_follow_stall__only_a_starved_standby_is_inspected(void **state)
{
    (void)state;
    begin(PFS_FOLLOW_STREAMING, "");
    stall.is_starved = false;
    assert_int_equal(check(8, AT), 0);
    stall.is_starved = true;
    assert_int_equal(check(3, AT), 0);
    assert_int_equal(check(1, AT), PFS_EIO);
    assert_int_equal(check(3, AT), PFS_EIO); /* the verdict holds */
    assert_int_equal(sql_mock_count("=START_REPLICATION 0/300000 TIMELINE 2"), 1);
    assert_int_equal(check(1, AT + 1), 0);
    assert_string_equal(sql_mock_trace().s, "");
}

static void test_follow_stall__the_source_tells_why(void **state)
{
    static const struct {
        const char *system, *history, *wal;
        bool is_standby;
        int verdict;
        const char *message;
        pfs_lsn fork;
    } cases[] = {
        {"7|2|0/300100", "", "wal", false, PFS_EIO, "gets no WAL", 0},
        {"7|2|0/300100", "", "!58P01", false, PFS_ESTALE, "is lost", 0},
        {"7|2|0/300100", "", "!XX000", false, PFS_EIO, "gets no WAL", 0},
        {"7|2|0/3000FF", "", "wal", false, PFS_ECHANGED, "", 0},
        {"7|2|0/3000FF", "", "wal", true, PFS_EIO, "gets no WAL", 0},
        {"8|2|0/300100", "", "!58P01", false, PFS_EIO, "another cluster", 0},
        {"7|3|0/1", "|1\t0/10\ta\n\n2\t0/300100\tb\n", "wal", false, PFS_EIO, "gets no WAL", 0},
        {"7|3|0/1", "|1\t0/10\ta\n\n2\t0/3000FF\tb\n", "wal", false, PFS_ESTALE, "failed over",
         0x3000ff},
        {"7|3|0/1", "|2\t1/10\tb\n", "wal", false, PFS_EIO, "gets no WAL", 0},
        {"7|3|0/1", "|1\t0/400000\ta\n", "wal", false, PFS_ESTALE, "failed over", 0},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct sql_message stream[] = {
            {.lsn = 1}, {.lsn = *cases[i].wal != '!', .data = cases[i].wal}, {0}};

        begin(PFS_FOLLOW_STREAMING, "");
        sql_mock_answer("IDENTIFY_SYSTEM", cases[i].system);
        sql_mock_answer("TIMELINE_HISTORY 3", cases[i].history);
        sql_mock.stream = stream;
        stall.is_source_primary = !cases[i].is_standby;
        assert_int_equal(check(4, AT), cases[i].verdict);
        expect_message(cases[i].verdict, cases[i].message);
        assert_int_equal(stall.fork, cases[i].fork);
        /* The same for a standby that has ended. */
        sql_mock.stream = stream;
        assert_int_equal(pfs_follow_stall_has_forked(&stall, &follower, &cluster),
                         cases[i].fork != 0);
    }
}

static void test_follow_stall__lost_wal_may_still_be_archived(void **state)
{
    static const struct sql_message removed[] = {{.data = "!58P01"}, {0}};

    (void)state;
    begin(PFS_FOLLOW_STREAMING, "get %f");
    for (unsigned turns = 4; turns <= 60; turns += 4) {
        sql_mock.stream = removed;
        assert_int_equal(check(4, AT), turns < 60 ? PFS_EIO : PFS_ESTALE);
    }
}

static void test_follow_stall__an_idle_archive_differs_from_a_broken_one(void **state)
{
    static const struct {
        const char *last, *next, *after_next;
        int verdict;
        const char *message;
    } cases[] = {{"0", "1", "1", 0, ""},
                 {"0", "0", "0", 0, ""},
                 {"0", "1", "0", PFS_EIO, "lacks " NEXT},
                 {"1|denied", "1", "1", PFS_EIO, "exit code 1: denied"},
                 {"!42501", "1", "1", PFS_EIO, "can't run"}};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin(PFS_FOLLOW_ARCHIVE, "get %f %p %r %% %x");
        sql_mock_answer("get " LAST, cases[i].last);
        sql_mock_answer("get " NEXT, cases[i].next);
        sql_mock_answer("get " AFTER_NEXT, cases[i].after_next);
        assert_int_equal(check(7, AT), 0);
        assert_int_equal(check(1, AT), cases[i].verdict);
        expect_message(cases[i].verdict, cases[i].message);
        /* Only a broken one is asked again soon. */
        assert_int_equal(check(4, AT), cases[i].verdict);
        assert_int_equal(sql_mock_count("(get " LAST " base/pgsql_tmp/pgsql_tmp.pagefs "
                                        "000000000000000000000000 % %x\n)"),
                         cases[i].verdict ? 2 : 1);
    }
}

static void test_follow_stall__only_a_failover_changes_the_timeline(void **state)
{
    static const struct {
        const char *history, *segment; /* with the fork, on the old timeline */
        bool is_chosen;
        const char *saved, *advice;
    } cases[] = {
        {"0|2\t0/400100" PROMOTED, "1", false, "timeline 3, not 0", NULL},
        {"0|2\t0/400029" PROMOTED, "1", false, "timeline 3, not 0", NULL},
        /* A restore drill could have come that far. */
        {"0|2\t0/400028" PROMOTED, "1", false, "", "--timeline 3 dir"},
        {"0|2\t0/400100" PROMOTED, "0", false, "", "--timeline 3 dir"},
        {"0|2\t0/400100\tbefore 2026-01-31", "1", false, "", "--timeline 3 dir"},
        {"0|2\t0/300100" PROMOTED, "1", false, "", "--timeline 3 dir"},
        {"0|2\t0/2000FF" PROMOTED, "1", false, "", "--timeline 3 --resync dir"},
        {"0|2\t0/400100" PROMOTED, "1", true, "timeline 0, not 3", NULL},
        {"1", "1", true, "timeline 0, not 2", NULL},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        begin(PFS_FOLLOW_ARCHIVE, "get %f");
        follower.settings.is_timeline_chosen = cases[i].is_chosen;
        sql_mock_answer("get 00000003.history", cases[i].history);
        sql_mock_answer("get " NEXT, cases[i].segment);
        assert_int_equal(check(4, AT), cases[i].advice ? PFS_EIO : 0);
        expect_message(cases[i].advice != NULL, cases[i].advice);
        assert_string_equal(sql_mock_trace().s, cases[i].saved);
        assert_false(follower.settings.is_timeline_chosen);
        /* If production goes on, the other timeline was a drill. */
        assert_int_equal(check(1, AT + 1), 0);
        assert_string_equal(sql_mock_trace().s, cases[i].advice ? "timeline 0, not 3" : "");
    }
    pfs_pg_sql_close(&local);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_follow_stall__only_a_starved_standby_is_inspected),
        cmocka_unit_test(test_follow_stall__the_source_tells_why),
        cmocka_unit_test(test_follow_stall__lost_wal_may_still_be_archived),
        cmocka_unit_test(test_follow_stall__an_idle_archive_differs_from_a_broken_one),
        cmocka_unit_test(test_follow_stall__only_a_failover_changes_the_timeline),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
