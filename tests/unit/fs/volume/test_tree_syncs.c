/* What is written to a tree without a request of a user, and must be durable all the same. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/tree/observer.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/history_fixture.h"

static struct hist *volume;

static struct pfs_tree *open_tree(struct hist *x)
{
    struct pfs_tree_config config = {.branch_id = 1};
    struct pfs_tree *tree;

    assert_int_equal(pfs_volume_branch(x->volume, 1, &config.store), 0);
    assert_int_equal(pfs_tree_open(&config, &tree), 0);
    return tree;
}

static void expect_durable_and_close(struct hist *x, struct pfs_tree *tree)
{
    struct pfs_store *store = pfs_tree_store(tree);
    const pfs_lsn head = pfs_store_head(store), durable = pfs_store_durable(store);

    pfs_tree_close(tree);
    pfs_volume_put(x->volume, store);
    assert_true(head > PFS_LSN_FIRST);
    assert_int_equal(durable, head);
}

static void test_tree_syncs__a_new_root(void **state)
{
    expect_durable_and_close(*state, open_tree(*state));
}

static int prepare(struct pfs_tree *tree, const struct pfs_rewind *rewind, bool *must_recover)
{
    (void)tree;
    (void)rewind;
    *must_recover = false;
    hist_write(volume, 1, 1, 1);
    return 0;
}

/* The catalog then says that it is done, so it would never be done again. */
static void test_tree_syncs__the_preparation_after_a_restore(void **state)
{
    static const struct pfs_tree_observer observer = {.rewound = prepare};
    static const struct pfs_trees_config trees = {.observer = &observer};
    struct hist *x = volume = *state;
    struct pfs_tree *tree = open_tree(x);
    struct pfs_catalog draft;

    assert_int_equal(pfs_volume_edit(x->volume, &draft), 0);
    pfs_catalog_edit_branch(&draft, 1)->rewound = true;
    assert_int_equal(pfs_volume_finish(x->volume, &draft, 0), 0);
    x->volume->config.trees = &trees;
    assert_true(pfs_rewound_prepare(x->volume, 1, tree));
    x->volume->config.trees = NULL;
    expect_durable_and_close(x, tree);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_tree_syncs__a_new_root),
        TEST(test_tree_syncs__the_preparation_after_a_restore),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
