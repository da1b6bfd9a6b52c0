/* The commit lock is held across no sync: all writers of a branch would wait for the disk. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/store/store_impl.h"
#include "tests/lib/gateio.h"
#include "tests/lib/memio.h"
#include "tests/lib/store_model.h"
#include "tests/lib/wal_fixture.h"

static struct pfs_io *store_disk(void)
{
    struct pfs_io *io = memio_create();

    assert_int_equal(io->ops->mkdir(io, "branches"), 0);
    assert_int_equal(io->ops->mkdir(io, "branches/1"), 0);
    return io;
}

/* A store on whose disk no sync may come while its commit lock is held. */
static void guarded_init(struct history *h, struct pfs_io *io)
{
    history_init(h, gateio_create(io), 5);
    history_close(h);
    h->config.mark_ns = UINT64_MAX; /* a record with a time mark is tried again without it */
    history_open(h);
    gateio_guard(h->io, &h->store->commit_mu);
}

static void guarded_release(struct history *h, struct pfs_io *io)
{
    struct pfs_io *gate = h->io;

    history_check_all(h, 5);
    gateio_guard(gate, NULL);
    history_abandon(h);
    history_open(h);
    history_check_all(h, 5);
    history_release(h);
    gate->ops->destroy(gate);
    io->ops->destroy(io);
}

static void test_commit_lock__new_segments_are_made_without_it(void **state)
{
    struct pfs_io *io = store_disk();
    struct pfs_store_stats stats;
    struct history h;

    (void)state;
    guarded_init(&h, io);
    history_commits(&h, 400);
    pfs_store_stats(h.store, &stats);
    assert_true(stats.head > PFS_LSN_FIRST + 2 * pfs_segment_size(&h.store->segment_id));
    guarded_release(&h, io);
}

/* A record that has found no space is taken back, which takes a sync. */
static void test_commit_lock__full_disks_are_synced_without_it(void **state)
{
    struct pfs_io *io = store_disk();
    struct history h;

    (void)state;
    guarded_init(&h, io);
    for (unsigned i = 0; i < 10; i++) {
        history_commits(&h, 1); /* has space reserved for more */
        memio_fail_at(io, 1, PFS_ENOSPC, false);
        assert_int_equal(history_commit(&h), PFS_ENOSPC);
        assert_int_equal(pfs_store_durable(h.store), pfs_store_head(h.store));
    }
    guarded_release(&h, io);
}

static void *prepare_one(void *arg)
{
    bool wanted;

    return pfs_journal_prepare(((struct wal *)arg)->journal, &wanted) ? arg : NULL;
}

/* Those who drop segments hold a lock that appenders wait for: they don't wait for a sync. */
static void test_commit_lock__dropping_segments_waits_for_no_sync(void **state)
{
    struct pfs_io *gate, *plain;
    pthread_t thread;
    struct wal w;
    void *failed;

    (void)state;
    wal_init(&w, 4096);
    wal_close(&w);
    plain = w.io;
    w.io = gate = gateio_create(plain);
    wal_open(&w, 0);
    w.io = plain;
    wal_add_len(&w, 1, 1000);
    gateio_shut(gate, true);
    assert_int_equal(pthread_create(&thread, NULL, prepare_one, &w), 0);
    gateio_await(gate, 1);
    pfs_journal_drop_ready(w.journal);
    gateio_shut(gate, false);
    pthread_join(thread, &failed);
    assert_null(failed);
    assert_int_equal(wal_count_segments(&w), 2);
    pfs_journal_drop_ready(w.journal);
    assert_int_equal(wal_count_segments(&w), 1);
    wal_close(&w);
    gate->ops->destroy(gate);
    wal_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commit_lock__new_segments_are_made_without_it),
        cmocka_unit_test(test_commit_lock__full_disks_are_synced_without_it),
        cmocka_unit_test(test_commit_lock__dropping_segments_waits_for_no_sync),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
