/* Which records a page needs, and on which content they are replayed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/failpoint.h"
#include "fs/postgres/redo/page_group.h"
#include "fs/postgres/redo/page_redo.h"
#include "fs/postgres/redo/page_versions.h"
#include "tests/lib/redo_fixture.h"

#define MAIN PFS_FORK_MAIN
#define MAP  PFS_FORK_VISIBLE

static struct redo_worker_stub worker;
static uint64_t program = 1;
static unsigned char shown[PFS_REDO_PAGE]; /* with hints: the only pending block */
static bool sets_hints, only_shares, is_background;

static const struct pfs_lazy_file *file_of(struct redo_fixture *x, unsigned fork, uint32_t block)
{
    const struct pfs_lazy_file *f =
        pfs_lazy_files_find(&x->files, redo_find(x, redo_path(fork, block).s));

    assert_non_null(f);
    return f;
}

/* Redo n blocks, as a claimed recovery would. */
static int run(struct redo_fixture *x, unsigned fork, uint32_t block, unsigned n, int behavior)
{
    struct pfs_row_hints *hints = sets_hints ? pfs_row_hints_create(&x->cluster) : NULL;
    const uint32_t from = block % PFS_FILE_BLOCKS;
    const struct pfs_redo_order order = {from, from + n, is_background,
                                         sets_hints && !is_background ? shown : NULL};
    struct pfs_page_redo *redo;
    int err;

    redo_expect("the index", redo_index(x), NULL);
    redo_expect("resizing", pfs_lazy_files_resize(&x->files), NULL);
    redo_worker_start(&worker);
    worker.behavior = behavior;
    redo = pfs_page_redo_create(&x->index, worker.mount_fd, program);
    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS; slot++) /* as if left by another group */
        pfs_data_page_init(redo->pages[slot]);
    if (only_shares)
        err = pfs_page_redo_share(redo, file_of(x, fork, block), from);
    else
        err = pfs_page_redo_run(redo, file_of(x, fork, block), &order, hints);
    pfs_page_redo_destroy(redo);
    pfs_row_hints_destroy(hints);
    redo_worker_stop(&worker);
    close(worker.mount_fd);
    return err;
}

/* clang-format off */
#define LONG_CHANGE(block) {XLOG_HEAP_DELETE, {{TABLE, block}}, CLEARS_BITS, .main_bytes = 20000}

