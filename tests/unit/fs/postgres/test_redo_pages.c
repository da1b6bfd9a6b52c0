/* Which pages a recovery reads, and in which order they are prefetched. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/path.h"
#include "fs/postgres/redo_pages.h"

static void print_run(void *ctx, const struct pfs_pg_file_id *file, uint32_t block, unsigned n)
{
    struct pfs_path *text = ctx;

    *text = pfs_path("%s %u:%u+%u", text->s, file->number, block, n);
}

static void test_redo_pages__reads_what_the_first_record_lacks(void **state)
{
    static const unsigned char image[1];
    static const struct pfs_pg_block_ref refs[] = {
        {.file.number = 2, .block = UINT32_MAX},
        {.file.number = 1, .block = 64},
        {.file.number = 1, .block = 63},
        {.file.number = 1, .block = 62},
        {.file.number = 1, .block = 62, .image = image},
        {.file.number = 1, .block = 5, .image = image},
        {.file.number = 1, .block = 5},
        {.file.number = 1, .block = 6, .is_new = true},
        {.file.number = 1, .block = 7, .fork = 2},
        {.file.number = 1, .block = 0},
    };
    struct pfs_redo_pages pages = {0};
    struct pfs_path runs = {""};

    (void)state;
    for (size_t i = 0; i < sizeof(refs) / sizeof(*refs); i++)
        assert_int_equal(pfs_redo_pages_add(&pages, &refs[i]), 0);
    assert_int_equal(pages.n_changed, 7);
    assert_int_equal(pages.n_read, 5);
    assert_int_equal(pfs_redo_pages_each_run(&pages, print_run, &runs), 0);
    assert_string_equal(runs.s, " 1:0+1 1:62+2 1:64+1 2:4294967295+1");
    pfs_redo_pages_release(&pages);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_redo_pages__reads_what_the_first_record_lacks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
