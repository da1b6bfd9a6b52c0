/* Which of its source's times a follower has, and when its agent may copy again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apps/follow/follow_progress.h"
#include "base/clock.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

#define FINE    PFS_FOLLOW_SOURCE_IS_FINE
#define FLUSH   PFS_FOLLOW_SOURCE_MUST_FLUSH
#define REWOUND PFS_FOLLOW_SOURCE_IS_REWOUND

/* Positions are {time, LSN, timeline}. */
static void test_follow_progress__a_goal_stands_while_its_wal_does(void **state)
{
    static const struct {
        const char *name;
        struct pfs_follow_position goal, reached, seen;
        pfs_lsn inserted;
        enum pfs_follow_source_state state;
        bool has_new_goal;
    } cases[] = {
        {"the first", {0, 0, 1}, {0}, {20, 90, 1}, 100, FINE, true},
        {"flushed", {5, 100, 1}, {0}, {20, 100, 1}, 200, FINE, false},
        {"not flushed", {5, 100, 1}, {0}, {20, 99, 1}, 100, FLUSH, false},
        {"a standby can't flush", {5, 100, 0}, {0}, {20, 99, 0}, 100, FINE, false},
        {"lost in a crash", {5, 100, 1}, {0}, {20, 99, 1}, 99, FINE, true},
        {"lost in a failover", {5, 100, 1}, {0}, {20, 200, 2}, 200, FINE, true},
        {"as far as the follower", {0}, {0, 100, 1}, {20, 100, 1}, 100, FINE, true},
        {"behind it", {0}, {0, 100, 1}, {20, 99, 1}, 99, REWOUND, false},
        {"... on an earlier timeline", {0}, {0, 100, 2}, {20, 99, 1}, 99, REWOUND, false},
        {"... after a failover", {0}, {0, 100, 1}, {20, 99, 2}, 99, FINE, true},
        {"... as a standby", {0}, {0, 100, 1}, {20, 99, 0}, 99, FINE, true},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct pfs_follow_progress p = {
            {.time_ns = 10}, cases[i].goal, .reached = cases[i].reached};
        /* A new goal has the time of the turn before. */
        const struct pfs_follow_position goal =
            cases[i].has_new_goal
                ? (struct pfs_follow_position){10, cases[i].inserted, cases[i].seen.timeline}
                : cases[i].goal;

        if (pfs_follow_see_source(&p, cases[i].seen, cases[i].inserted, 7) != cases[i].state ||
            p.goal.time_ns != goal.time_ns || p.goal.lsn != goal.lsn ||
            p.goal.timeline != goal.timeline)
            fail_msg("%s", cases[i].name);
        assert_int_equal(p.goal_ns, cases[i].has_new_goal ? 7 : 0);
        assert_int_equal(p.has_seen_primary, cases[i].seen.timeline != 0);
    }
}

static void test_follow_progress__each_goal_asks_for_one_flush(void **state)
{
    const struct pfs_follow_position seen = {10, 90, 1};
    struct pfs_follow_progress p = {0};

    (void)state;
    for (pfs_lsn inserted = 100; inserted <= 200; inserted += 100) {
        assert_int_equal(pfs_follow_see_source(&p, seen, inserted, 0), FINE);
        assert_int_equal(pfs_follow_see_source(&p, seen, inserted, 0), FLUSH);
        assert_int_equal(pfs_follow_see_source(&p, seen, inserted, 0), FINE);
        pfs_follow_see_follower(&p, PFS_FOLLOW_LOGICAL, false,
                                (struct pfs_follow_position){.lsn = inserted});
    }
}

