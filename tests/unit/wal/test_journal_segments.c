/* The journal's segments: preparing them, using them again, removing them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/wal_fixture.h"

#define SEGMENT 4096

static void sync_all(struct wal *w)
{
    assert_int_equal(pfs_journal_sync(w->journal, pfs_journal_end(w->journal)), 0);
}

static void test_wal_journal__trimmed_segments_are_used_again(void **state)
{
    struct pfs_journal_stats stats;
    struct wal w;
    unsigned n;

    (void)state;
    wal_init(&w, SEGMENT);
    for (unsigned i = 0; i < 500; i++) {
        wal_add(&w, i, 1200);
        sync_all(&w);
        if (i >= 10)
            assert_int_equal(pfs_journal_trim(w.journal, w.records[i - 10].from), 0);
        assert_in_range(wal_count_segments(&w), 1, 8);
    }
    pfs_journal_stats(w.journal, &stats);
    assert_int_equal(stats.start, pfs_segment_start(&w.id, w.records[489].from));
    assert_int_equal(stats.bytes, wal_count_segments(&w) * (PFS_SEGMENT_HEADER + SEGMENT));
    assert_int_equal(wal_verdict(&w, 489, &n), 0);
    assert_int_equal(n, 11);
    wal_release(&w);
}

/* More are let go of than are worth keeping. */
static void test_wal_journal__too_many_spares_are_deleted(void **state)
{
    struct wal w;

    (void)state;
    wal_init(&w, SEGMENT);
    for (unsigned i = 0; i < 60; i++)
        wal_add_len(&w, i, SEGMENT - 160);
    sync_all(&w);
    assert_in_range(wal_count_segments(&w), 60, 62);
    assert_int_equal(pfs_journal_trim(w.journal, w.records[59].from), 0);
    assert_in_range(wal_count_segments(&w), 2, 18);
    wal_release(&w);
}

/* The power fails with a segment in use that was used before: behind the end stand whole records of
 * its older life. */
static void test_wal_journal__stale_records_are_never_replayed(void **state)
{
    struct wal w;
    unsigned n, before;

    (void)state;
    wal_init(&w, SEGMENT);
    for (unsigned i = 0; i < 12; i++)
        wal_add_len(&w, i, 1284); /* three a segment */
    sync_all(&w);
    assert_int_equal(pfs_journal_trim(w.journal, w.records[11].from), 0);
    before = wal_count_segments(&w);
    for (unsigned i = 12; i < 16; i++) {
        wal_add_len(&w, i, 1284);
        assert_int_equal(wal_verdict(&w, 11, &n), 0);
        assert_int_equal(n, i - 10);
    }
    assert_int_equal(wal_count_segments(&w), before); /* it was an old one */
    wal_release(&w);
}

/* Until nothing more is wanted; how many segments there are then. */
static unsigned prepare(struct wal *w)
{
    bool wanted = true;

    while (wanted)
        assert_int_equal(pfs_journal_prepare(w->journal, &wanted), 0);
    return wal_count_segments(w);
}

static void test_wal_journal__prepares_what_comes_next(void **state)
{
    struct wal w;
    unsigned n;

    (void)state;
    wal_init(&w, SEGMENT);
    assert_int_equal(prepare(&w), 1); /* hardly anything is written */
    wal_add_len(&w, 1, 1000);
    assert_int_equal(prepare(&w), 3);
    assert_int_equal(prepare(&w), 3);
    memio_fail_at(w.io, 4, PFS_EIO, true); /* rolling takes two writes, and space for one */
    wal_add_len(&w, 2, 4000);
    memio_fail_at(w.io, 0, 0, false);
    assert_int_equal(wal_verdict(&w, 0, &n), 0);
    assert_int_equal(n, 2);
    wal_close(&w);
    wal_open(&w, 2); /* they are found again */
    assert_int_equal(wal_count_segments(&w), 3);
    wal_release(&w);
}

/* Space that is scarce isn't taken ahead of time; a segment that is there already may be. */
static void test_wal_journal__prepares_nothing_on_a_full_disk(void **state)
{
    struct wal w;
    unsigned n;

    (void)state;
    wal_init(&w, SEGMENT);
    wal_add_len(&w, 1, 4000);
    wal_add_len(&w, 2, 4000);
    n = wal_count_segments(&w);
    assert_true(prepare(&w) > n);
    pfs_journal_drop_ready(w.journal);
    assert_int_equal(wal_count_segments(&w), n);
    memio_leave(w.io, 64 << 20);
    assert_int_equal(prepare(&w), n);
    wal_add_len(&w, 3, 4000); /* who needs one gets it */
    assert_int_equal(wal_count_segments(&w), ++n);
    assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), 0);
    assert_int_equal(pfs_journal_trim(w.journal, pfs_journal_end(w.journal)), 0);
    assert_int_equal(prepare(&w), n);
    wal_add_len(&w, 4, 4000);
    assert_int_equal(wal_count_segments(&w), n);
    memio_leave(w.io, UINT64_MAX);
    wal_release(&w);
}

static void test_wal_journal__segments_behind_a_gap_are_removed(void **state)
{
    char name[PFS_SEGMENT_NAME];
    struct wal w;

    (void)state;
    wal_init(&w, SEGMENT);
    wal_add_len(&w, 1, 1000);
    assert_int_equal(prepare(&w), 3);
    wal_close(&w);
    pfs_segment_name(name, WAL_DIR, PFS_LSN_FIRST + SEGMENT);
    assert_int_equal(w.io->ops->unlink(w.io, name), 0);
    wal_open(&w, 1);
    assert_int_equal(wal_count_segments(&w), 1);
    wal_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_wal_journal__trimmed_segments_are_used_again),
        cmocka_unit_test(test_wal_journal__too_many_spares_are_deleted),
        cmocka_unit_test(test_wal_journal__stale_records_are_never_replayed),
        cmocka_unit_test(test_wal_journal__prepares_what_comes_next),
        cmocka_unit_test(test_wal_journal__prepares_nothing_on_a_full_disk),
        cmocka_unit_test(test_wal_journal__segments_behind_a_gap_are_removed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
