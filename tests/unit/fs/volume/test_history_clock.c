/* A clock that leaps, while a history is open and while it isn't. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "base/bytes.h"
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

/* --- while the volume is closed --------------------------------------------------------------- */

static void stay_closed(struct hist *x, int64_t days)
{
    hist_close(x);
    wall_ns += (uint64_t)(days * (int64_t)DAY);
    hist_open(x);
}

/* As the volume's task does, which these tests don't run. */
static void stay_open(struct hist *x, uint64_t ns)
{
    for (uint64_t step; ns > 0; ns -= step) {
        step = pfs_min64(ns, pfs_volume_clock_due_in(x->volume));
        pass(step);
        pfs_volume_expire(x->volume, false, NULL, NULL);
    }
}

static void add_expiring(struct hist *x, const char *snapshot, uint64_t in_ns)
{
    const struct pfs_point head = {.branch = 1, .lsn = PFS_LSN_MAX};

    assert_int_equal(pfs_snapshot_create(x->volume, snapshot, &head, wall_ns + in_ns), 0);
}

/* The time until a snapshot expires, as listings show it; -1: it has been deleted. */
static int64_t left_ns(struct hist *x, const char *snapshot)
{
    const struct pfs_snapshot_ref *ref;
    const struct pfs_catalog *c;
    int64_t ns;

    pfs_volume_expire(x->volume, x->readonly, NULL, NULL);
    c = pfs_volume_catalog(x->volume);
    ref = pfs_catalog_find_snapshot(c, snapshot);
    ns = ref ? (int64_t)(ref->expires_ns - wall_ns) : -1;
    pfs_volume_catalog_put(x->volume, c);
    return ns;
}

static void test_history_clock__a_closed_volume_ages_by_a_day(void **state)
{
    struct hist *x = *state;
    const struct pfs_branch_options options = {.expires_ns = wall_ns + 3 * DAY};

    hist_write(x, 1, N, 1);
    assert_int_equal(pfs_branch_create(x->volume, "dev",
                                       &(struct pfs_point){.branch = 1, .lsn = PFS_LSN_MAX},
                                       &options),
                     0);
    add_expiring(x, "weeks", 20 * DAY);
    add_expiring(x, "hours", DAY / 2);
    x->readonly = true;
    stay_closed(x, 365);
    assert_int_equal(left_ns(x, "weeks"), 19 * DAY);
    x->readonly = false;
    stay_closed(x, 0);
    assert_int_equal(left_ns(x, "weeks"), 19 * DAY);
    assert_int_equal(left_ns(x, "hours"), -1);
    assert_int_not_equal(hist_id(x, "dev"), 0);

    add_expiring(x, "new", DAY / 24);
    stay_open(x, DAY / 24);
    assert_int_equal(left_ns(x, "new"), -1);
    stay_open(x, 2 * DAY - DAY / 24);
    assert_int_equal(hist_id(x, "dev"), 0);
}

static void test_history_clock__a_window_leaves_pauses_out(void **state)
{
    struct hist *x = *state;
    pfs_lsn heads[3];

    for (unsigned i = 0; i < 3; i++) {
        hist_write(x, 1, N, i + 1);
        heads[i] = hist_head(x, 1);
        stay_open(x, 20 * DAY / 24);
        stay_closed(x, 100);
    }
    collect(x); /* the values are 5.5, 3.7 and 1.8 days old, and the window is of 7 */
    hist_check_at(x, 1, heads[0], N, 1);
    stay_open(x, 4 * DAY);
    collect(x);
    gone(x, heads[0]);
    hist_check_at(x, 1, heads[2], N, 3);

    stay_closed(x, 365);
    assert_int_equal(pfs_volume_set_retention(x->volume, PFS_NS_PER_S, 0), 0);
    hist_write(x, 1, N, 4);
    pass(2 * PFS_NS_PER_S);
    collect(x);
    gone(x, heads[2]);
}

