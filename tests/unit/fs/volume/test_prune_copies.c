/* Pruning together with the copies that shorten a chain, and with later restores. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/store/merge/store_prune.h"
#include "fs/store/store_impl.h"
#include "fs/tree/observer.h"
#include "fs/tree/tree_liveness.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/branch_files.h"
#include "tests/lib/history_fixture.h"

#define MIDDLE     2
#define MAIN       3
#define CHILD      4
#define N          FILE_PAGES
#define DISK_BYTES (UINT64_C(64) << 20)

/* Two deleted branches with a file each, main, and a child of main. */
struct fixture {
    struct hist x;
    struct branch_files main, child;
};

static int setup(void **state)
{
    struct fixture *f = *state = malloc(sizeof(*f));

    *f = (struct fixture){.x = {.io = memio_create(), .liveness = &pfs_tree_liveness}};
    memio_leave(f->x.io, DISK_BYTES);
    assert_int_equal(hist_format(f->x.io), 0);
    hist_open(&f->x);
    assert_int_equal(pfs_volume_set_retention(f->x.volume, 0, 0), 0);
    for (unsigned file = 0; file < 2; file++) {
        files_change(f->x.volume, "main", &f->main, FILES_WRITE, file, 0, N);
        assert_int_equal(hist_reset(&f->x, "main", "main", NULL), 0);
    }
    files_change(f->x.volume, "main", &f->main, FILES_WRITE, 2, 0, 1);
    f->child = f->main;
    assert_int_equal(hist_create(&f->x, "child", "main"), 0);
    files_change(f->x.volume, "child", &f->child, FILES_WRITE, 3, 0, 1);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    hist_close(&f->x);
    f->x.io->ops->destroy(f->x.io);
    free(f);
    return 0;
}

static struct pfs_store *store_of(struct fixture *f, uint32_t id)
{
    struct pfs_store *store = NULL;

    assert_int_equal(pfs_volume_branch(f->x.volume, id, &store), 0);
    return store;
}

static void copy_parent(struct pfs_store *store)
{
    const unsigned before = pfs_store_chain(store);

    pfs_store_shorten_chain(store, before - 1);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    assert_int_equal(pfs_store_chain(store), before - 1);
}

static void gc_and_expect(struct fixture *f)
{
    assert_int_equal(pfs_volume_gc(f->x.volume, false, NULL, NULL), 0);
    files_expect(f->x.volume, "main", &f->main);
    files_expect(f->x.volume, "child", &f->child);
}

static void test_prune_copies__a_child_reads_around_a_later_copy(void **state)
{
    struct fixture *f = *state;
    struct pfs_store *main = store_of(f, MAIN), *child = store_of(f, CHILD);

    copy_parent(child);
    copy_parent(main);
    pfs_volume_put(f->x.volume, child);
    pfs_volume_put(f->x.volume, main);
    gc_and_expect(f);

    assert_int_equal(pfs_branch_delete(f->x.volume, "child"), 0);
    assert_int_equal(pfs_volume_gc(f->x.volume, false, NULL, NULL), 0);
    assert_int_equal(files_stored_pages(f->x.volume, MIDDLE), 0);
    files_expect(f->x.volume, "main", &f->main);
}

static void test_prune_copies__an_earlier_request_includes_the_later_copy(void **state)
{
    struct fixture *f = *state;
    struct pfs_store *main = store_of(f, MAIN), *child = store_of(f, CHILD);

    pfs_store_shorten_chain(child, 3);
    assert_true(pfs_store_is_copying(child));
    copy_parent(main);
    assert_int_equal(pfs_store_compact(child, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    assert_int_equal(pfs_store_chain(child), 2);
    pfs_volume_put(f->x.volume, child);
    pfs_volume_put(f->x.volume, main);
    gc_and_expect(f);
}

static bool expect_readable(void *arg, const struct pfs_fork *fork)
{
    ++*(unsigned *)arg;
    assert_non_null(fork->shared);
    return true;
}

static int count_forks(struct pfs_tree *tree, const struct pfs_rewind *rewind, bool *must_recover)
{
    unsigned n_forks = 0;

    (void)tree;
    *must_recover = false;
    assert_true(rewind->each_fork(rewind->ctx, expect_readable, &n_forks));
    assert_int_equal(n_forks, 1);
    function_called();
    return 0;
}

/* A fork that can't be read would count as a divergence, and make Postgres' WAL archive useless. */
static void test_prune_copies__a_later_restore_ignores_closed_forks(void **state)
{
    static const struct pfs_tree_observer observer = {.rewound = count_forks};
    static const struct pfs_trees_config trees = {.observer = &observer};
    struct fixture *f = *state;
    struct pfs_tree_config config = {0};
    struct pfs_catalog draft;
    struct pfs_tree *tree;

    files_change(f->x.volume, "main", &f->main, FILES_REMOVE, 1, 0, 0);
    assert_int_equal(pfs_branch_delete(f->x.volume, "child"), 0);
    assert_int_equal(pfs_volume_gc(f->x.volume, false, NULL, NULL), 0);
    assert_int_equal(hist_reset(&f->x, "main", "main", NULL), 0);
    config.branch_id = hist_id(&f->x, "main");
    config.store = store_of(f, config.branch_id);
    assert_int_equal(pfs_tree_open(&config, &tree), 0);
    assert_int_equal(pfs_volume_edit(f->x.volume, &draft), 0);
    pfs_catalog_edit_branch(&draft, config.branch_id)->rewound = true;
    assert_int_equal(pfs_volume_finish(f->x.volume, &draft, 0), 0);
    f->x.volume->config.trees = &trees;
    expect_function_call(count_forks);
    (void)pfs_rewound_prepare(f->x.volume, config.branch_id, tree);
    f->x.volume->config.trees = NULL;
    pfs_tree_close(tree);
    pfs_volume_put(f->x.volume, config.store);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_prune_copies__a_child_reads_around_a_later_copy),
        TEST(test_prune_copies__an_earlier_request_includes_the_later_copy),
        TEST(test_prune_copies__a_later_restore_ignores_closed_forks),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
