/* Where a branch's horizon lies, for each kind of window and at its edges. test_retention has what
 * is kept below it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/store/store_impl.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/history_fixture.h"

#define WEEK_NS PFS_RETENTION_NS_DEFAULT

static pfs_lsn heads[9]; /* of branch 1: where its inodes have the value i */

static int setup(void **state)
{
    if (hist_setup(state))
        return -1;
    heads[0] = PFS_LSN_FIRST;
    for (unsigned i = 1; i <= 8; i++) {
        hist_write(*state, 1, 3, i);
        heads[i] = hist_head(*state, 1);
    }
    return 0;
}

static void note_first(void *horizon, const struct pfs_gc_branch *of)
{
    if (of->branch == 1)
        *(pfs_lsn *)horizon = of->horizon_after;
}

/* The horizon that a collection would give branch 1. */
static pfs_lsn planned_horizon(struct hist *x)
{
    pfs_lsn horizon = PFS_LSN_MAX;

    assert_int_equal(pfs_volume_gc(x->volume, true, note_first, &horizon), 0);
    return horizon;
}

static void set_window(struct hist *x, const char *name, uint64_t ns, uint64_t bytes)
{
    const struct pfs_branch_ref own = {.retention_ns = ns, .retention_bytes = bytes};

    assert_int_equal(pfs_branch_set(x->volume, name, PFS_BRANCH_SET_RETENTION, &own), 0);
}

static void reset_main(struct hist *x, pfs_lsn lsn, const char *retired_name)
{
    const struct pfs_point to = {.branch = hist_id(x, "main"), .lsn = lsn, .exact = true};

    assert_int_equal(pfs_branch_reset(x->volume, "main", &to, retired_name, 0, NULL), 0);
}

static void test_windows__end_by_time_or_by_size(void **state)
{
    const uint64_t since_5 = heads[8] - heads[5];
    const struct {
        uint64_t volume_ns, volume_bytes, own_ns, own_bytes;
        unsigned horizon;
    } cases[] = {
        {0, 0, 0, 0, 8},
        {WEEK_NS, 0, 0, 0, 0},
        {INT64_MAX, 0, 0, 0, 0}, /* longer than the clock has run */
        {0, since_5, 0, 0, 5},
        {0, INT64_MAX, 0, 0, 0},     /* more than was ever written */
        {WEEK_NS, since_5, 0, 0, 5}, /* the narrower one counts */
        {0, since_5, WEEK_NS, 0, 0}, /* a branch's own replaces both */
        {WEEK_NS, 0, 0, since_5, 5},
    };
    struct hist *x = *state;

    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        assert_int_equal(
            pfs_volume_set_retention(x->volume, cases[i].volume_ns, cases[i].volume_bytes), 0);
        set_window(x, "main", cases[i].own_ns, cases[i].own_bytes);
        if (planned_horizon(x) != heads[cases[i].horizon])
            fail_msg("case %zu: %s", i, pfs_lsn_print(planned_horizon(x)).s);
    }
}

static void test_windows__of_a_fork_hold_nothing_of_its_parent(void **state)
{
    struct hist *x = *state;

    assert_int_equal(hist_create(x, "fork", "main"), 0);
    reset_main(x, heads[5], "before"); /* only a successor has such a claim */
    assert_int_equal(pfs_volume_set_retention(x->volume, 0, 0), 0);
    set_window(x, "fork", WEEK_NS, 0);
    assert_int_equal(planned_horizon(x), heads[8]);
}

static void test_windows__of_a_branch_and_its_successor_both_count(void **state)
{
    struct hist *x = *state;

    reset_main(x, heads[5], "before");
    hist_write(x, 2, 3, 50);
    set_window(x, "main", 0, hist_head(x, 2) - heads[3]);
    assert_int_equal(planned_horizon(x), heads[0]);
    assert_int_equal(pfs_branch_delete(x->volume, "before"), 0);
    assert_int_equal(planned_horizon(x), heads[3]);
}

static void test_windows__reach_through_several_restores(void **state)
{
    struct hist *x = *state;

    reset_main(x, heads[5], NULL);
    hist_write(x, 2, 3, 50);
    reset_main(x, hist_head(x, 2), NULL);
    assert_int_equal(planned_horizon(x), heads[0]);
}

/* Its successor has yet to read there which timelines Postgres has used. */
static void test_windows__keep_a_head_until_a_restore_is_prepared(void **state)
{
    struct hist *x = *state;
    struct pfs_catalog draft;

    reset_main(x, heads[5], "before");
    assert_int_equal(pfs_volume_edit(x->volume, &draft), 0);
    pfs_catalog_edit_branch(&draft, 2)->rewound = true;
    pfs_catalog_edit_branch(&draft, 2)->before = 1;
    assert_int_equal(pfs_volume_finish(x->volume, &draft, 0), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "before"), 0);
    assert_int_equal(pfs_volume_gc(x->volume, false, NULL, NULL), 0);
    hist_check_at(x, 1, heads[8], 3, 8);
}

static int set_horizon(struct pfs_store *store, pfs_lsn horizon)
{
    return pfs_store_set_retain(store, &(struct pfs_retain){.horizon = horizon});
}

static void test_windows__have_a_durable_horizon_that_only_grows(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    assert_int_equal(set_horizon(store, heads[8] + 8), PFS_EINVAL);
    assert_true(pfs_store_durable(store) < heads[5]);
    assert_int_equal(set_horizon(store, heads[5]), 0);
    assert_true(pfs_store_durable(store) >= heads[5]);
    assert_int_equal(set_horizon(store, heads[3]), 0);
    assert_int_equal(store->retain.horizon, heads[5]);
    pfs_volume_put(x->volume, store);
    hist_abandon(x);
    hist_open(x);
    assert_int_equal(planned_horizon(x), heads[5]);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_windows__end_by_time_or_by_size),
        TEST(test_windows__of_a_fork_hold_nothing_of_its_parent),
        TEST(test_windows__of_a_branch_and_its_successor_both_count),
        TEST(test_windows__reach_through_several_restores),
        TEST(test_windows__keep_a_head_until_a_restore_is_prepared),
        TEST(test_windows__have_a_durable_horizon_that_only_grows),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
