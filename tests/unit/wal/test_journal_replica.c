/* A journal whose replica says what is durable: here one that does what the test says. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/blocking.h"
#include "tests/lib/gateio.h"
#include "tests/lib/wal_fixture.h"
#include "wal/replica.h"

#define SEGMENT 4096

struct script {
    struct pfs_replica base;
    struct pfs_journal *journal; /* attached */
    pfs_lsn written, committed, trimmed;
    unsigned n_written, n_waits;
    bool readable; /* below trimmed, when it was told */
    int wait_err;
    bool said_blocking; /* before it waited */
    unsigned blocked;   /* pfs_blocking() was called */
};

static void attach(struct pfs_replica *base, struct pfs_journal *journal)
{
    ((struct script *)base)->journal = journal;
}

static void written(struct pfs_replica *base, pfs_lsn end)
{
    struct script *s = (struct script *)base;

    assert_true(end > s->written);
    s->written = end;
    s->n_written++;
}

static int wait_for(struct pfs_replica *base, pfs_lsn lsn)
{
    struct script *s = (struct script *)base;

    assert_true(lsn > s->committed && lsn <= s->written);
    s->n_waits++;
    s->said_blocking = s->blocked > 0;
    if (s->wait_err)
        return pfs_fail(s->wait_err, "as the test wants it");
    s->committed = lsn;
    return 0;
}

static pfs_lsn committed(const struct pfs_replica *base)
{
    return ((const struct script *)base)->committed;
}

static void trim(struct pfs_replica *base, pfs_lsn first)
{
    struct script *s = (struct script *)base;
    unsigned char byte;

    s->trimmed = first;
    s->readable = pfs_journal_pread(s->journal, &byte, 1, PFS_LSN_FIRST) == 0;
}

static void release(struct pfs_replica *base)
{
    ((struct script *)base)->journal = NULL;
}

static const struct pfs_replica_ops ops = {
    .attach = attach,
    .written = written,
    .wait = wait_for,
    .committed = committed,
    .trim = trim,
    .release = release,
};

/* Open the fixture's journal, which has been closed, with this replica, to go on at its end. */
static void open_with(struct wal *w, struct script *s, struct pfs_io *io)
{
    struct pfs_journal_open how = {.first = PFS_LSN_FIRST,
                                   .io = io,
                                   .dir = WAL_DIR,
                                   .id = w->id,
                                   .start = PFS_LSN_FIRST,
                                   .durable = PFS_LSN_FIRST,
                                   .replica = &s->base};
    struct pfs_reader *reader;
    struct pfs_entry *entries;
    struct pfs_record rec;

    assert_int_equal(pfs_reader_create(io, WAL_DIR, &w->id, PFS_LSN_FIRST, 0, &reader), 0);
    while (pfs_reader_next(reader, &rec, &entries) == 0)
        continue;
    how.end = pfs_reader_position(reader);
    how.prev = pfs_reader_prev(reader);
    pfs_reader_destroy(reader);
    *s = (struct script){.base.ops = &ops, .written = how.end, .committed = PFS_LSN_FIRST};
    assert_int_equal(pfs_journal_open(&how, &w->journal), 0);
    assert_int_equal(s->n_written, 0);
    assert_null(s->journal);
    pfs_journal_attach(w->journal);
    assert_ptr_equal(s->journal, w->journal);
}

static void begin(struct wal *w, struct script *s)
{
    wal_init(w, SEGMENT);
    for (unsigned i = 0; i < 10; i++)
        wal_add(w, i, 600);
    wal_close(w);
    open_with(w, s, w->io);
}

static void test_journal_replica__hears_of_each_record(void **state)
{
    struct script s;
    struct wal w;

    (void)state;
    begin(&w, &s);
    assert_int_equal(s.n_written, 1); /* the record that begins a life */
    assert_int_equal(s.written, pfs_journal_end(w.journal));
    for (unsigned i = 0; i < 30; i++) {
        wal_add(&w, 100 + i, 600);
        assert_int_equal(s.written, pfs_journal_end(w.journal));
    }
    assert_int_equal(s.n_written, 31);
    assert_int_equal(s.n_waits, 0);
    wal_release(&w);
}

/* A record that finds no space is replaced by an empty one, of which the replica hears. Nobody
 * waits for a quorum to learn that the disk is full. */
