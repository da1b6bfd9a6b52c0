/* A clock that was wrong for a while: right times lead to what there was then, as long as the marks
 * tell when it was set. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/store/marks/marks.h"
#include "tests/lib/memio.h"

#define S    ((int64_t)PFS_NS_PER_S)
#define MIN  (60 * S)
#define HOUR (60 * MIN)
#define DAY  (24 * HOUR)
#define NOON (1700000000 * S)
#define MAX  1000

/* The clocks of the whole program: they stand still unless a test moves them. */
static _Atomic int64_t wall_ns, mono_ns;

int clock_gettime(clockid_t id, struct timespec *ts)
{
    int64_t ns = id == CLOCK_REALTIME ? wall_ns : mono_ns;

    ts->tv_sec = ns / S;
    ts->tv_nsec = ns % S;
    return 0;
}

static void pass(int64_t ns)
{
    wall_ns += ns;
    mono_ns += ns;
}

/* The clock is set by so much, then something is written so many times. */
struct part {
    int64_t set_ns;
    unsigned n;
};

struct line {
    struct pfs_store_config config;
    struct pfs_store *store;
    int64_t pace_ns;   /* between two writes */
    int64_t real_ns;   /* what a right clock would say when the test began */
    int64_t began_ns;  /* monotonic: when that was */
    int64_t when[MAX]; /* it was really written */
    int64_t shown[MAX];
    pfs_lsn lsn[MAX];
    unsigned n;
};

static int setup(void **state)
{
    struct line *l = *state = calloc(1, sizeof(*l));

    l->config = (struct pfs_store_config){.dir = "branches/1",
                                          .uuid = "0123456789abcde",
                                          .branch_id = 1,
                                          .page_size = 8192,
                                          .segment_bytes = 1 << 20,
                                          .io = memio_create()};
    wall_ns = l->real_ns = NOON;
    mono_ns = l->began_ns = S;
    l->pace_ns = S;
    assert_int_equal(l->config.io->ops->mkdir(l->config.io, "branches"), 0);
    assert_int_equal(l->config.io->ops->mkdir(l->config.io, "branches/1"), 0);
    assert_int_equal(pfs_store_create(&l->config), 0);
    assert_int_equal(pfs_store_open(&l->config, &l->store), 0);
    return 0;
}

static int teardown(void **state)
{
    struct line *l = *state;

    pfs_store_abandon(l->store);
    l->config.io->ops->destroy(l->config.io);
    free(l);
    return 0;
}

static void reopen(struct line *l)
{
    assert_int_equal(pfs_store_close(l->store), 0);
    assert_int_equal(pfs_store_open(&l->config, &l->store), 0);
}

static void write_some(struct line *l, unsigned n)
{
    struct pfs_entry e = {.key = pfs_key(PFS_KEY_INODE, 1, 0), .kind = PFS_KIND_VALUE};

    while (n-- > 0) {
        l->when[l->n] = l->real_ns + mono_ns - l->began_ns;
        l->shown[l->n] = wall_ns;
        assert_int_equal(pfs_store_commit(l->store, PFS_OP_SETATTR, &e, 1, &l->lsn[l->n]), 0);
        l->n++;
        pass(l->pace_ns);
    }
}

/* The marks of released programs said as little as the first one after an opening does. */
static void write_parts(struct line *l, bool released, const struct part *parts)
{
    for (; parts->n; parts++) {
        wall_ns += parts->set_ns;
        if (released)
            reopen(l);
        write_some(l, parts->n);
    }
}

static pfs_lsn at(struct line *l, int64_t ns)
{
    struct pfs_time_mark first;
    pfs_lsn lsn = 0;
    int err = pfs_marks_lsn_of_time(l->store, (uint64_t)ns, &lsn, &first);

    return err ? 0 : lsn;
}

