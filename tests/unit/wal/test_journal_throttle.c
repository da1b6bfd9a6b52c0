/* A writer that is faster than the disk doesn't make commits ever longer. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/blocking.h"
#include "tests/lib/gateio.h"
#include "tests/lib/wal_fixture.h"

static void *sync_all(void *journal)
{
    (void)!pfs_journal_sync(journal, pfs_journal_end(journal));
    return NULL;
}

static void open_gate(void *gate)
{
    gateio_shut(gate, false);
}

static void test_journal_throttle__appenders_stay_close_to_a_running_sync(void **state)
{
    struct pfs_io *plain, *gate;
    pthread_t syncer;
    pfs_lsn synced;
    struct wal w;

    (void)state;
    wal_init(&w, 4 * PFS_JOURNAL_PAST_SYNC);
    wal_close(&w);
    plain = w.io;
    w.io = gate = gateio_create(plain);
    wal_open(&w, 0);
    w.io = plain;
    while (pfs_journal_end(w.journal) - pfs_journal_durable(w.journal) <= PFS_JOURNAL_PAST_SYNC)
        wal_add_len(&w, w.n, 8192);
    assert_int_equal(pfs_journal_throttle(w.journal), 0); /* nobody syncs, so nobody waits */
    gateio_shut(gate, true);
    synced = pfs_journal_end(w.journal);
    assert_int_equal(pthread_create(&syncer, NULL, sync_all, w.journal), 0);
    gateio_await(gate, 1);
    pfs_blocking_expect(open_gate, gate);
    while (pfs_journal_end(w.journal) - synced <= PFS_JOURNAL_PAST_SYNC) {
        assert_int_equal(pfs_journal_throttle(w.journal), 0);
        assert_in_range(pfs_journal_durable(w.journal), 0, w.records[0].lsn);
        wal_add_len(&w, w.n, 8192);
    }
    assert_int_equal(pfs_journal_throttle(w.journal), 0);
    assert_int_equal(pfs_journal_durable(w.journal), synced);
    pthread_join(syncer, NULL);
    wal_close(&w);
    gate->ops->destroy(gate);
    wal_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_journal_throttle__appenders_stay_close_to_a_running_sync),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
