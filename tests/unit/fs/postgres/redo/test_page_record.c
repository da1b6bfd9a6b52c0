/* A record that is rewritten for one page changes no other. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/postgres/redo/page_record.h"
#include "fs/postgres/redo/record_kinds.h"
#include "fs/postgres/redo/wal_writer.h"
#include "tests/lib/redo_records.h"

static unsigned char bytes[REDO_RECORD_MAX];

static struct pfs_pg_record_parts isolate(const unsigned char *record, unsigned fork,
                                          uint32_t block, struct pfs_buf *out)
{
    struct pfs_pg_record_parts parts;

    pfs_buf_init(out, REDO_RECORD_MAX);
    assert_int_equal(pfs_page_record_isolate(record, REDO_MAGIC, fork, block, out), 0);
    assert_int_equal(pfs_get32(out->data), out->len);
    assert_int_equal(pfs_page_record_decode(out->data, REDO_MAGIC, &parts), 0);
    return parts;
}

/* A letter for each page: wanted, discarded, applied, or in the fork that doesn't exist. */
static void test_page_record__other_pages_are_led_aside(void **state)
{
    static const struct {
        struct redo_record record;
        unsigned fork, block;
        const char *places;
    } rows[] = {
        {{XLOG_HEAP_UPDATE, {{TABLE, 1}, {TABLE, 2}}}, PFS_FORK_MAIN, 1, "wa"},
        {{XLOG_HEAP_UPDATE, {{TABLE, 1}, {TABLE, 2}}}, PFS_FORK_MAIN, 2, "aw"},
        {{XLOG_HEAP_UPDATE, {{TABLE, 1, .is_new = true}, {TABLE}}}, PFS_FORK_MAIN, 0, "dw"},
        {{XLOG_HEAP_UPDATE, {{TABLE, 1, .has_image = true}, {TABLE}}}, PFS_FORK_MAIN, 0, "dw"},
        {CLEAR_BY_REF(0), PFS_FORK_MAIN, 0, "wd"},
        {CLEAR_BY_REF(0), PFS_FORK_VISIBLE, 0, "xw"},
        {CLEAR(3), PFS_FORK_VISIBLE, 0, "x"},
        {INIT(3), PFS_FORK_VISIBLE, 0, "x"},
        {{XLOG_HEAP_UPDATE, {{TABLE}, {TABLE, 1}, MAP_PAGE(0), MAP_PAGE(1)}},
         PFS_FORK_VISIBLE,
         1,
         "xxww"},
    };

    (void)state;
    EACH_ROW(i, rows) {
        const struct pfs_pg_record_parts old = redo_parts(&rows[i].record, bytes);
        struct pfs_buf out;
        const struct pfs_pg_record_parts new = isolate(bytes, rows[i].fork, rows[i].block, &out);
        char places[8] = "";

        for (unsigned j = 0; j < new.n_blocks; j++) {
            const struct pfs_pg_block_ref *b = &new.blocks[j];

            places[j] = b->fork == PFS_FORK_INIT ? 'x' : "?wda"[b->file.number];
            assert_int_equal(b->file.database, PFS_REDO_DATABASE);
            assert_int_equal(b->block, old.blocks[j].block);
            assert_int_equal(b->is_new, old.blocks[j].is_new && places[j] != 'x');
            assert_int_equal(b->image_bytes, old.blocks[j].image_bytes);
        }
        if (strcmp(places, rows[i].places) != 0)
            fail_msg("row %zu: %s instead of %s", i, places, rows[i].places);
        assert_int_equal(new.main_bytes, old.main_bytes);
        assert_memory_equal(new.main, old.main, old.main_bytes);
        pfs_buf_release(&out);
    }
}

