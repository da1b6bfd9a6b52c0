/* A tree that has read one state of a branch, and goes on as its writer. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/tree/provisional.h"
#include "tests/lib/tree_fixture.h"

#define EARLY 7 /* threads */
#define LATE  8

/* EARLY has looked at /f, and has it open. `meanwhile` is what another writer sets its size to. */
static struct pfs_tree *read_then_write(struct fixture *x, uint64_t meanwhile, bool *changed)
{
    struct pfs_tree_config config = {.branch_id = 1, .provisional = true};
    struct pfs_attr attr = {.size = meanwhile};
    struct pfs_handle *handle;
    struct pfs_tree *tree, *other;

    assert_int_equal(pfs_store_view_open(x->store, pfs_store_head(x->store), &config.store), 0);
    assert_int_equal(pfs_tree_open(&config, &tree), 0);
    pfs_tree_note_reported(tree, x->f, EARLY);
    assert_int_equal(pfs_tree_open_file(tree, x->f, O_WRONLY, &handle), PFS_EROFS);
    assert_int_equal(pfs_tree_open_file(tree, x->f, O_RDONLY, &handle), 0);
    if (meanwhile) {
        other = fixture_open_tree(x);
        assert_int_equal(pfs_tree_setattr(other, x->f, PFS_SET_SIZE, &attr, &attr), 0);
        pfs_tree_close(other);
    }
    assert_int_equal(pfs_tree_take_store(tree, x->store, PFS_ATIME_NOATIME, changed), 0);
    pfs_tree_confirm(tree, *changed);
    assert_int_equal(pfs_store_close(config.store), 0);
    assert_false(pfs_tree_is_provisional(tree));
    assert_false(pfs_file_is_stale(handle));
    pfs_tree_release(tree, handle);
    return tree;
}

static void test_tree_provisional__what_was_told_holds_if_nobody_wrote(void **state)
{
    struct fixture *x = *state;
    bool changed;
    struct pfs_tree *tree = read_then_write(x, 0, &changed);

    assert_false(changed);
    assert_true(pfs_tree_was_reported(tree, x->f, EARLY));
    pfs_tree_close(tree);
}

static void test_tree_provisional__each_thread_must_learn_what_others_wrote(void **state)
{
    struct fixture *x = *state;
    struct pfs_attr attr;
    bool changed;
    struct pfs_tree *tree = read_then_write(x, 20000, &changed);

    assert_true(changed);
    assert_int_equal(pfs_tree_getattr(tree, x->f, &attr), 0);
    assert_int_equal(attr.size, 20000);
    pfs_tree_note_reported(tree, x->f, LATE);
    assert_false(pfs_tree_was_reported(tree, x->f, EARLY));
    assert_true(pfs_tree_was_reported(tree, x->f, LATE));
    assert_true(pfs_tree_was_reported(tree, x->f, EARLY)); /* the kernel has taken note */
    pfs_tree_close(tree);
    fixture_clean(x);
}

static void test_tree_provisional__an_append_at_the_old_size_is_moved(void **state)
{
    struct fixture *x = *state;
    struct pfs_handle *handle;
    struct pfs_tree *tree;
    struct pfs_attr old;
    uint64_t end;
    bool changed;

    tree = fixture_open_tree(x);
    assert_int_equal(pfs_tree_getattr(tree, x->f, &old), 0);
    pfs_tree_close(tree);
    tree = read_then_write(x, old.size + 100, &changed);
    assert_int_equal(pfs_tree_open_file(tree, x->f, O_WRONLY, &handle), 0);
    assert_int_equal(pfs_file_place_append(tree, handle, old.size + 1, &end), PFS_ESTALE);
    assert_int_equal(pfs_file_place_append(tree, handle, old.size, &end), 0);
    assert_int_equal(end, old.size + 100);
    assert_int_equal(pfs_file_place_append(tree, handle, old.size + 1, &end), 0);
    assert_int_equal(pfs_file_place_append(tree, handle, end, &end), 0);
    assert_int_equal(pfs_file_place_append(tree, handle, old.size + 1, &end), PFS_ESTALE);
    pfs_tree_release(tree, handle);
    pfs_tree_close(tree);
}

int main(void)
{
#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_tree_provisional__##name, fixture_setup_built,            \
                                    fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(what_was_told_holds_if_nobody_wrote),
        TEST(each_thread_must_learn_what_others_wrote),
        TEST(an_append_at_the_old_size_is_moved),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