static const struct {
    const char *name;
    unsigned fork, block;
    unsigned stored_after; /* the stored page has the end of this record as its LSN */
    struct redo_record wal[6];
    const char *text;
    unsigned last; /* the record whose end is its LSN afterwards */
} rows[] = {
    {"a record that begins at the page's LSN", MAIN, 0, 0, {CHANGE(0), CHANGE(0)}, "Sab", 2},
    {"... after one that ends there", MAIN, 0, 1, {CHANGE(0), CHANGE(0)}, "Sb", 2},
    {"a current page", MAIN, 0, 2, {CHANGE(0), CHANGE(0)}, "S", 2},
    {"records of other pages", MAIN, 1, 0,
     {CHANGE(0), CHANGE(1), CHANGE(2), {XLOG_HEAP_DELETE, {{OTHER_TABLE, 1}}}}, "Sb", 2},
    {"a record's second page", MAIN, 1, 0, {{XLOG_HEAP_UPDATE, {{TABLE}, {TABLE, 1}}}}, "Sa", 1},
    {"a page that is initialized", MAIN, 0, 2, {CHANGE(0), INIT(0), CHANGE(0)}, "-bc", 3},
    {"a record with an image", MAIN, 0, 2,
     {CHANGE(0), {XLOG_HEAP_DELETE, {{TABLE, .has_image = true}}}, CHANGE(0)}, "Ic", 3},
    {"... though the stored page seems current", MAIN, 0, 2, {IMAGE(0), CHANGE(0)}, "Ib", 2},
    {"... of a B-tree", MAIN, 0, 0, {{XLOG_BTREE_VACUUM, {{TABLE, .has_image = true}}}}, "I", 1},
    {"... of another index", MAIN, 0, 0,
     {{XLOG_GIST_DELETE, {{TABLE, .has_image = true}}}}, "-a", 1},
    {"... which is initialized", MAIN, 0, 0,
     {{XLOG_BTREE_NEWROOT, {{TABLE, .is_new = true, .has_image = true}}}}, "-a", 1},
    {"... of the map", MAP, 0, 1,
     {{XLOG_HEAP2_VISIBLE, {{TABLE, 0, MAP, .has_image = true}, {TABLE}}}}, "-a", 1},
    {"an image alone", MAIN, 0, 0, {CHANGE(0), IMAGE(0)}, "I", 2},
    {"an image and the next record", MAIN, 0, 0, {IMAGE(0), CHANGE(0)}, "Ib", 2},
    {"an image for hints", MAIN, 0, 0, {{XLOG_FPI_FOR_HINT, {{TABLE, .has_image = true}}}}, "I", 1},
    {"... which lacks the image", MAIN, 0, 0, {{XLOG_FPI_FOR_HINT, {{TABLE}}}, CHANGE(0)}, "Sb", 2},
    {"one of several images", MAIN, 1, 0,
     {{XLOG_FPI, {{TABLE, 1, .has_image = true}, {TABLE, 2, .has_image = true},
                  {TABLE, 1, PFS_FORK_SPACE, .has_image = true}}, .main_bytes = 600}}, "J", 1},
    {"long records", MAIN, 0, 1, {LONG_CHANGE(0), LONG_CHANGE(0), LONG_CHANGE(0)}, "Sbc", 3},
    {"two summaries", MAIN, 0, 0, {CHANGE(0), NEXT_SEGMENT, CHANGE(0)}, "Sac", 3},
    {"... and one between them", MAIN, 0, 0,
     {CHANGE(0), NEXT_SEGMENT, CHANGE(1), NEXT_SEGMENT, CHANGE(0)}, "Sae", 5},
    {"a later summary replaces it", MAIN, 0, 0,
     {CHANGE(0), NEXT_SEGMENT, CHANGE(0), INIT(0), CHANGE(0)}, "-de", 5},
    {"the last page that a truncation keeps", MAIN, 1, 0, {CHANGE(1), TRUNCATE(2)}, "Sa", 1},
    {"a page that is added again", MAIN, 2, 0, {CHANGE(2), TRUNCATE(2), INIT(2)}, "-c", 3},
    {"... in a later summary", MAIN, 2, 0,
     {CHANGE(2), NEXT_SEGMENT, TRUNCATE(2), INIT(2)}, "-d", 4},
    {"a page beyond the stored ones", MAIN, 70, 0, {INIT(70)}, "-a", 1},
    {"the second file", MAIN, PFS_FILE_BLOCKS + 1, 0,
     {CHANGE(1), CHANGE(PFS_FILE_BLOCKS + 1)}, "Sb", 2},
    {"the map, without a reference", MAP, 0, 2, {CLEAR(0), CHANGE(0)}, "Sa", 1},
    {"... with one", MAP, 0, 0, {CLEAR_BY_REF(0)}, "Sa", 1},
    {"... which it has got already", MAP, 0, 1, {CLEAR_BY_REF(0)}, "S", 1},
    {"... for both pages of an update", MAP, 0, 0,
     {{XLOG_HEAP_UPDATE, {{TABLE}, {TABLE, 1}}, {0, 3 << 24}}}, "Sa", 1},
    {"... by long records", MAP, 0, 0, {LONG_CHANGE(0), SET_VISIBLE(0), LONG_CHANGE(1)}, "Sabc", 3},
    {"... by a truncation within it", MAP, 0, 0, {SET_VISIBLE(3), TRUNCATE(1)}, "Sab", 2},
    {"the last block of a map's page", MAP, 0, 0,
     {CLEAR(PFS_VISIBLE_BLOCKS - 1), CLEAR(PFS_VISIBLE_BLOCKS)}, "Sa", 1},
    {"... and the first of the next", MAP, 1, 0,
     {CLEAR(PFS_VISIBLE_BLOCKS - 1), CLEAR(PFS_VISIBLE_BLOCKS)}, "Sb", 2},
};
/* clang-format on */

