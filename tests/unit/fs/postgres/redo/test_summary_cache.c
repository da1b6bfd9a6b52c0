/* A summary is shared by the states that have its WAL, and by no other. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/failpoint.h"
#include "fs/postgres/redo/summary_cache.h"
#include "fs/postgres/redo/summary_task.h"
#include "tests/lib/redo_fixture.h"

static uint64_t summarized_bytes(void)
{
    return pfs_summary_cache_stats().summarized_bytes;
}

static struct pfs_wal_summary *get(struct redo_fixture *x, pfs_lsn from)
{
    struct pfs_wal_summary *s;

    redo_expect("opening", redo_open(x), NULL);
    redo_expect("a summary", pfs_summary_cache_get(&x->cluster, from, &s), NULL);
    return s;
}

/* Whether the WAL from the checkpoint on has to be read. */
static bool is_read(struct redo_fixture *x)
{
    const uint64_t before = summarized_bytes();

    pfs_summary_cache_put(get(x, x->lsn[0]));
    return summarized_bytes() > before;
}

static void begin(struct redo_fixture *x)
{
    redo_begin(x);
    assert_false(pfs_summary_cache_trim(x->volume, 0));
    redo_add(x, (struct redo_record){XLOG_XACT_COMMIT, .main_bytes = 20000});
}

static void set_ctime(struct redo_fixture *x, uint64_t ns)
{
    const uint64_t ino = redo_find(x, redo_segment_path(REDO_SEGMENT).s);
    struct pfs_attr attr = {.ctime_ns = ns};

    assert_int_equal(pfs_tree_setattr(x->tree, ino, PFS_SET_CTIME, &attr, &attr), 0);
}

/* Only the write itself differs from the one before. */
static void write_last_page_again(struct redo_fixture *x)
{
    assert_int_equal(pfs_wal_writer_flush(&x->wal), 0);
    set_ctime(x, 1);
}

static void test_summary_cache__changed_wal_is_read_again(void **state)
{
    struct redo_fixture *x = *state;

    begin(x);
    set_ctime(x, 1);
    assert_true(is_read(x));
    assert_false(is_read(x));
    redo_write(x, redo_segment_path(REDO_SEGMENT).s, "!", 1, x->end[1] % REDO_SEGMENT + 100);
    write_last_page_again(x);
    assert_true(is_read(x));
    set_ctime(x, 2);
    assert_true(is_read(x));
    assert_null(get(x, x->end[1]));
}

static int ignore(void *ctx, const struct pfs_redo_entry *e, const unsigned char *kept)
{
    (void)ctx, (void)e, (void)kept;
    return 0;
}

static int read_list(struct pfs_wal_summary *s)
{
    struct pfs_summary_reader reader = {0};
    const int err = pfs_wal_summary_read(s, &reader, PFS_SUMMARY_PAGELESS, NULL, ignore, NULL);

    pfs_summary_reader_release(&reader);
    return err;
}

static void test_summary_cache__a_damaged_one_is_noticed_and_made_again(void **state)
{
    struct redo_fixture *x = *state;
    struct pfs_wal_summary *s;

    begin(x);
    s = get(x, x->lsn[0]);
    assert_null(s->bytes.data);
    redo_expect("from the disk", read_list(s), NULL);
    assert_int_equal(pwrite(s->fd, "!!", 2, (off_t)s->offset + 30), 2);
    redo_expect("damage", read_list(s), "is damaged");
    pfs_summary_cache_put(s);
    assert_true(is_read(x));
}

static void test_summary_cache__only_unused_ones_are_dropped(void **state)
{
    struct redo_fixture *x = *state;
    struct pfs_wal_summary *s;

    begin(x);
    s = get(x, x->lsn[0]);
    assert_true(pfs_summary_cache_trim(x->volume, 0));
    pfs_summary_cache_put(s);
    assert_true(pfs_summary_cache_trim(x->volume, UINT64_MAX));
    assert_int_equal(pfs_summary_cache_stats().disk_bytes, 4096);
    assert_false(pfs_summary_cache_trim(x->volume, 0));
    assert_int_equal(pfs_summary_cache_stats().disk_bytes, 0);
}

