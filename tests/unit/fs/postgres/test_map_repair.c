/* Which pages of visibility maps are added before a recovery. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/postgres/map_repair.h"
#include "fs/postgres/timeline.h"
#include "tests/lib/redo_fixture.h"

#define PER_PAGE PFS_VISIBLE_BLOCKS
#define MAP      PFS_FORK_VISIBLE

static int note_page(void *blocks, const struct pfs_map_page *page)
{
    const uint32_t block = (uint32_t)(page->offset / PFS_REDO_PAGE);

    assert_string_equal(page->name, "100_vm");
    assert_false(pfs_data_page_is_new(page->bytes));
    assert_true(pfs_data_page_checksum_ok(page->bytes, block));
    *(unsigned *)blocks |= 1u << block;
    return 0;
}

/* clang-format off */
static const struct {
    const char *name;
    struct redo_record wal[5];
    unsigned blocks; /* a bit for each */
} rows[] = {
    {"a reference and a truncation", {CLEAR_BY_REF(0), TRUNCATE(0)}, 1},
    {"a release without references", {CLEAR(0), TRUNCATE(0)}, 0},
    {"no truncation", {CLEAR_BY_REF(0)}, 0},
    {"an earlier truncation", {TRUNCATE(0), CLEAR_BY_REF(0)}, 0},
    {"... between references", {CLEAR_BY_REF(0), TRUNCATE(0), CLEAR_BY_REF(PER_PAGE)}, 1},
    {"a truncation of the table alone",
     {CLEAR_BY_REF(0), TRUNCATE_FORKS(0, SMGR_TRUNCATE_HEAP)}, 0},
    {"... that keeps the page", {CLEAR_BY_REF(0), TRUNCATE(1)}, 0},
    {"... up to its end", {CLEAR_BY_REF(PER_PAGE), CLEAR_BY_REF(0), TRUNCATE(PER_PAGE)}, 2},
    {"... and the next one", {CLEAR_BY_REF(PER_PAGE), TRUNCATE(PER_PAGE + 1)}, 0},
    {"two truncations",
     {CLEAR_BY_REF(0), TRUNCATE(0), CLEAR_BY_REF(PER_PAGE), TRUNCATE(PER_PAGE)}, 3},
    {"setting bits", {SET_VISIBLE(0), TRUNCATE(0)}, 0},
    {"... by pruning", {{XLOG_HEAP2_PRUNE_ON_ACCESS, {{TABLE}, MAP_PAGE(0)}}, TRUNCATE(0)}, 0},
    {"... or COPY FREEZE",
     {{XLOG_HEAP2_MULTI_INSERT | XLOG_HEAP_INIT_PAGE, {{TABLE}, MAP_PAGE(0)}, {0x20}}, TRUNCATE(0)},
     0},
    {"a COPY that clears them",
     {{XLOG_HEAP2_MULTI_INSERT, {{TABLE}, MAP_PAGE(0)}, {1}}, TRUNCATE(0)}, 1},
    {"an image",
     {{XLOG_HEAP_DELETE, {{TABLE}, {TABLE, 0, MAP, .has_image = true}}}, TRUNCATE(0)}, 0},
    {"another table", {{XLOG_HEAP_DELETE, {{OTHER_TABLE, 0, MAP}}}, TRUNCATE(0)}, 0},
    {"an impossible block", {{XLOG_HEAP_DELETE, {MAP_PAGE(1 << 20)}}, TRUNCATE(0)}, 0},
};
/* clang-format on */

static void test_map_repair__records_decide_which_pages_are_added(void **state)
{
    static unsigned char bytes[REDO_RECORD_MAX];

    (void)state;
    EACH_ROW(i, rows) {
        struct pfs_map_repair repair = {0};
        unsigned blocks = 0;

        for (const struct redo_record *r = rows[i].wal; r->type; r++) {
            const struct pfs_pg_record record = redo_encode(r, bytes);

            assert_int_equal(pfs_map_repair_note_record(&repair, &record), 0);
        }
        assert_int_equal(pfs_map_repair_each(&repair, note_page, &blocks), 0);
        pfs_map_repair_release(&repair);
        if (blocks != rows[i].blocks)
            fail_msg("%s: %#x instead of %#x", rows[i].name, blocks, rows[i].blocks);
    }
}

static void note_renewed(void *n, uint64_t dir, const char *name, uint64_t ino)
{
    (void)dir, (void)ino;
    *(unsigned *)n += strcmp(name, "100_vm") == 0;
}

/* The first page is stored, the second is zeros, and the third is beyond the end. */
static void test_map_repair__a_restored_cluster_gets_the_missing_pages(void **state)
{
    static const struct redo_record wal[] = {CLEAR_BY_REF(2 * PER_PAGE), TRUNCATE(0), {0}};
    struct redo_fixture *x = *state;
    unsigned char page[PFS_REDO_PAGE];
    unsigned n_renewed = 0, n_clusters;
    const struct pfs_rewind rewind = {.renewed = note_renewed, .ctx = &n_renewed};

    redo_begin(x);
    redo_add_all(x, wal);
    redo_resize(x, "postgresql.auto.conf", 0); /* by which clusters are found */
    redo_resize(x, redo_path(MAP, 0).s, 2 * PFS_REDO_PAGE);
    redo_expect("a restore", pfs_timelines_begin(x->tree, &rewind, &n_clusters), NULL);
    assert_int_equal(n_renewed, 2);
    assert_string_equal(redo_page_text(x, MAP, 0).s, "S");
    for (uint32_t block = 1; block <= 2; block++) {
        redo_read_page(x, MAP, block, page);
        assert_false(pfs_data_page_is_new(page));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_map_repair__records_decide_which_pages_are_added),
        cmocka_unit_test(test_map_repair__a_restored_cluster_gets_the_missing_pages),
    };

    return cmocka_run_group_tests(tests, redo_setup, redo_teardown);
}
