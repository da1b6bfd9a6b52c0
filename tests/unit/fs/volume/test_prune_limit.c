/* A deleted branch with more children than its manifest can record. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/path.h"
#include "fs/store/manifest.h"
#include "fs/tree/tree_liveness.h"
#include "tests/lib/branch_files.h"
#include "tests/lib/history_fixture.h"

static void test_prune_limit__too_many_children_keep_their_fork(void **state)
{
    struct hist x = {.io = memio_create(), .liveness = &pfs_tree_liveness};
    struct branch_files at_fork = {0}, files;
    uint32_t base;

    (void)state;
    memio_leave(x.io, UINT64_C(256) << 20);
    assert_int_equal(hist_format(x.io), 0);
    hist_open(&x);
    assert_int_equal(pfs_volume_set_retention(x.volume, 0, 0), 0);
    base = hist_id(&x, "main");
    files_change(x.volume, "main", &at_fork, FILES_WRITE, 0, 0, FILE_PAGES);
    assert_int_equal(hist_reset(&x, "main", "main", NULL), 0);
    /* Main hasn't been written to since, so its copies have the same fork. */
    for (unsigned i = 0; i < PFS_CLOSED_FORKS_MAX; i++) {
        const struct pfs_path name = pfs_path("copy%u", i);

        files = at_fork;
        assert_int_equal(hist_create(&x, name.s, "main"), 0);
        files_change(x.volume, name.s, &files, FILES_REMOVE, 0, 0, 0);
    }
    files_change(x.volume, "main", &at_fork, FILES_REMOVE, 0, 0, 0);
    if (pfs_volume_gc(x.volume, false, NULL, NULL))
        fail_msg("gc: %s", pfs_err_message());
    assert_int_equal(files_stored_pages(x.volume, base), FILE_PAGES);

    assert_int_equal(pfs_branch_delete(x.volume, "copy0"), 0);
    assert_int_equal(pfs_volume_gc(x.volume, false, NULL, NULL), 0);
    assert_int_equal(files_stored_pages(x.volume, base), 0);
    hist_close(&x);
    x.io->ops->destroy(x.io);
}

/* Each copy has a fork of its own in the deleted branch, and takes a place in its manifest. */
static void test_prune_limit__deleted_children_give_up_their_places(void **state)
{
    enum { N_COPIES = PFS_CLOSED_FORKS_MAX + 8 };
    struct hist x = {.io = memio_create(), .liveness = &pfs_tree_liveness};
    struct branch_files files = {0};
    pfs_lsn forks[N_COPIES];
    uint32_t base;

    (void)state;
    memio_leave(x.io, UINT64_C(1) << 30);
    assert_int_equal(hist_format(x.io), 0);
    hist_open(&x);
    base = hist_id(&x, "main");
    for (unsigned i = 0; i < N_COPIES; i++) {
        files_change(x.volume, "main", &files, FILES_WRITE, 0, 0, FILE_PAGES);
        forks[i] = hist_head(&x, base);
    }
    files_change(x.volume, "main", &files, FILES_REMOVE, 0, 0, 0);
    assert_int_equal(hist_reset(&x, "main", "main", NULL), 0);
    for (unsigned i = 0; i < N_COPIES; i++) {
        const struct pfs_path point = pfs_path("main@%s", pfs_lsn_print(forks[i]).s);

        assert_int_equal(hist_create(&x, pfs_path("copy%u", i).s, point.s), 0);
    }
    assert_int_equal(pfs_volume_set_retention(x.volume, 0, 0), 0);
    files_change(x.volume, "main", &files, FILES_WRITE, 1, 0, 1);
    for (unsigned i = 0; i < N_COPIES; i++) {
        files.at[0].n_pages = FILE_PAGES;
        files_change(x.volume, pfs_path("copy%u", i).s, &files, FILES_REMOVE, 0, 0, 0);
    }
    assert_int_equal(pfs_volume_gc(x.volume, false, NULL, NULL), 0);
    assert_in_range(files_stored_pages(x.volume, base), 8 * FILE_PAGES, 10 * FILE_PAGES);

    for (unsigned i = 0; i < PFS_CLOSED_FORKS_MAX; i++)
        assert_int_equal(pfs_branch_delete(x.volume, pfs_path("copy%u", i).s), 0);
    assert_int_equal(pfs_volume_gc(x.volume, false, NULL, NULL), 0);
    assert_in_range(files_stored_pages(x.volume, base), 0, FILE_PAGES - 1);
    hist_close(&x);
    x.io->ops->destroy(x.io);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_prune_limit__too_many_children_keep_their_fork),
        cmocka_unit_test(test_prune_limit__deleted_children_give_up_their_places),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