static void test_page_redo__a_page_gets_the_records_that_it_lacks(void **state)
{
    struct redo_fixture *x = *state;
    unsigned char page[PFS_REDO_PAGE];

    EACH_ROW(i, rows) {
        const unsigned fork = rows[i].fork, block = rows[i].block;

        redo_begin(x);
        redo_set(x, CONTROL_CHECKSUMS, 1);
        redo_add_all(x, rows[i].wal);
        redo_resize(x, redo_path(MAP, 0).s, 2 * PFS_REDO_PAGE);
        if (block != 70)
            redo_store_page(x, fork, block, x->end[rows[i].stored_after]);
        redo_expect(rows[i].name, run(x, fork, block, 1, WORKER_ANSWERS), NULL);
        redo_read_page(x, fork, block, page);
        if (strcmp((char *)page + REDO_TEXT_AT, rows[i].text) != 0)
            fail_msg("%s: %s instead of %s", rows[i].name, page + REDO_TEXT_AT, rows[i].text);
        assert_int_equal(pfs_data_page_lsn(page), x->end[rows[i].last]);
        assert_true(pfs_data_page_checksum_ok(page, block));
        assert_int_equal(pfs_lazy_file_pending(file_of(x, fork, block), block % PFS_FILE_BLOCKS,
                                               block % PFS_FILE_BLOCKS + 1),
                         0);
    }
}

static void test_page_redo__an_image_of_zeros_gets_no_lsn(void **state)
{
    static const unsigned char zeros[PFS_REDO_PAGE];
    struct redo_fixture *x = *state;
    unsigned char page[PFS_REDO_PAGE];

    redo_begin(x);
    redo_add(x, (struct redo_record){XLOG_FPI, {{TABLE, .has_image = true, .is_zeros = true}}});
    redo_expect("zeros", run(x, MAIN, 0, 1, WORKER_ANSWERS), NULL);
    redo_read_page(x, MAIN, 0, page);
    assert_memory_equal(page, zeros, sizeof(page));
}

static void test_page_redo__only_the_wanted_pages_are_stored(void **state)
{
    static const struct redo_record wal[] = {CHANGE(0), CHANGE(1), CHANGE(3), INIT(4),
                                             INIT(63),  INIT(64),  {0}};
    struct redo_fixture *x = *state;
    unsigned char page[PFS_REDO_PAGE];

    redo_begin(x);
    redo_add_all(x, wal);
    redo_expect("a group", run(x, MAIN, 1, 100, WORKER_ANSWERS), NULL);
    assert_int_equal(worker.n_rounds, 1);
    assert_string_equal(redo_page_text(x, MAIN, 0).s, "S");
    assert_string_equal(redo_page_text(x, MAIN, 1).s, "Sb");
    assert_string_equal(redo_page_text(x, MAIN, 2).s, "S");
    assert_string_equal(redo_page_text(x, MAIN, 3).s, "Sc");
    assert_string_equal(redo_page_text(x, MAIN, 4).s, "-d");
    assert_string_equal(redo_page_text(x, MAIN, 63).s, "-e");
    assert_string_equal(redo_page_text(x, MAIN, 64).s, "");
    assert_int_equal(pfs_lazy_files_count(&x->files), 2);
    redo_read_page(x, MAIN, 4, page);
    assert_false(pfs_data_page_checksum_ok(page, 4)); /* the cluster has no checksums */
}

static void test_page_redo__pages_of_a_map_go_alone_and_may_be_empty(void **state)
{
    static const struct redo_record wal[] = {CLEAR(0), CLEAR(PFS_VISIBLE_BLOCKS), {0}};
    struct redo_fixture *x = *state;

    redo_begin(x);
    redo_add_all(x, wal);
    redo_resize(x, redo_path(MAP, 0).s, 2 * PFS_REDO_PAGE);
    redo_expect("two pages", run(x, MAP, 0, 2, WORKER_ANSWERS), NULL);
    assert_int_equal(worker.n_rounds, 2);
    assert_string_equal(redo_page_text(x, MAP, 1).s, "-b");
}

static void test_page_redo__many_records_take_several_rounds(void **state)
{
    struct redo_fixture *x = *state;

    redo_begin(x);
    for (unsigned i = 0; i < 120; i++)
        redo_add(x, (struct redo_record)LONG_CHANGE(0));
    redo_expect("many", run(x, MAIN, 0, 1, WORKER_ANSWERS), NULL);
    assert_int_equal(worker.n_rounds, 2);
    assert_int_equal(strlen(redo_page_text(x, MAIN, 0).s), 1 + 120);
}

