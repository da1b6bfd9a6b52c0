/* The limit on a branch's live files (fs/tree/capacity.h). */
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/layer_model.h"
#include "tests/lib/tree_calls.h"

#define CAPACITY 200000

static uint64_t capacity(void *ctx, uint32_t branch)
{
    (void)ctx, (void)branch;
    return CAPACITY;
}

static uint64_t used(struct pfs_tree *tree)
{
    uint64_t bytes;

    assert_int_equal(pfs_tree_used_bytes(tree, true, &bytes), 0);
    return bytes;
}

static void test_capacity__refuses_only_growth(void **state)
{
    struct calls *c = *state;
    const uint64_t ino = calls_file(c, PFS_ROOT_INO, "f");
    struct pfs_handle *h = calls_open(c, ino);

    calls_truncate(c, ino, 2 * CAPACITY);
    c->tree->config.capacity = capacity;
    calls_write(c, h, "x", 1, CAPACITY);
    assert_int_equal(pfs_file_write(c->tree, h, "x", 1, 3 * CAPACITY, 0), PFS_ENOSPC);
    calls_truncate(c, ino, 0);
    assert_int_equal(pfs_file_fallocate(c->tree, h, 0, 0, CAPACITY, false), PFS_ENOSPC);
    assert_int_equal(pfs_file_fallocate(c->tree, h, 0, 0, 8000, false), 0);
    assert_int_equal(pfs_tree_unlink(c->tree, PFS_ROOT_INO, "f"), 0);
    assert_int_equal(used(c->tree), 2 * 256 + 8192);
    pfs_tree_release(c->tree, h);
    assert_int_equal(used(c->tree), 256);
}

/* Any of these calls may fail. */
static void change_something(struct pfs_tree *tree, uint64_t *random)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    const char *name = names[model_random(random) % 4], *other = names[model_random(random) % 4];
    const uint64_t what = model_random(random) % 8, off = model_random(random) % (CAPACITY / 2);
    struct pfs_attr attr, size = {.size = off};
    struct pfs_handle *h;

    if (pfs_tree_lookup(tree, PFS_ROOT_INO, name, &attr)
            ? pfs_tree_create(tree, PFS_ROOT_INO, name, 0600, O_RDWR, &(struct pfs_cred){0}, &attr,
                              &h)
            : pfs_tree_open_file(tree, attr.ino, what ? O_RDWR : O_RDWR | O_TRUNC, &h))
        return;
    if (what == 1)
        (void)!pfs_tree_unlink(tree, PFS_ROOT_INO, other);
    else if (what == 2)
        (void)!pfs_tree_rename(tree, PFS_ROOT_INO, name, PFS_ROOT_INO, other, 0,
                               &(struct pfs_cred){0});
    else if (what == 3)
        (void)!pfs_tree_setattr(tree, attr.ino, PFS_SET_SIZE, &size, &size);
    else if (what == 4)
        (void)!pfs_file_fallocate(tree, h, off % 2 ? FALLOC_FL_ZERO_RANGE : 0, off, 9000, false);
    else
        (void)!pfs_file_write(tree, h, "x", 1, off, 0);
    pfs_tree_release(tree, h);
    pfs_tree_forget(tree, attr.ino, 1);
}

static void *change_much(void *tree)
{
    static _Atomic uint64_t seed;
    uint64_t random = ++seed;

    for (unsigned i = 0; i < 100; i++)
        change_something(tree, &random);
    return NULL;
}

static void test_capacity__the_sum_equals_a_new_count(void **state)
{
    struct calls *c = *state;

    c->tree->config.capacity = capacity;
    for (unsigned round = 0; round < 40; round++) {
        pthread_t thread;
        uint64_t sum;

        assert_int_equal(pthread_create(&thread, NULL, change_much, c->tree), 0);
        (void)change_much(c->tree);
        pthread_join(thread, NULL);
        sum = used(c->tree);
        assert_in_range(sum, 256, CAPACITY);
        pfs_capacity_recount(c->tree);
        assert_int_equal(used(c->tree), sum);
        c->tree->charges.is_known = false; /* the next round counts while it writes */
    }
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, calls_setup, calls_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_capacity__refuses_only_growth),
        TEST(test_capacity__the_sum_equals_a_new_count),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
