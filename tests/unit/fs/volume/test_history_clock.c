/* A clock that leaps, while a history is open and while it isn't. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/history_fixture.h"

#define NOON (UINT64_C(1700000000) * PFS_NS_PER_S)
#define DAY  (86400 * PFS_NS_PER_S)
#define N    20

/* The clocks of the whole program: they stand still unless a test moves them. */
static _Atomic uint64_t wall_ns = NOON, mono_ns = PFS_NS_PER_S;

int clock_gettime(clockid_t id, struct timespec *ts)
{
    uint64_t ns = id == CLOCK_REALTIME ? wall_ns : mono_ns;

    ts->tv_sec = (time_t)(ns / PFS_NS_PER_S);
    ts->tv_nsec = (long)(ns % PFS_NS_PER_S);
    return 0;
}

static void pass(uint64_t ns)
{
    wall_ns += ns;
    mono_ns += ns;
}

/* Write n values, a day apart. */
static void write_days(struct hist *x, unsigned n, pfs_lsn *heads)
{
    for (unsigned i = 0; i < n; i++) {
        hist_write(x, 1, N, i + 1);
        heads[i] = hist_head(x, 1);
        pass(DAY);
    }
}

static void collect(struct hist *x)
{
    if (pfs_volume_gc(x->volume, false, NULL, NULL))
        fail_msg("gc: %s", pfs_err_message());
}

static void gone(struct hist *x, pfs_lsn lsn)
{
    struct pfs_store *store;

    assert_int_equal(pfs_volume_at(x->volume, 1, lsn, &store), PFS_ERANGE);
}

static void test_history_clock__a_leap_lets_nothing_go(void **state)
{
    struct hist *x = *state;
    pfs_lsn heads[5];

    write_days(x, 5, heads);
    wall_ns += 3650 * DAY;
    collect(x);
    hist_check_at(x, 1, heads[0], N, 1);
    pass(4 * DAY); /* the window is of 7: two of the values are older now */
    collect(x);
    gone(x, heads[0]);
    hist_check_at(x, 1, heads[3], N, 4);
    hist_check_at(x, 1, heads[4], N, 5);
}

static void test_history_clock__horizons_say_when_they_move_next(void **state)
{
    const uint64_t minute = 60 * PFS_NS_PER_S;
    struct hist *x = *state;
    pfs_lsn heads[2], horizon;

    write_days(x, 2, heads);
    assert_int_equal(pfs_volume_move_horizons(x->volume), mono_ns + 60 * minute);
    pass(6 * DAY - 10 * minute); /* the second value is almost as old as the window */
    assert_int_equal(pfs_volume_move_horizons(x->volume), mono_ns + 10 * minute);
    assert_int_equal(pfs_volume_horizon(x->volume, 1, &horizon), 0);
    assert_int_equal(horizon, heads[0]);
    pass(10 * minute);
    assert_int_equal(pfs_volume_move_horizons(x->volume), PFS_NEVER);
    gone(x, heads[0]);
}

static void test_history_clock__what_passed_while_closed_counts(void **state)
{
    struct hist *x = *state;
    pfs_lsn heads[5];

    write_days(x, 5, heads);
    hist_close(x);
    wall_ns += 8 * DAY;
    hist_open(x);
    collect(x);
    gone(x, heads[3]);
    hist_check(x, 1, N, 5);
}

static void test_history_clock__a_leap_lets_nothing_expire(void **state)
{
    struct hist *x = *state;
    struct pfs_branch_options options = {.expires_ns = wall_ns + DAY};
    struct pfs_point head = {.branch = 1, .lsn = PFS_LSN_MAX};

    hist_write(x, 1, N, 1);
    assert_int_equal(pfs_branch_create(x->volume, "dev", &head, &options), 0);
    assert_int_equal(pfs_snapshot_create(x->volume, "snap", &head, wall_ns + DAY), 0);
    wall_ns += 3650 * DAY;
    pfs_volume_expire(x->volume, false, NULL, NULL);
    assert_int_not_equal(hist_id(x, "dev"), 0);
    assert_int_equal(pfs_snapshot_hold(x->volume, "snap", "tag"), 0);
    assert_int_equal(pfs_snapshot_unhold(x->volume, "snap", "tag"), 0);
    mono_ns += DAY + 1;
    pfs_volume_expire(x->volume, false, NULL, NULL);
    assert_int_equal(hist_id(x, "dev"), 0);
    assert_int_equal(pfs_snapshot_hold(x->volume, "snap", "tag"), PFS_ENOENT);
}

