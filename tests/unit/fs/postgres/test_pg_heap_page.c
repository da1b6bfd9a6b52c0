/* The redo of an update, whichever other pages its record names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/postgres/pg_heap_page.h"

static int count(void *sum, const struct pfs_pg_heap_row *row, int sign)
{
    (void)row;
    *(int *)sum += sign;
    return 0;
}

/* How many more rows the record's first page has afterwards. */
static int redo_update(unsigned n_blocks, struct pfs_pg_block_ref second)
{
    const uint16_t data[7] = {[2] = 1, [6] = 2};
    const unsigned char row[PFS_PG_ROW_HEAD_BYTES] = {[4] = PFS_PG_ROW_HEADER_BYTES};
    const struct pfs_pg_record record = {.type = PFS_PG_HEAP_UPDATE, .xid = 7, .end = 100};
    const struct pfs_pg_record_parts parts = {(const unsigned char *)data,
                                              sizeof(data),
                                              n_blocks,
                                              {{.data = row, .data_bytes = sizeof(row)}, second}};
    struct pfs_pg_heap_page page = {0};
    int sum = 0;
    const struct pfs_pg_heap_redo redo = {&record, &parts, &parts.blocks[0], 8192, count, &sum};

    assert_int_equal(pfs_pg_heap_page_redo(&page, &redo), 0);
    pfs_pg_heap_page_release(&page);
    return sum;
}

static void test_pg_heap_page__finds_the_old_row_beside_a_visibility_map(void **state)
{
    (void)state;
    assert_int_equal(redo_update(1, (struct pfs_pg_block_ref){0}), 0);
    assert_int_equal(redo_update(2, (struct pfs_pg_block_ref){.id = 1}), 1);
    assert_int_equal(redo_update(2, (struct pfs_pg_block_ref){.id = 2, .fork = 2}), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pg_heap_page__finds_the_old_row_beside_a_visibility_map),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