/* Frames have 15 KiB, so a page's records begin and end within some, and fill others. */
static void test_page_redo__records_are_found_in_all_frames(void **state)
{
    struct redo_fixture *x = *state;

    redo_begin(x);
    for (unsigned i = 0; i < 4 * 70; i++)
        redo_add(x, (struct redo_record){XLOG_HEAP_DELETE, {{TABLE, i % 4}}, .main_bytes = 440});
    redo_expect("frames", run(x, MAIN, 0, 4, WORKER_ANSWERS), NULL);
    assert_in_range(x->index.summaries[0]->n_frames[PFS_SUMMARY_PAGES], 9, 11);
    for (uint32_t block = 0; block < 4; block++)
        assert_int_equal(strlen(redo_page_text(x, MAIN, block).s), 1 + 70);
}

static void test_page_redo__after_a_failure_the_page_stays_pending(void **state)
{
    static const struct {
        struct redo_record record;
        int behavior;
        bool is_damaged, is_full;
        const char *error;
    } failures[] = {
        {CHANGE(4), .error = "block 4, which is empty"},
        {CHANGE(0), .is_damaged = true, .error = "invalid checksum"},
        {CHANGE(0), WORKER_FAILS, .error = "the worker has failed"},
        {CHANGE(0), WORKER_ANSWERS_SHORT, .error = "wrong length"},
        {{XLOG_FPI, {{TABLE, .is_new = true}}}, .error = "image at"},
        {CHANGE(0), .is_full = true, .error = "redo-store"},
    };
    struct redo_fixture *x = *state;

    EACH_ROW(i, failures) {
        redo_begin(x);
        redo_set(x, CONTROL_CHECKSUMS, 1);
        redo_add(x, failures[i].record);
        if (failures[i].is_damaged)
            redo_write(x, redo_path(MAIN, 0).s, "!", 1, 100);
        pfs_failpoint_set(failures[i].is_full ? "redo-store" : NULL, 1, PFS_ENOSPC);
        redo_expect("a failure", run(x, MAIN, 0, 5, failures[i].behavior), failures[i].error);
        assert_int_equal(pfs_lazy_files_count(&x->files), 1);
        assert_string_equal(redo_page_text(x, MAIN, 0).s, "S");
    }
    pfs_failpoint_set(NULL, 0, 0);
}

static void test_page_redo__without_checksums_none_is_checked(void **state)
{
    struct redo_fixture *x = *state;

    redo_begin(x);
    redo_add(x, (struct redo_record)CHANGE(0));
    redo_write(x, redo_path(MAIN, 0).s, "!", 1, 100);
    redo_expect("damage", run(x, MAIN, 0, 1, WORKER_ANSWERS), NULL);
}

/* The leaves of the page's heap follow its header and 4,095 inner nodes. */
static void test_page_redo__pages_with_changed_rows_count_as_full(void **state)
{
    enum { LEAVES_AT = 28 + 4095, LAST = PFS_SPACE_BLOCKS - 1 };
    static const struct redo_record wal[] = {
        CHANGE(0),  CHANGE(2),      {XLOG_HEAP2_PRUNE_ON_ACCESS, {{TABLE, 2}}},
        INIT(LAST), INIT(LAST + 2), {0}};
    static const struct {
        bool is_new, is_damaged;
        const char *leaves; /* of the blocks 0, 1, 2 and LAST */
    } maps[] = {{.leaves = "\0\7\7\0"},
                {.is_new = true, .leaves = "\7\7\7\7"},
                {.is_damaged = true, .leaves = "\7\7\7\7"}};
    struct redo_fixture *x = *state;
    unsigned char page[PFS_REDO_PAGE];

    EACH_ROW(i, maps) {
        redo_begin(x);
        redo_set(x, CONTROL_CHECKSUMS, 1);
        redo_add_all(x, wal);
        memset(page, 0, sizeof(page));
        if (!maps[i].is_new)
            pfs_data_page_init(page);
        memset(page + LEAVES_AT, 7, PFS_SPACE_BLOCKS);
        pfs_data_page_set_checksum(page, maps[i].is_damaged ? 3 : 2);
        redo_write(x, redo_path(PFS_FORK_SPACE, 0).s, page, sizeof(page), 2 * sizeof(page));
        redo_expect("the map", run(x, PFS_FORK_SPACE, 2, 1, WORKER_ANSWERS), NULL);
        redo_read_page(x, PFS_FORK_SPACE, 2, page);
        assert_memory_equal(page + LEAVES_AT, maps[i].leaves, 3);
        assert_int_equal(page[LEAVES_AT + LAST], maps[i].leaves[3]);
    }
}

