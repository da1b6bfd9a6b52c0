/* Which clusters can be recovered lazily, and how their WAL is read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "tests/lib/redo_fixture.h"

#define SECOND_SEGMENT "pg_wal/000000010000000000000002"

static void give_away(struct redo_fixture *x, const char *path)
{
    struct pfs_attr attr = {.uid = 7};

    assert_int_equal(pfs_tree_setattr(x->tree, redo_find(x, path), PFS_SET_UID, &attr, &attr), 0);
}

static void test_crashed_cluster__pg_control_may_rule_it_out(void **state)
{
    static const struct {
        enum redo_field field;
        uint32_t value;
        const char *error;
    } rows[] = {
        {CONTROL_STATE, PFS_PG_IN_ARCHIVE_RECOVERY, NULL},
        {CONTROL_STATE, PFS_PG_SHUT_DOWN_IN_RECOVERY, NULL},
        {CONTROL_STATE, PFS_PG_SHUT_DOWN, "needs no recovery"},
        {CONTROL_MINIMUM_TIMELINE, 1, NULL},
        {CONTROL_MINIMUM_TIMELINE, 2, "several timelines"},
        {CONTROL_BLOCK, 16384, "build of Postgres"},
        {CONTROL_LAYOUT, 2000, "its layout"},
        {CONTROL_TIMELINE, 2, "isn't in the data directory"},
        {CONTROL_REDO, REDO_SEGMENT + 44, "doesn't match"},
    };
    struct redo_fixture *x = *state;

    EACH_ROW(i, rows) {
        redo_begin(x);
        redo_set(x, rows[i].field, rows[i].value);
        redo_expect(pfs_path("row %zu", i).s, redo_open(x), rows[i].error);
    }
}

static void test_crashed_cluster__files_may_rule_it_out(void **state)
{
    static const struct {
        const char *path;
        bool is_foreign; /* another user owns it */
        const char *error;
    } rows[] = {
        {"backup_label", false, "has backup_label"},
        {"pg_wal/00000001.history", false, NULL},
        {"pg_wal/00000002.history", false, "has pg_wal/00000002.history"},
        {"pg_twophase/00000007", false, "prepared transaction"},
        {SECOND_SEGMENT, false, NULL},
        {SECOND_SEGMENT, true, "has " SECOND_SEGMENT},
        {"global/pg_control", true, "pg_control isn't in"},
    };
    struct redo_fixture *x = *state;

    EACH_ROW(i, rows) {
        redo_begin(x);
        redo_resize(x, rows[i].path, PFS_REDO_PAGE);
        if (rows[i].is_foreign)
            give_away(x, rows[i].path);
        redo_expect(rows[i].path, redo_open(x), rows[i].error);
    }
    redo_begin(x);
    redo_resize(x, "global/pg_control", PFS_PG_CONTROL_BYTES - 1);
    redo_expect("a short file", redo_open(x), "too short");
}

static void test_crashed_cluster__the_first_segment_must_match(void **state)
{
    static const struct {
        size_t at;
        uint32_t value;
        const char *error;
    } rows[] = {
        {offsetof(struct pfs_pg_segment_header, page.magic), 0xD119, "version of Postgres"},
        {offsetof(struct pfs_pg_segment_header, page.lsn), 0, "doesn't match"},
        {offsetof(struct pfs_pg_segment_header, segment_bytes), 2 << 20, "doesn't match"},
    };
    struct redo_fixture *x = *state;

    EACH_ROW(i, rows) {
        redo_begin(x);
        redo_write(x, redo_segment_path(REDO_SEGMENT).s, &rows[i].value, 4, rows[i].at);
        redo_expect("a header", redo_open(x), rows[i].error);
    }
}

static void test_crashed_cluster__records_are_verified_when_they_are_read(void **state)
{
    const struct redo_record commit = {XLOG_XACT_COMMIT, .main_bytes = 20000};
    const uint32_t len_bytes = PFS_RECORD_HEAD + 5 + 20000;
    struct redo_fixture *x = *state;
    const struct pfs_crashed_cluster *c = &x->cluster;
    struct pfs_buf out;
    char byte;

    redo_begin(x);
    assert_int_equal(pfs_wal_writer_skip_to(&x->wal, 2 * REDO_SEGMENT - 8, 0), 0);
    redo_add(x, commit);
    redo_expect("opening", redo_open(x), NULL);
    assert_int_equal(pfs_crashed_segment_lsn(c, redo_find(x, SECOND_SEGMENT)), 2 * REDO_SEGMENT);
    assert_int_equal(pfs_crashed_segment_lsn(c, x->data), 0);
    redo_expect("the last byte", pfs_crashed_read_wal(c, 3 * REDO_SEGMENT - 1, &byte, 1), NULL);
    redo_expect("the next", pfs_crashed_read_wal(c, 3 * REDO_SEGMENT, &byte, 1), "no WAL");

    pfs_buf_init(&out, REDO_RECORD_MAX);
    redo_expect("across segments", pfs_crashed_read_record(c, x->lsn[1], len_bytes, &out), NULL);
    assert_int_equal(out.len, len_bytes);
    redo_write(x, SECOND_SEGMENT, "!", 1, 10000);
    redo_expect("damage", pfs_crashed_read_record(c, x->lsn[1], len_bytes, &out), "has changed");
    pfs_buf_release(&out);
}

static int note_record(void *last, const struct pfs_pg_record *record)
{
    *(pfs_lsn *)last = record->lsn;
    return 0;
}

static pfs_lsn last_of_span(struct redo_fixture *x, pfs_lsn from)
{
    pfs_lsn last = 0;

    redo_expect("a walk", pfs_crashed_walk_span(&x->cluster, from, note_record, &last), NULL);
    return last;
}

static void test_crashed_cluster__a_span_has_the_records_that_end_in_it(void **state)
{
    const struct redo_record commit = {XLOG_XACT_COMMIT, .main_bytes = 64 - PFS_RECORD_HEAD - 5};
    struct redo_fixture *x = *state;

    redo_begin(x);
    assert_int_equal(pfs_wal_writer_skip_to(&x->wal, 2 * REDO_SEGMENT - 64, 0), 0);
    redo_add(x, commit);
    redo_expect("opening", redo_open(x), NULL);
    assert_int_equal(last_of_span(x, x->end[1]), 0);

    redo_add(x, commit);
    assert_int_equal(pfs_wal_writer_skip_to(&x->wal, 3 * REDO_SEGMENT - 56, 0), 0);
    redo_add(x, commit);
    redo_add(x, commit);
    redo_expect("opening", redo_open(x), NULL);
    assert_int_equal(last_of_span(x, x->lsn[0]), x->lsn[1]);
    assert_int_equal(last_of_span(x, x->end[1]), x->end[2]); /* the filler */
    assert_int_equal(last_of_span(x, x->lsn[3]), x->lsn[4]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_crashed_cluster__pg_control_may_rule_it_out),
        cmocka_unit_test(test_crashed_cluster__files_may_rule_it_out),
        cmocka_unit_test(test_crashed_cluster__the_first_segment_must_match),
        cmocka_unit_test(test_crashed_cluster__records_are_verified_when_they_are_read),
        cmocka_unit_test(test_crashed_cluster__a_span_has_the_records_that_end_in_it),
    };

    return cmocka_run_group_tests(tests, redo_setup, redo_teardown);
}