static void test_journal_replica__no_space_is_no_wait(void **state)
{
    struct script s;
    struct wal w;
    unsigned n;

    (void)state;
    begin(&w, &s);
    wal_add(&w, 100, 100);
    memio_fail_at(w.io, 1, PFS_ENOSPC, false);
    assert_int_equal(wal_append(&w, 101, 100), PFS_ENOSPC);
    assert_int_equal(s.n_waits, 0);
    assert_int_equal(s.written, pfs_journal_end(w.journal));
    wal_add(&w, 102, 100);
    assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), 0);
    assert_int_equal(wal_verdict(&w, 0, &n), 0);
    assert_int_equal(n, 12);
    wal_release(&w);
}

static void test_journal_replica__what_is_durable_it_says(void **state)
{
    struct pfs_journal_stats stats;
    struct script s;
    struct wal w;
    unsigned n;

    (void)state;
    begin(&w, &s);
    assert_int_equal(pfs_journal_durable(w.journal), PFS_LSN_FIRST);
    wal_add(&w, 100, 300);
    assert_int_equal(pfs_journal_sync(w.journal, w.records[w.n - 1].end), 0);
    assert_int_equal(s.n_waits, 1);
    assert_int_equal(pfs_journal_durable(w.journal), w.records[w.n - 1].end);
    assert_int_equal(pfs_journal_sync(w.journal, w.records[w.n - 1].end), 0);
    assert_int_equal(pfs_journal_sync(w.journal, w.records[0].end), 0);
    assert_int_equal(s.n_waits, 1);
    wal_add(&w, 101, 300); /* and the records bear it: see wal_verdict */
    s.committed = w.records[w.n - 1].end;
    wal_add(&w, 102, 300);
    assert_int_equal(w.records[w.n - 1].durable, w.records[w.n - 2].end);
    pfs_journal_stats(w.journal, &stats);
    assert_int_equal(stats.durable, s.committed);
    assert_int_equal(stats.syncs, 1);
    assert_int_equal(wal_verdict(&w, 0, &n), 0);
    assert_int_equal(n, w.n);
    wal_release(&w);
}

static void test_journal_replica__nothing_is_synced_here(void **state)
{
    struct pfs_io *gate;
    struct script s;
    struct wal w;

    (void)state;
    wal_init(&w, 1 << 20);
    for (unsigned i = 0; i < 10; i++)
        wal_add(&w, i, 600);
    wal_close(&w);
    gate = gateio_create(w.io);
    gateio_shut(gate, true); /* a sync would stand there for ever */
    open_with(&w, &s, gate);
    for (unsigned i = 0; i < 10; i++) {
        wal_add(&w, 100 + i, 600);
        assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), 0);
    }
    gateio_shut(gate, false);
    wal_close(&w);
    gate->ops->destroy(gate);
    wal_release(&w);
}

static void lost(int err)
{
    struct script s;
    struct wal w;
    pfs_lsn durable;

    begin(&w, &s);
    wal_add(&w, 100, 300);
    assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), 0);
    durable = pfs_journal_end(w.journal);
    wal_add(&w, 101, 300);
    s.wait_err = err;
    assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), err);
    assert_true(pfs_journal_poisoned(w.journal));
    s.wait_err = 0; /* it stays so */
    assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), err);
    assert_int_equal(wal_append(&w, 102, 300), err);
    assert_int_equal(pfs_journal_sync(w.journal, durable), 0);
    assert_int_equal(pfs_journal_durable(w.journal), durable);
    wal_release(&w);
}

static void test_journal_replica__a_lost_one_poisons(void **state)
{
    (void)state;
    lost(PFS_EFENCED);
    lost(PFS_EIO);
    lost(PFS_ECANCELED);
}