static void test_follow_progress__a_time_arrives_with_its_goal(void **state)
{
    enum { STREAMING = PFS_FOLLOW_STREAMING, LOGICAL, ARCHIVE };
    static const struct {
        const char *name;
        int kind;
        bool has_archive;
        struct pfs_follow_position goal;
        pfs_lsn before;
        struct pfs_follow_position at;
        struct pfs_follow_step step; /* as of, has reached the goal, is following */
    } cases[] = {
        {"at the goal", STREAMING, false, {10, 100, 1}, 0, {5, 100, 1}, {10, true, true}},
        {"with a later commit", STREAMING, false, {10, 100, 1}, 0, {11, 200, 1}, {11, true, true}},
        {"just before it", STREAMING, false, {10, 100, 1}, 98, {5, 99, 1}, {5, false, true}},
        {"stuck", STREAMING, false, {10, 100, 1}, 99, {5, 99, 1}, {5, false, false}},
        {"its first look", STREAMING, false, {10, 100, 1}, 0, {5, 99, 1}, {5, false, false}},
        {"no goal", STREAMING, false, {10, 0, 1}, 0, {5, 100, 1}, {5, false, false}},
        {"another timeline", STREAMING, false, {10, 100, 2}, 98, {5, 100, 1}, {5, false, false}},
        {"a standby's goal", STREAMING, false, {10, 100, 0}, 0, {5, 100, 1}, {10, true, true}},
        {"not streaming", STREAMING, false, {10, 100, 0}, 98, {5, 100, 0}, {5, false, false}},
        {"... but restoring", STREAMING, true, {10, 100, 1}, 98, {5, 100, 0}, {5, false, true}},
        {"an archive", ARCHIVE, true, {0}, 100, {5, 100, 0}, {5, false, true}},
        {"a round", LOGICAL, false, {10, 100, 1}, 0, {0, 100, 0}, {10, true, true}},
        {"a short round", LOGICAL, false, {10, 100, 1}, 98, {0, 99, 0}, {0, false, true}},
        {"no round", LOGICAL, false, {10, 100, 1}, 98, {0}, {0, false, false}},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct pfs_follow_position at = cases[i].at;
        struct pfs_follow_progress p = {
            .goal = cases[i].goal, .reached = {0, cases[i].before, 9}, .goal_ns = 7};
        const struct pfs_follow_step step = pfs_follow_see_follower(
            &p, (enum pfs_follow_kind)cases[i].kind, cases[i].has_archive, at);

        if (step.as_of_ns != cases[i].step.as_of_ns ||
            step.has_reached_goal != cases[i].step.has_reached_goal ||
            step.is_following != cases[i].step.is_following)
            fail_msg("%s", cases[i].name);
        assert_int_equal(p.fresh_ns, step.has_reached_goal ? 7 : 0);
        assert_int_equal(p.goal.lsn, step.has_reached_goal ? 0 : cases[i].goal.lsn);
        assert_int_equal(p.reached.lsn, at.lsn ? at.lsn : cases[i].before);
        assert_int_equal(p.reached.timeline, at.timeline ? at.timeline : 9);
    }
}

static void test_follow_progress__automatic_copies_become_rarer(void **state)
{
    enum { HOURS_6 = 6 * 3600 };
    static const uint64_t cases[][3] = {
        /* Seconds: the last delay, the time since it has ended, and the next delay. */
        {0, 0, 60},
        {60, 0, 180},
        {180, HOURS_6, 420},
        {180, HOURS_6 + 1, 60},
        {HOURS_6 / 2, 0, HOURS_6},
        {HOURS_6, 0, HOURS_6},
    };
    static struct pfs_follow_settings settings = {.resync_ns = 1000};

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        const uint64_t now_ns = settings.resync_ns + (cases[i][0] + cases[i][1]) * PFS_NS_PER_S;

        settings.resync_delay_ns = cases[i][0] * PFS_NS_PER_S;
        assert_int_equal(pfs_follow_next_delay_ns(&settings, now_ns), cases[i][2] * PFS_NS_PER_S);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_follow_progress__a_goal_stands_while_its_wal_does),
        cmocka_unit_test(test_follow_progress__each_goal_asks_for_one_flush),
        cmocka_unit_test(test_follow_progress__a_time_arrives_with_its_goal),
        cmocka_unit_test(test_follow_progress__automatic_copies_become_rarer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