/* Which write's state was it then? */
static unsigned found(struct line *l, int64_t ns)
{
    const pfs_lsn lsn = at(l, ns);
    unsigned i = l->n;

    while (i > 0 && l->lsn[i - 1] > lsn)
        i--;
    return i - 1;
}

static void check(struct line *l)
{
    struct pfs_time_mark m;

    for (unsigned i = 0; i < l->n; i++) {
        const unsigned got = found(l, l->when[i] + l->pace_ns / 2);

        if (got != i)
            fail_msg("when number %u of %u was written, number %u is found", i, l->n, got);
        assert_int_equal(pfs_marks_corrected_at_lsn(l->store, l->lsn[i], &m), 0);
        assert_in_range(m.time_ns, l->when[i] - l->pace_ns / 2, l->when[i] + l->pace_ns / 2);
    }
}

static void try_as(void **state, const struct part *parts, bool released)
{
    struct line *l = *state;

    write_parts(l, released, parts);
    check(l);
    assert_int_equal(pfs_store_flush(l->store), 0);
    reopen(l);
    check(l);
    teardown(state);
    setup(state);
}

static void try(void **state, const struct part *parts)
{
    try_as(state, parts, false);
    try_as(state, parts, true);
}

static void test_clock_steps__behind_then_ahead(void **state)
{
    try(state, (struct part[]){
                   {0, 9}, {-3 * DAY, 4}, {3 * DAY, 1}, {30 * DAY, 4}, {-30 * DAY, 3}, {0, 0}});
    try(state, (struct part[]){
                   {0, 1}, {-3 * DAY, 1}, {3 * DAY, 1}, {30 * DAY, 1}, {-30 * DAY, 1}, {0, 0}});
}

static void test_clock_steps__from_wrong_to_wrong(void **state)
{
    try(state, (struct part[]){{0, 9}, {-3 * DAY, 4}, {33 * DAY, 2}, {-30 * DAY, 3}, {0, 0}});
}

static void test_clock_steps__wrong_from_the_beginning(void **state)
{
    try_as(state, (struct part[]){{HOUR, 9}, {-HOUR, 4}, {0, 0}}, false);
    try_as(state, (struct part[]){{-DAY, 9}, {DAY, 4}, {0, 0}}, false);
}

/* Set right by hand, and then by the network. */
static void test_clock_steps__set_right_in_two_steps(void **state)
{
    try_as(state, (struct part[]){{0, 5}, {-DAY, 4}, {DAY - MIN, 3}, {MIN, 4}, {0, 0}}, false);
    try_as(state, (struct part[]){{0, 5}, {DAY, 4}, {MIN - DAY, 3}, {-MIN, 4}, {0, 0}}, false);
}

static void test_clock_steps__wrong_for_longer_than_by_how_much(void **state)
{
    struct line *l = *state;

    l->pace_ns = 10 * MIN;
    write_parts(l, false, (struct part[]){{0, 20}, {HOUR, 100}, {-HOUR, 20}, {0, 0}});
    write_parts(l, false, (struct part[]){{-HOUR, 100}, {HOUR, 20}, {0, 0}});
    check(l);
}

/* A virtual machine that is halted: time passes, and its clock is set when it goes on. */
static void test_clock_steps__time_that_passed_unseen(void **state)
{
    struct line *l = *state;

    for (unsigned night = 0; night < 40; night++) {
        l->pace_ns = 20 * MIN;
        write_some(l, 10);
        l->real_ns += 8 * HOUR;
        wall_ns += 8 * HOUR + (night % 3 == 0 ? -MIN : night % 3 == 1 ? MIN : 0);
    }
    check(l);
}

#define TEST(f) cmocka_unit_test_setup_teardown(test_clock_steps__##f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(behind_then_ahead),
        TEST(from_wrong_to_wrong),
        TEST(wrong_from_the_beginning),
        TEST(set_right_in_two_steps),
        TEST(wrong_for_longer_than_by_how_much),
        TEST(time_that_passed_unseen),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