static void test_history_clock__an_idle_volume_ages_and_writes_daily(void **state)
{
    struct hist *x = *state;
    uint64_t generation;

    add_expiring(x, "snap", 40 * DAY);
    generation = pfs_volume_generation(x->volume);
    stay_open(x, 30 * DAY);
    assert_in_range(pfs_volume_generation(x->volume) - generation, 30, 36);
    hist_abandon(x);
    wall_ns += DAY / 24;
    hist_open(x);
    assert_int_equal(left_ns(x, "snap"), 10 * DAY - DAY / 24);
}

static void test_history_clock__a_corrected_clock_takes_the_pause_back(void **state)
{
    struct hist *x = *state;

    add_expiring(x, "snap", 20 * DAY + PFS_NS_PER_S);
    pass(PFS_NS_PER_S);
    stay_closed(x, 365);
    stay_closed(x, 3);
    stay_closed(x, -368);
    assert_int_equal(left_ns(x, "snap"), 20 * DAY);

    stay_closed(x, 365);
    wall_ns -= 365 * DAY;
    assert_int_equal(left_ns(x, "snap"), 20 * DAY);
    wall_ns += 365 * DAY; /* and wrong again */
    assert_int_not_equal(left_ns(x, "snap"), -1);
    stay_closed(x, 0);
    assert_in_range(left_ns(x, "snap"), 19 * DAY - DAY / 24, 19 * DAY);
}

static void test_history_clock__a_clock_far_behind_leaves_no_pause(void **state)
{
    struct hist *x = *state;

    add_expiring(x, "snap", 20 * DAY);
    stay_closed(x, 10);
    stay_closed(x, -3650);
    add_expiring(x, "other", DAY);
    stay_closed(x, 3650);
    assert_int_equal(left_ns(x, "snap"), 19 * DAY);
}

static void test_history_clock__only_the_latest_pauses_are_recorded(void **state)
{
    struct hist *x = *state;

    add_expiring(x, "snap", 100 * DAY);
    for (unsigned i = 0; i < 2 * PFS_PAUSES_MAX; i++)
        stay_closed(x, 10);
    assert_int_equal(left_ns(x, "snap"), (100 - 2 * PFS_PAUSES_MAX) * DAY);
    assert_int_equal(pfs_volume_time_before(x->volume, 7 * DAY), wall_ns - 70 * DAY);
}

static void test_history_clock__without_a_record_the_last_write_counts(void **state)
{
    struct hist *x = *state;
    struct pfs_catalog c;

    add_expiring(x, "snap", 20 * DAY);
    pass(5 * DAY);
    hist_write(x, 1, N, 1);
    hist_close(x);
    assert_int_equal(pfs_catalog_read(x->io, &c), 0);
    c.clock = (struct pfs_clock_record){0};
    assert_int_equal(pfs_catalog_write(x->io, &c), 0);
    pfs_catalog_release(&c);
    wall_ns += 365 * DAY;
    hist_open(x);
    assert_int_equal(left_ns(x, "snap"), 14 * DAY);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_history_clock__a_leap_lets_nothing_go),
        TEST(test_history_clock__horizons_say_when_they_move_next),
        TEST(test_history_clock__a_leap_lets_nothing_expire),
        TEST(test_history_clock__set_right_it_lets_nothing_expire),
        TEST(test_history_clock__small_steps_are_none),
        TEST(test_history_clock__wrong_for_a_while_it_lets_nothing_go),
        TEST(test_history_clock__behind_since_the_beginning_it_lets_nothing_go),
        TEST(test_history_clock__a_closed_volume_ages_by_a_day),
        TEST(test_history_clock__a_window_leaves_pauses_out),
        TEST(test_history_clock__an_idle_volume_ages_and_writes_daily),
        TEST(test_history_clock__a_corrected_clock_takes_the_pause_back),
        TEST(test_history_clock__a_clock_far_behind_leaves_no_pause),
        TEST(test_history_clock__only_the_latest_pauses_are_recorded),
        TEST(test_history_clock__without_a_record_the_last_write_counts),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