/* --- hints ------------------------------------------------------------------------------------ */

static void test_page_redo__only_intact_pages_of_tables_get_hints(void **state)
{
    enum { PRUNE_AT = 20 };
    static const struct {
        struct redo_record record;
        unsigned n_read;
        bool is_current, is_damaged, is_hinted, is_full, is_background;
    } pages[] = {{CHANGE(0), 16, .is_hinted = true},
                 {CHANGE(0), 16, .is_current = true, .is_hinted = true},
                 {CHANGE(0), 16, .is_background = true, .is_hinted = true},
                 {CHANGE(0), 16, .is_background = true, .is_current = true},
                 {CHANGE(0), 15},
                 {CHANGE(0), 16, .is_current = true, .is_full = true},
                 {CHANGE(0), 16, .is_current = true, .is_damaged = true},
                 {{XLOG_BTREE_VACUUM, {{TABLE}}}, 16}};
    struct redo_fixture *x = *state;
    unsigned char page[PFS_REDO_PAGE];

    sets_hints = true;
    EACH_ROW(i, pages) {
        redo_begin(x);
        redo_set(x, CONTROL_CHECKSUMS, 1);
        redo_add(x, pages[i].record);
        pfs_data_page_init(page);
        pfs_data_page_set_lsn(page, x->end[pages[i].is_current]);
        pfs_put32(page + PRUNE_AT, 7);
        pfs_data_page_set_checksum(page, pages[i].is_damaged);
        redo_write(x, redo_path(MAIN, 0).s, page, sizeof(page), 0);
        memcpy(shown, page, sizeof(page));
        is_background = pages[i].is_background;
        pfs_failpoint_set(pages[i].is_full ? "redo-store" : NULL, 1, PFS_EDQUOT);
        redo_expect("hints", run(x, MAIN, 0, pages[i].n_read, WORKER_ANSWERS), NULL);
        redo_read_page(x, MAIN, 0, page);
        if (!is_background)
            assert_memory_equal(page, shown, sizeof(page));
        assert_int_equal(pfs_get32(page + PRUNE_AT), pages[i].is_hinted ? 0 : 7);
        assert_int_equal(pfs_data_page_checksum_ok(page, 0), !pages[i].is_damaged);
    }
    sets_hints = is_background = false;
}

/* --- shared versions -------------------------------------------------------------------------- */

static int share_from_now_on(void **state)
{
    (void)state;
    pfs_page_versions_set_budget(0);
    return 0;
}

static int share_no_more(void **state)
{
    (void)state;
    program = 1;
    only_shares = false;
    return pfs_page_versions_trim(0);
}

/* Returns how many records the worker has got. */
static uint64_t replayed_for(struct redo_fixture *x, unsigned fork, uint32_t block)
{
    const uint64_t before = pfs_page_redo_replayed();

    redo_expect("a copy", run(x, fork, block, 1, WORKER_ANSWERS), NULL);
    return pfs_page_redo_replayed() - before;
}

/* clang-format off */
#define OTHER_CHANGE {XLOG_HEAP_DELETE, {{TABLE}}, .xid = 'x'}
#define TWO_CHANGES  {CHANGE(0), CHANGE(0)}

static const struct {
    const char *name;
    struct redo_record first[6], second[6];
    const char *text;
    unsigned n_replayed, fork;
    enum { SAME, OTHER_PAGE, OTHER_PROGRAM, NO_PROGRAM } second_has;
} pairs[] = {
    {"the same point", TWO_CHANGES, TWO_CHANGES, "Sab", 0},
    {"a later one", TWO_CHANGES, {CHANGE(0), CHANGE(0), CHANGE(0)}, "Sabc", 1},
    {"... in another summary", TWO_CHANGES,
     {CHANGE(0), CHANGE(0), NEXT_SEGMENT, CHANGE(0)}, "Sabd", 1},
    {"... without records for the page", TWO_CHANGES, {CHANGE(0), CHANGE(0), CHANGE(1)}, "Sab", 0},
    {"... which replaces the page", {INIT(0)}, {INIT(0), INIT(0), CHANGE(0)}, "-bc", 2},
    {"an earlier one", TWO_CHANGES, {CHANGE(0)}, "Sa", 1},
    {"another last record", TWO_CHANGES, {CHANGE(0), OTHER_CHANGE}, "Sax", 2},
    {"another first record", TWO_CHANGES, {OTHER_CHANGE, CHANGE(0), CHANGE(0)}, "Sxbc", 3},
    {"another stored page", TWO_CHANGES, TWO_CHANGES, "Tab", 2, .second_has = OTHER_PAGE},
    {"... that is replaced", {CHANGE(0), INIT(0)}, {CHANGE(0), INIT(0), CHANGE(0)}, "-bc", 1,
     .second_has = OTHER_PAGE},
    {"another program", TWO_CHANGES, TWO_CHANGES, "Sab", 2, .second_has = OTHER_PROGRAM},
    {"an older worker", TWO_CHANGES, TWO_CHANGES, "Sab", 2, .second_has = NO_PROGRAM},
    {"the map", {CLEAR(0)}, {CLEAR(0), CLEAR_BY_REF(1)}, "Sab", 1, MAP},
};
/* clang-format on */