static void test_journal_replica__throttles_who_is_far_ahead(void **state)
{
    struct script s;
    struct wal w;

    (void)state;
    begin(&w, &s);
    for (unsigned i = 0; i < 20; i++) { /* there is no limit */
        assert_int_equal(pfs_journal_throttle(w.journal), 0);
        wal_add_len(&w, 100 + i, 1000);
    }
    assert_int_equal(s.n_waits, 0);
    s.base.behind_bytes = 3000;
    assert_int_equal(pfs_journal_throttle(w.journal), 0);
    assert_int_equal(s.n_waits, 1);
    assert_int_equal(s.committed, pfs_journal_end(w.journal) - 3000);
    assert_int_equal(pfs_journal_throttle(w.journal), 0);
    assert_int_equal(s.n_waits, 1);
    wal_add_len(&w, 200, 1000);
    s.wait_err = PFS_EFENCED;
    assert_int_equal(pfs_journal_throttle(w.journal), PFS_EFENCED);
    wal_release(&w);
}

static void test_journal_replica__a_trim_is_told_first(void **state)
{
    struct script s;
    unsigned char byte;
    struct wal w;

    (void)state;
    begin(&w, &s);
    for (unsigned i = 0; i < 30; i++)
        wal_add(&w, 100 + i, 600);
    assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), 0);
    assert_int_equal(pfs_journal_trim(w.journal, PFS_LSN_FIRST + 3 * SEGMENT + 8), 0);
    assert_int_equal(s.trimmed, PFS_LSN_FIRST + 3 * SEGMENT);
    assert_true(s.readable);
    assert_int_equal(pfs_journal_pread(w.journal, &byte, 1, s.trimmed), 0);
    assert_int_equal(pfs_journal_pread(w.journal, &byte, 1, s.trimmed - 1), PFS_ENOENT);
    wal_release(&w);
}

static void blocks(void *ctx)
{
    ((struct script *)ctx)->blocked++;
}

static void test_journal_replica__says_that_it_waits(void **state)
{
    struct script s;
    struct wal w;

    (void)state;
    begin(&w, &s);
    wal_add(&w, 100, 300);
    pfs_blocking_expect(blocks, &s);
    assert_int_equal(pfs_journal_sync(w.journal, PFS_LSN_FIRST), 0);
    assert_int_equal(s.blocked, 0);
    assert_int_equal(pfs_journal_sync(w.journal, pfs_journal_end(w.journal)), 0);
    assert_true(s.said_blocking);
    pfs_blocking_expect(NULL, NULL);
    wal_release(&w);
}

/* A write that fails here poisons, as it does without a replica. */
static void test_journal_replica__a_disk_that_fails_poisons(void **state)
{
    struct script s;
    struct wal w;

    (void)state;
    begin(&w, &s);
    memio_fail_at(w.io, 2, PFS_EIO, false); /* the first one reserves its space */
    assert_int_equal(wal_append(&w, 100, 300), PFS_EIO);
    assert_true(memio_failed(w.io));
    assert_int_equal(wal_append(&w, 100, 300), PFS_EIO);
    assert_int_equal(s.written, pfs_journal_end(w.journal));
    assert_int_equal(s.n_written, 1);
    wal_release(&w);
}

/* Or a record that was refused could come back after a power cut. */
static void test_journal_replica__what_is_taken_back_is_synced_here(void **state)
{
    struct script s;
    struct wal w;

    (void)state;
    begin(&w, &s);
    wal_add(&w, 100, 100);
    memio_fail_at(w.io, 1, PFS_ENOSPC, false);
    assert_int_equal(wal_append(&w, 101, 100), PFS_ENOSPC);
    memio_fail_at(w.io, 1, PFS_EIO, false);
    assert_int_equal(pfs_journal_settle(w.journal, PFS_ENOSPC), PFS_EIO);
    assert_true(pfs_journal_poisoned(w.journal));
    wal_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_journal_replica__hears_of_each_record),
        cmocka_unit_test(test_journal_replica__no_space_is_no_wait),
        cmocka_unit_test(test_journal_replica__what_is_durable_it_says),
        cmocka_unit_test(test_journal_replica__nothing_is_synced_here),
        cmocka_unit_test(test_journal_replica__a_lost_one_poisons),
        cmocka_unit_test(test_journal_replica__throttles_who_is_far_ahead),
        cmocka_unit_test(test_journal_replica__a_trim_is_told_first),
        cmocka_unit_test(test_journal_replica__says_that_it_waits),
        cmocka_unit_test(test_journal_replica__a_disk_that_fails_poisons),
        cmocka_unit_test(test_journal_replica__what_is_taken_back_is_synced_here),
    };

    return cmocka_run_group_tests_name("journal with a replica", tests, NULL, NULL);
}
