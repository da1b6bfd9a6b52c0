/* Which hints a row gets, and which ones the oracle accepts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/postgres/redo/row_hints.h"
#include "pg/history/redo_hints.h"
#include "tests/lib/pg_sample.h"
#include "tests/lib/redo_fixture.h"

enum { SPECIAL_AT = 16, PRUNE_AT = 20, ITEM_AT = 24, ROW_AT = 8000, FLAGS_AT = ROW_AT + 20 };
enum { MIN_COMMITTED = 0x100, MIN_INVALID = 0x200, MAX_COMMITTED = 0x400, MAX_INVALID = 0x800 };
enum { KEY_SHARE = 0x10, EXCLUSIVE = 0x40, LOCK_ONLY = 0x80, MULTI = 0x1000, MOVED = 0x4000 };

/* Transactions. The last two share a place in the cache with the first ones. */
enum { RUNNING = 4, COMMITTED, ABORTED, SUB_COMMITTED };
enum { IN_THIRD_FILE = (2 << 20) + RUNNING, IN_NO_FILE = (4 << 20) + COMMITTED };
static const unsigned char first_file[PFS_REDO_PAGE] = {0, 0 | 1 << 2 | 2 << 4 | 3 << 6};
static const unsigned char third_file[PFS_REDO_PAGE] = {0, 1};

static const struct {
    uint32_t xmin, xmax;
    uint16_t flags, hints;
} rows[] = {
    {COMMITTED, 0, MAX_INVALID, MIN_COMMITTED},
    {ABORTED, 0, 0, MIN_INVALID},
    {RUNNING, RUNNING},
    {SUB_COMMITTED, SUB_COMMITTED},
    {IN_THIRD_FILE, COMMITTED, 0, MIN_COMMITTED | MAX_COMMITTED},
    {IN_NO_FILE},
    {COMMITTED, ABORTED, 0, MIN_COMMITTED | MAX_INVALID},
    {ABORTED, 0, MIN_COMMITTED},
    {COMMITTED, 0, MIN_INVALID},
    {RUNNING, COMMITTED, MAX_INVALID},
    {RUNNING, ABORTED, MAX_COMMITTED},
    {RUNNING, COMMITTED, MULTI},
    {RUNNING, ABORTED, MULTI},
    {RUNNING, COMMITTED, LOCK_ONLY | KEY_SHARE},
    /* The oracle doesn't know these, which only clusters from before Postgres 9.3 have. */
    {RUNNING, COMMITTED, EXCLUSIVE},
    {COMMITTED, COMMITTED, MOVED},
};
#define CHECKED_ROWS (sizeof(rows) / sizeof(*rows) - 2)

static void make_page(size_t row, unsigned char *page)
{
    pfs_data_page_init(page);
    pfs_put16(page + 12, ITEM_AT + 4);
    pfs_put32(page + PRUNE_AT, COMMITTED);
    pfs_put32(page + ITEM_AT, ROW_AT | 1 << 15 | 24 << 17);
    pfs_put32(page + ROW_AT, rows[row].xmin);
    pfs_put32(page + ROW_AT + 4, rows[row].xmax);
    pfs_put16(page + FLAGS_AT, rows[row].flags);
}

static struct pfs_row_hints *begin(struct redo_fixture *x)
{
    redo_begin(x);
    redo_write(x, "pg_xact/0000", first_file, sizeof(first_file), 0);
    redo_write(x, "pg_xact/0002", third_file, sizeof(third_file), 0);
    redo_expect("the cluster", redo_open(x), NULL);
    return pfs_row_hints_create(&x->cluster);
}

static void test_row_hints__tell_only_what_pg_xact_does(void **state)
{
    struct pfs_row_hints *h = begin(*state);
    unsigned char page[PFS_REDO_PAGE], expected[PFS_REDO_PAGE];

    EACH_ROW(i, rows) {
        make_page(i, page);
        make_page(i, expected);
        pfs_put16(expected + FLAGS_AT, rows[i].flags | rows[i].hints);
        assert_int_equal(pfs_row_hints_set(h, page, false), rows[i].hints != 0);
        assert_memory_equal(page, expected, sizeof(page));
        assert_true(pfs_row_hints_set(h, page, true));
        assert_int_equal(pfs_get32(page + PRUNE_AT), 0);
        assert_false(pfs_row_hints_set(h, page, true));
    }
    pfs_row_hints_destroy(h);
}

static void test_row_hints__leave_alone_what_is_no_row(void **state)
{
    static const uint16_t changes[][2] = {
        {SPECIAL_AT, PFS_REDO_PAGE - 16}, /* an index */
        {12, PFS_REDO_PAGE + 4},          /* too many items */
        {ITEM_AT, ROW_AT},                /* an unused item */
        {ITEM_AT, 20 | 1 << 15},          /* a row in the header, whose xmin is PRUNE_AT */
        {ITEM_AT, 8180 | 1 << 15},        /* one that ends beyond the page */
    };
    struct pfs_row_hints *h = begin(*state);
    unsigned char pages[2 * PFS_REDO_PAGE] = {0};

    EACH_ROW(i, changes) {
        make_page(0, pages);
        pfs_put32(pages + 8180, COMMITTED);
        pfs_put16(pages + changes[i][0], changes[i][1]);
        assert_false(pfs_row_hints_set(h, pages, false));
    }
    pfs_row_hints_destroy(h);
}

static bool is_accepted(struct pfs_hint_check *c, size_t row, size_t at, uint16_t flipped)
{
    unsigned char original[PFS_REDO_PAGE], hinted[PFS_REDO_PAGE];

    make_page(row, original);
    make_page(row, hinted);
    pfs_put16(hinted + at, pfs_get16(hinted + at) ^ flipped);
    pfs_data_page_set_checksum(original, PFS_FILE_BLOCKS + 7);
    pfs_data_page_set_checksum(hinted, PFS_FILE_BLOCKS + 7);
    return pfs_hint_check_page(c, "base/5/100.1", 7, hinted, original);
}

static void test_row_hints__the_oracle_accepts_no_other_bit(void **state)
{
    static struct pfs_hint_check c = {.has_checksums = true, .loaded = UINT32_MAX};
    char dir[256];

    (void)state;
    pg_dir_make(dir);
    pg_dir_put(dir, "pg_xact/0000", first_file, sizeof(first_file));
    pg_dir_put(dir, "pg_xact/0002", third_file, sizeof(third_file));
    c.data = dir;
    for (size_t i = 0; i < CHECKED_ROWS; i++)
        for (unsigned bit = 1; bit <= UINT16_MAX; bit *= 2)
            if (is_accepted(&c, i, FLAGS_AT, (uint16_t)bit) != !!(rows[i].hints & bit))
                fail_msg("row %zu, flag %#x", i, bit);
    assert_true(is_accepted(&c, 0, PRUNE_AT, COMMITTED));
    assert_false(is_accepted(&c, 0, PRUNE_AT, 1));
    assert_false(is_accepted(&c, 0, ROW_AT + 30, 1));
    pg_dir_remove(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row_hints__tell_only_what_pg_xact_does),
        cmocka_unit_test(test_row_hints__leave_alone_what_is_no_row),
        cmocka_unit_test(test_row_hints__the_oracle_accepts_no_other_bit),
    };

    return cmocka_run_group_tests(tests, redo_setup, redo_teardown);
}