static void test_page_record__for_the_map_no_heap_page_is_initialized(void **state)
{
    static const struct {
        struct redo_record record;
        unsigned fork, type;
    } rows[] = {
        {INIT(0), PFS_FORK_VISIBLE, XLOG_HEAP_INSERT},
        {INIT(0), PFS_FORK_MAIN, XLOG_HEAP_INSERT | XLOG_HEAP_INIT_PAGE},
        {{XLOG_HEAP2_MULTI_INSERT | XLOG_HEAP_INIT_PAGE, {{TABLE, .is_new = true}, MAP_PAGE(0)}},
         PFS_FORK_VISIBLE,
         XLOG_HEAP2_MULTI_INSERT},
        {{XLOG_FPI, {MAP_PAGE(0)}}, PFS_FORK_VISIBLE, XLOG_FPI},
    };

    (void)state;
    EACH_ROW(i, rows) {
        struct pfs_buf out;

        (void)isolate(redo_encode(&rows[i].record, bytes).bytes, rows[i].fork, 0, &out);
        assert_int_equal(pfs_get16(out.data + PFS_RECORD_TYPE_AT), rows[i].type);
        pfs_buf_release(&out);
    }
}

/* The record has the redo process's own file already, so nothing may change. */
static void test_page_record__data_and_compressed_images_are_kept(void **state)
{
    /* clang-format off */
    static const unsigned char record[] = {
        56, [PFS_RECORD_HEAD] = 0, 0x30, 2, 0, /* page 0 has an image, and two bytes of data */
        3, 0, 24, 0, 0x05, 0, 16,              /* three bytes of pglz, and a hole of 4,096 */
        0x7F, 6, 0, 0, PFS_REDO_DATABASE, 0, 0, 0, PFS_REDO_WANTED, 0, 0, 0, 9, 0, 0, 0,
        'i', 'm', 'g', 'd', 't'};
    /* clang-format on */
    struct pfs_buf out;

    (void)state;
    (void)isolate(record, PFS_FORK_MAIN, 9, &out);
    assert_int_equal(out.len, sizeof(record));
    assert_memory_equal(out.data, record, sizeof(record));
    pfs_buf_release(&out);
}

static void test_page_record__a_truncation_only_clears_the_map(void **state)
{
    const struct pfs_pg_truncation wanted = {
        7, {PFS_TABLESPACE_DEFAULT, PFS_REDO_DATABASE, PFS_REDO_WANTED}, SMGR_TRUNCATE_VM};
    struct redo_record truncation = TRUNCATE(7);
    struct pfs_buf out;

    (void)state;
    truncation.type |= 1; /* as Postgres flags it */
    assert_memory_equal(
        isolate(redo_encode(&truncation, bytes).bytes, PFS_FORK_VISIBLE, 0, &out).main, &wanted,
        sizeof(wanted));
    pfs_buf_release(&out);
}

static void test_page_record__an_image_has_the_flag_of_its_version(void **state)
{
    static const uint16_t rows[][2] = {{0xD10D, 0x04}, {0xD110, 0x02}, {0xD118, 0x02}};

    (void)state;
    memset(bytes, 'p', PFS_REDO_PAGE);
    EACH_ROW(i, rows) {
        struct pfs_pg_record_parts parts;
        struct pfs_buf out;

        pfs_buf_init(&out, REDO_RECORD_MAX);
        assert_int_equal(pfs_page_record_image(bytes, rows[i][0], PFS_FORK_VISIBLE, 3, &out), 0);
        assert_int_equal(pfs_page_record_decode(out.data, rows[i][0], &parts), 0);
        assert_int_equal(parts.blocks[0].image_flags, rows[i][1]);
        assert_int_equal(parts.blocks[0].fork, PFS_FORK_VISIBLE);
        assert_memory_equal(parts.blocks[0].image, bytes, PFS_REDO_PAGE);
        pfs_buf_release(&out);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_page_record__other_pages_are_led_aside),
        cmocka_unit_test(test_page_record__for_the_map_no_heap_page_is_initialized),
        cmocka_unit_test(test_page_record__data_and_compressed_images_are_kept),
        cmocka_unit_test(test_page_record__a_truncation_only_clears_the_map),
        cmocka_unit_test(test_page_record__an_image_has_the_flag_of_its_version),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
