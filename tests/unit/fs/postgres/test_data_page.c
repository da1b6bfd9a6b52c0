/* Names, checksums and the free space map of data pages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/postgres/data_page.h"

static unsigned char page[PFS_REDO_PAGE];

static void test_data_page__forks_have_postgres_names(void **state)
{
    (void)state;
    assert_string_equal(pfs_fork_name(5, 7, PFS_FORK_MAIN, 0).s, "base/5/7");
    assert_string_equal(pfs_fork_name(5, 7, PFS_FORK_SPACE, 1).s, "base/5/7_fsm.1");
    assert_string_equal(pfs_fork_name(0, 7, PFS_FORK_VISIBLE, 0).s, "global/7_vm");
}

/* The numbers are those of pageinspect's page_checksum(). */
static void test_data_page__checksums_are_those_of_postgres(void **state)
{
    (void)state;
    pfs_data_page_init(page);
    pfs_data_page_set_checksum(page, 0);
    assert_int_equal(page[8] | page[9] << 8, 25952);
    pfs_data_page_set_checksum(page, 7);
    assert_int_equal(page[8] | page[9] << 8, 25949);
    assert_true(pfs_data_page_checksum_ok(page, 7));
    page[PFS_REDO_PAGE - 1] = 1;
    assert_false(pfs_data_page_checksum_ok(page, 7));

    memset(page, 0, sizeof(page));
    pfs_data_page_set_checksum(page, 7);
    assert_int_equal(page[8] | page[9], 0);
    assert_true(pfs_data_page_checksum_ok(page, 7));
}

static void test_data_page__leaves_of_the_free_space_map_skip_their_parents(void **state)
{
    enum { N = PFS_SPACE_BLOCKS };
    static const uint32_t firsts[][2] = {{0, 2}, {N, 3}, {(N - 1) * N, N + 1}, {N * N, N + 3}};

    (void)state;
    for (size_t i = 0; i < sizeof(firsts) / sizeof(*firsts); i++) {
        assert_int_equal(pfs_space_leaf_of(firsts[i][0]), firsts[i][1]);
        assert_int_equal(pfs_space_leaf_of(firsts[i][0] + N - 1), firsts[i][1]);
        assert_int_equal(pfs_space_first_of(firsts[i][1]), firsts[i][0]);
    }
}

static void test_data_page__the_root_has_space_until_all_blocks_are_full(void **state)
{
    enum { ROOT_AT = 28 };

    (void)state;
    memset(page, 9, sizeof(page));
    memset(page + ROOT_AT, 0, 4095); /* the inner nodes */
    for (uint32_t block = PFS_SPACE_BLOCKS - 1; block > 0; block--)
        pfs_space_set_full(page, block);
    assert_int_equal(page[ROOT_AT], 9);
    pfs_space_set_full(page, 0);
    assert_int_equal(page[ROOT_AT], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_data_page__forks_have_postgres_names),
        cmocka_unit_test(test_data_page__checksums_are_those_of_postgres),
        cmocka_unit_test(test_data_page__leaves_of_the_free_space_map_skip_their_parents),
        cmocka_unit_test(test_data_page__the_root_has_space_until_all_blocks_are_full),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