static void test_page_redo__a_shared_version_saves_work_and_changes_nothing(void **state)
{
    struct redo_fixture *x = *state;

    EACH_ROW(i, pairs) {
        const unsigned fork = pairs[i].fork;
        uint64_t n;

        (void)pfs_page_versions_trim(0);
        program = pairs[i].second_has != NO_PROGRAM;
        redo_begin(x);
        redo_add_all(x, pairs[i].first);
        (void)replayed_for(x, fork, 0);

        redo_begin(x);
        redo_add_all(x, pairs[i].second);
        program += pairs[i].second_has == OTHER_PROGRAM;
        if (pairs[i].second_has == OTHER_PAGE)
            redo_write(x, redo_path(fork, 0).s, "T", 1, REDO_TEXT_AT);
        n = replayed_for(x, fork, 0);
        if (strcmp(redo_page_text(x, fork, 0).s, pairs[i].text) != 0 || n != pairs[i].n_replayed)
            fail_msg("%s: %s, by %u records", pairs[i].name, redo_page_text(x, fork, 0).s,
                     (unsigned)n);
    }
}

static bool has_had_a_round(void *unused)
{
    (void)unused;
    return worker.n_rounds > 0;
}

static void test_page_redo__work_ahead_stores_nothing_and_survives_a_cancel(void **state)
{
    struct redo_fixture *x = *state;

    redo_begin(x);
    for (unsigned i = 0; i < 120; i++)
        redo_add(x, (struct redo_record)LONG_CHANGE(0));
    only_shares = true;
    worker.n_rounds = 0;
    pfs_cancel_if(has_had_a_round, NULL);
    assert_int_equal(run(x, MAIN, 0, 1, WORKER_ANSWERS), PFS_ECANCELED);
    pfs_cancel_if(NULL, NULL);
    assert_in_range(replayed_for(x, MAIN, 0), 1, 20);
    assert_string_equal(redo_page_text(x, MAIN, 0).s, "S");
    only_shares = false;
    assert_int_equal(replayed_for(x, MAIN, 0), 0);
    assert_int_equal(strlen(redo_page_text(x, MAIN, 0).s), 1 + 120);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_page_redo__a_page_gets_the_records_that_it_lacks),
        cmocka_unit_test(test_page_redo__an_image_of_zeros_gets_no_lsn),
        cmocka_unit_test(test_page_redo__only_the_wanted_pages_are_stored),
        cmocka_unit_test(test_page_redo__pages_of_a_map_go_alone_and_may_be_empty),
        cmocka_unit_test(test_page_redo__many_records_take_several_rounds),
        cmocka_unit_test(test_page_redo__records_are_found_in_all_frames),
        cmocka_unit_test(test_page_redo__after_a_failure_the_page_stays_pending),
        cmocka_unit_test(test_page_redo__without_checksums_none_is_checked),
        cmocka_unit_test(test_page_redo__pages_with_changed_rows_count_as_full),
        cmocka_unit_test(test_page_redo__only_intact_pages_of_tables_get_hints),
        cmocka_unit_test_setup_teardown(
            test_page_redo__a_shared_version_saves_work_and_changes_nothing, share_from_now_on,
            share_no_more),
        cmocka_unit_test_setup_teardown(
            test_page_redo__work_ahead_stores_nothing_and_survives_a_cancel, share_from_now_on,
            share_no_more),
    };

    return cmocka_run_group_tests(tests, redo_setup, redo_teardown);
}
