/* Constructed WAL is valid, and can put a record at any LSN. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/postgres/redo/wal_writer.h"
#include "tests/lib/redo_records.h"

#define SEGMENT (UINT64_C(1) << 20)
#define PAGE    PFS_REDO_PAGE
#define START   SEGMENT /* no WAL begins at 0; the tables count from here */

static unsigned char wal[4 * SEGMENT];

struct walk {
    struct pfs_pg_record last;
    unsigned n_switches, n_fillers;
};

static int keep_page(void *unused, pfs_lsn lsn, const unsigned char *page)
{
    (void)unused;
    memcpy(wal + (lsn - START), page, PAGE);
    return 0;
}

static int read_pages(void *unused, pfs_lsn lsn, void *buf, size_t size, size_t *got)
{
    (void)unused;
    memcpy(buf, wal + (lsn - START), *got = size);
    return 0;
}

static int note_record(void *walk, const struct pfs_pg_record *record)
{
    struct walk *w = walk;

    w->last = *record;
    w->n_switches += record->type == XLOG_SWITCH;
    w->n_fillers += record->type == XLOG_NOOP && record->xid == 7;
    return 0;
}

static struct pfs_wal_writer begin(void)
{
    memset(wal, 0, sizeof(wal));
    return (struct pfs_wal_writer){.model = {.page.magic = REDO_MAGIC, .segment_bytes = SEGMENT},
                                   .at = START,
                                   .emit = keep_page};
}

static struct walk read_all(struct pfs_wal_writer *w)
{
    const struct pfs_pg_wal_source source = {{SEGMENT, PAGE, 8}, read_pages, NULL};
    struct walk walk = {0};

    assert_int_equal(pfs_wal_writer_flush(w), 0);
    assert_int_equal(pfs_pg_wal_read(&source, START, note_record, &walk), 0);
    return walk;
}

static void test_wal_writer__a_record_ends_after_the_headers_that_it_crosses(void **state)
{
    static const uint64_t rows[][3] = {
        {40, 24, 64},
        {40, 25, 72},
        {PAGE - 32, 32, PAGE},
        {PAGE - 32, 33, PAGE + 24 + 8},
        {PAGE - 8, 8 + PAGE - 24, 2 * PAGE},
        {PAGE - 8, 8 + PAGE - 23, 2 * PAGE + 24 + 8},
        {SEGMENT - 32, 32, SEGMENT},
        {SEGMENT - 32, 33, SEGMENT + 40 + 8},
    };

    (void)state;
    EACH_ROW(i, rows) {
        struct pfs_wal_writer w = begin();

        assert_int_equal(pfs_wal_record_end(rows[i][0], (uint32_t)rows[i][1], SEGMENT), rows[i][2]);
        assert_int_equal(pfs_wal_writer_skip_to(&w, START + rows[i][0], 0), 0);
        if (rows[i][1] == 25) /* no filler has that length */
            continue;
        assert_int_equal(pfs_wal_writer_add_filler(&w, (uint32_t)rows[i][1], 7), 0);
        assert_int_equal(w.at, START + rows[i][2]);
        assert_int_equal(read_all(&w).last.end, START + rows[i][2]);
    }
}

/* A switch needs room before the end of its segment, and the filler after it. */
static void test_wal_writer__skips_to_any_lsn(void **state)
{
    static const struct {
        pfs_lsn from, to;
        unsigned n_switches, n_fillers;
    } rows[] = {
        {64, 64, 0, 0},
        {64, 88, 0, 1},
        {64, PAGE + 24, 0, 1},
        {PAGE, PAGE + 24, 0, 0},
        {PAGE, PAGE + 48, 0, 1},
        {64, SEGMENT + 40, 0, 1},
        {64, SEGMENT + 120, 0, 1},
        {64, SEGMENT + 128, 1, 1},
        {SEGMENT - 136, SEGMENT + 128, 1, 1},
        {SEGMENT - 128, SEGMENT + 128, 0, 1},
        {SEGMENT - 8, 2 * SEGMENT + 128, 1, 1},
        {64, 3 * SEGMENT + PAGE - 8, 3, 1},
    };

    (void)state;
    EACH_ROW(i, rows) {
        struct pfs_wal_writer w = begin();
        struct walk walk;

        assert_int_equal(pfs_wal_writer_skip_to(&w, START + rows[i].from, 0), 0);
        assert_int_equal(pfs_wal_writer_skip_to(&w, START + rows[i].to, 7), 0);
        assert_int_equal(pfs_wal_writer_add_data(&w, XLOG_NEXTOID, "1234", 4), 0);
        walk = read_all(&w);
        if (walk.last.lsn != START + rows[i].to || walk.last.type != XLOG_NEXTOID ||
            walk.n_switches != rows[i].n_switches || walk.n_fillers != rows[i].n_fillers)
            fail_msg("row %zu: %u switches and %u fillers lead to %s", i, walk.n_switches,
                     walk.n_fillers, pfs_lsn_print(walk.last.lsn).s);
    }
}

/* Postgres checks these flags, which our reader doesn't. */
static void test_wal_writer__page_headers_say_what_they_are(void **state)
{
    struct pfs_wal_writer w = begin();

    (void)state;
    assert_int_equal(pfs_wal_writer_skip_to(&w, START + PAGE, 0), 0);
    assert_int_equal(pfs_wal_writer_skip_to(&w, START + SEGMENT + 64, 0), 0);
    (void)read_all(&w);
    assert_int_equal(pfs_get16(wal + 2), PFS_PG_PAGE_IS_FIRST);
    assert_int_equal(pfs_get16(wal + PAGE + 2), 0);
    assert_int_equal(pfs_get16(wal + 2 * PAGE + 2), PFS_PG_PAGE_CONTINUES);
    assert_int_equal(pfs_get16(wal + SEGMENT + 2), PFS_PG_PAGE_IS_FIRST | PFS_PG_PAGE_CONTINUES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_wal_writer__a_record_ends_after_the_headers_that_it_crosses),
        cmocka_unit_test(test_wal_writer__skips_to_any_lsn),
        cmocka_unit_test(test_wal_writer__page_headers_say_what_they_are),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