static void test_summary_cache__without_space_one_lasts_while_it_is_used(void **state)
{
    struct redo_fixture *x = *state;
    struct pfs_wal_summary *s;

    begin(x);
    pfs_failpoint_set("redo-keep", 1, PFS_ENOSPC);
    s = get(x, x->lsn[0]);
    pfs_failpoint_set(NULL, 0, 0);
    assert_int_equal(pfs_summary_cache_stats().disk_bytes, 0);
    assert_false(is_read(x));
    redo_expect("from memory", read_list(s), NULL);
    pfs_summary_cache_put(s);
    assert_true(is_read(x));
}

static void test_summary_cache__canceled_work_makes_none(void **state)
{
    static const atomic_bool yes = true;
    struct redo_fixture *x = *state;
    struct pfs_wal_summary *s;
    int err;

    begin(x);
    redo_expect("opening", redo_open(x), NULL);
    pfs_cancel_by(&yes);
    err = pfs_summary_cache_get(&x->cluster, x->lsn[0], &s);
    pfs_cancel_by(NULL);
    assert_int_equal(err, PFS_ECANCELED);
}

/* The first cluster has too little WAL, and the second an unfinished sixth segment. */
static void test_summary_cache__finished_segments_are_summarized_in_advance(void **state)
{
    struct redo_fixture *x = *state;
    const uint64_t before = summarized_bytes();
    uint64_t expected = 0;

    for (unsigned segments = 3; segments <= 5; segments += 2) {
        begin(x);
        redo_resize(x, "postgresql.auto.conf", 0); /* by which clusters are found */
        for (unsigned i = 0; i < segments; i++)
            redo_add(x, (struct redo_record)NEXT_SEGMENT);
        redo_add(x, (struct redo_record)COMMIT);
    }
    for (unsigned i = 2; i <= 6; i++)
        expected += x->end[i] - (i == 2 ? x->lsn[0] : x->end[i] / REDO_SEGMENT * REDO_SEGMENT);
    assert_int_equal(pfs_summary_task_start(&(struct pfs_summary_task_config){x->volume}), 0);
    pfs_summary_task_nudge(1);
    for (unsigned i = 0; i < 20000 && summarized_bytes() - before < expected; i++)
        (void)poll(NULL, 0, 1);
    pfs_summary_task_stop();
    assert_int_equal(summarized_bytes() - before, expected);
    assert_int_equal(pfs_summary_cache_stats().disk_bytes, 0);
}

/* Both children write the same bytes at the same place in their journals. */
static void test_summary_cache__branches_share_only_inherited_wal(void **state)
{
    struct redo_fixture *x = *state;

    begin(x);
    set_ctime(x, 1);
    assert_true(is_read(x));
    redo_fork(x, "main", "one");
    assert_false(is_read(x));
    x->wal.page[PFS_REDO_PAGE - 1] = '!';
    write_last_page_again(x);
    assert_true(is_read(x));
    redo_fork(x, "main", "two");
    assert_false(is_read(x));
    write_last_page_again(x);
    assert_true(is_read(x));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_summary_cache__changed_wal_is_read_again),
        cmocka_unit_test(test_summary_cache__a_damaged_one_is_noticed_and_made_again),
        cmocka_unit_test(test_summary_cache__only_unused_ones_are_dropped),
        cmocka_unit_test(test_summary_cache__without_space_one_lasts_while_it_is_used),
        cmocka_unit_test(test_summary_cache__canceled_work_makes_none),
        cmocka_unit_test(test_summary_cache__finished_segments_are_summarized_in_advance),
        cmocka_unit_test(test_summary_cache__branches_share_only_inherited_wal),
    };

    return cmocka_run_group_tests(tests, redo_setup, redo_teardown);
}
