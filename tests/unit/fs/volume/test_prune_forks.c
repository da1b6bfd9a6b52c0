/* Pruning a deleted branch from which several branches were made. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/tree/tree_liveness.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/branch_files.h"
#include "tests/lib/history_fixture.h"

#define OLD 1 /* the first main */
#define N   FILE_PAGES

static int setup(void **state)
{
    struct hist *x;

    if (hist_setup(state))
        return -1;
    x = *state;
    memio_leave(x->io, UINT64_C(64) << 20); /* so that gc makes a small reserve */
    x->liveness = &pfs_tree_liveness;
    hist_reopen(x);
    return pfs_volume_set_retention(x->volume, 0, 0);
}

static unsigned pages_after_gc(struct hist *x)
{
    assert_int_equal(pfs_volume_gc(x->volume, false, NULL, NULL), 0);
    return files_stored_pages(x->volume, OLD);
}

static void test_prune_forks__an_open_one_keeps_its_state(void **state)
{
    struct hist *x = *state;
    struct branch_files now = {0}, early;
    char point[64];

    files_change(x->volume, "main", &now, FILES_WRITE, 0, 0, N);
    early = now;
    snprintf(point, sizeof(point), "main@%s", pfs_lsn_print(hist_head(x, OLD)).s);
    files_change(x->volume, "main", &now, FILES_WRITE, 1, 0, N);
    assert_int_equal(hist_reset(x, "main", "main", NULL), 0);
    assert_int_equal(hist_create(x, "early", point), 0);
    files_change(x->volume, "main", &now, FILES_REMOVE, 0, 0, 0);
    files_change(x->volume, "main", &now, FILES_REMOVE, 1, 0, 0);
    assert_int_equal(pages_after_gc(x), N);
    files_expect(x->volume, "early", &early);
    files_change(x->volume, "early", &early, FILES_WRITE, 0, 0, N / 2);
    assert_int_equal(pages_after_gc(x), N / 2);
    files_expect(x->volume, "early", &early);
    files_expect(x->volume, "main", &now);
}

static void test_prune_forks__the_oldest_state_of_each_child_counts(void **state)
{
    struct hist *x = *state;
    struct branch_files now = {0}, sibling, snapshot;

    files_change(x->volume, "main", &now, FILES_WRITE, 0, 0, N);
    sibling = now;
    assert_int_equal(hist_reset(x, "main", "main", NULL), 0);
    assert_int_equal(hist_create(x, "sibling", "main"), 0);
    files_change(x->volume, "sibling", &sibling, FILES_TRUNCATE, 0, N / 4, N);
    files_change(x->volume, "main", &now, FILES_TRUNCATE, 0, N / 2, N);
    snapshot = now;
    assert_int_equal(hist_snapshot(x, "snapshot", "main"), 0);
    files_change(x->volume, "main", &now, FILES_TRUNCATE, 0, 0, N);
    assert_int_equal(pages_after_gc(x), N / 2);
    files_expect(x->volume, "snapshot", &snapshot);
    assert_int_equal(pfs_snapshot_delete(x->volume, "snapshot"), 0);
    assert_int_equal(pages_after_gc(x), N / 4);
    files_expect(x->volume, "sibling", &sibling);
    files_expect(x->volume, "main", &now);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_prune_forks__an_open_one_keeps_its_state),
        TEST(test_prune_forks__the_oldest_state_of_each_child_counts),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