/* Made while the clock is a month behind, to be there for a day. */
static void test_history_clock__set_right_it_lets_nothing_expire(void **state)
{
    struct hist *x = *state;
    struct pfs_branch_options options;
    struct pfs_point head = {.branch = 1, .lsn = PFS_LSN_MAX};

    hist_write(x, 1, N, 1);
    wall_ns -= 30 * DAY;
    pfs_volume_expire(x->volume, false, NULL, NULL);
    pass(PFS_NS_PER_S);
    options = (struct pfs_branch_options){.expires_ns = wall_ns + DAY};
    assert_int_equal(pfs_branch_create(x->volume, "dev", &head, &options), 0);
    assert_int_equal(pfs_snapshot_create(x->volume, "snap", &head, wall_ns + DAY), 0);
    pass(PFS_NS_PER_S);
    wall_ns += 30 * DAY;
    pfs_volume_expire(x->volume, false, NULL, NULL);
    hist_reopen(x);
    pass(DAY - 10 * PFS_NS_PER_S);
    pfs_volume_expire(x->volume, false, NULL, NULL);
    assert_int_not_equal(hist_id(x, "dev"), 0);
    assert_int_equal(pfs_snapshot_hold(x->volume, "snap", "tag"), 0);
    assert_int_equal(pfs_snapshot_unhold(x->volume, "snap", "tag"), 0);
    pass(10 * PFS_NS_PER_S);
    pfs_volume_expire(x->volume, false, NULL, NULL);
    assert_int_equal(hist_id(x, "dev"), 0);
    assert_int_equal(pfs_snapshot_hold(x->volume, "snap", "tag"), PFS_ENOENT);
}

/* Set right by what a clock is set right by, it is the clock that counts. */
static void test_history_clock__small_steps_are_none(void **state)
{
    struct hist *x = *state;
    struct pfs_point head = {.branch = 1, .lsn = PFS_LSN_MAX};

    assert_int_equal(pfs_snapshot_create(x->volume, "snap", &head, wall_ns + 30 * PFS_NS_PER_S), 0);
    wall_ns += 31 * PFS_NS_PER_S;
    pfs_volume_expire(x->volume, false, NULL, NULL);
    assert_int_equal(pfs_snapshot_hold(x->volume, "snap", "tag"), PFS_ENOENT);
}

/* The clock is set by each of these, and something written; in the end it is right. */
static void write_through(struct hist *x, const int64_t *days, unsigned n, pfs_lsn *heads)
{
    for (unsigned i = 0; i < n; i++) {
        wall_ns += (uint64_t)(days[i] * (int64_t)DAY);
        hist_write(x, 1, N, i + 1);
        heads[i] = hist_head(x, 1);
        pass(PFS_NS_PER_S);
        collect(x);
    }
    hist_close(x);
    hist_open(x);
    collect(x);
    for (unsigned i = 0; i < n; i++)
        hist_check_at(x, 1, heads[i], N, i + 1);
}

/* The window is of 7 days, and all this took some seconds. */
static void test_history_clock__wrong_for_a_while_it_lets_nothing_go(void **state)
{
    pfs_lsn heads[5];

    write_through(*state, (int64_t[]){0, -30, 30, 300, -300}, 5, heads);
    pass(8 * DAY);
    hist_write(*state, 1, N, 6);
    collect(*state);
    gone(*state, heads[3]);
}

static void test_history_clock__behind_since_the_beginning_it_lets_nothing_go(void **state)
{
    pfs_lsn heads[3];

    write_through(*state, (int64_t[]){-30, 0, 30}, 3, heads);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_history_clock__a_leap_lets_nothing_go),
        TEST(test_history_clock__horizons_say_when_they_move_next),
        TEST(test_history_clock__what_passed_while_closed_counts),
        TEST(test_history_clock__a_leap_lets_nothing_expire),
        TEST(test_history_clock__set_right_it_lets_nothing_expire),
        TEST(test_history_clock__small_steps_are_none),
        TEST(test_history_clock__wrong_for_a_while_it_lets_nothing_go),
        TEST(test_history_clock__behind_since_the_beginning_it_lets_nothing_go),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
