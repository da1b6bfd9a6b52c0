/* Collecting history layer by layer, where a merge has no room (fs/store/store_collect.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/store/store_impl.h"
#include "tests/lib/memio.h"
#include "tests/lib/sparse.h"
#include "tests/lib/store_model.h"

#define DIR "branches/1"

static int setup(void **state)
{
    struct history *h = malloc(sizeof(*h));
    struct pfs_io *io = memio_create();

    if (!h || io->ops->mkdir(io, "branches") || io->ops->mkdir(io, DIR))
        return -1;
    history_init(h, io, 23);
    h->config.layer_bytes = 3000;   /* several in a run */
    h->config.mark_ns = UINT64_MAX; /* the model knows no marks */
    history_close(h);
    history_open(h);
    *state = h;
    return 0;
}

static int teardown(void **state)
{
    struct history *h = *state;
    struct pfs_io *io = h->io;

    memio_fail_at(io, 0, 0, false);
    history_release(h);
    io->ops->destroy(io);
    free(h);
    return 0;
}

static void commits_and_flush(struct history *h, unsigned n)
{
    history_commits(h, n);
    assert_int_equal(pfs_store_flush(h->store), 0);
}

static uint64_t layer_bytes(struct history *h)
{
    struct pfs_store_stats stats;

    pfs_store_stats(h->store, &stats);
    return stats.layer_bytes;
}

static int collect(struct history *h)
{
    int err;

    pthread_mutex_lock(&h->store->compact_mu);
    err = pfs_store_collect(h->store);
    pthread_mutex_unlock(&h->store->compact_mu);
    return err;
}

/* The head, what is pinned, and some of what the horizon leaves. */
static void check(struct history *h, const struct pfs_retain *r)
{
    const size_t past = h->n / 16 + 1;

    history_check(h, PFS_LSN_MAX);
    for (size_t i = 0; i < r->n_pins; i++)
        history_check(h, r->pins[i]);
    for (size_t i = 0; i < h->n; i += past)
        if (h->v[i].lsn >= r->horizon)
            history_check(h, h->v[i].lsn);
    history_check(h, r->horizon);
}

/* Let go of all but the last n versions and one state below. */
static void move_on(struct history *h, struct pfs_retain *r, size_t n)
{
    pfs_retain_release(r);
    *r = (struct pfs_retain){.horizon = h->v[h->n - n].lsn};
    assert_int_equal(pfs_retain_pin(r, h->v[h->n - n].lsn - 8), 0);
    assert_int_equal(pfs_store_set_retain(h->store, r), 0);
}

/* What stays doesn't fit a second time. Deltas in newer runs and in memory keep what they stand
 * on. */
static void test_store_collect__takes_the_room_of_one_layer(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};
    uint64_t before;

    for (unsigned i = 0; i < 10; i++)
        commits_and_flush(h, 40);
    history_commits(h, 20);
    move_on(h, &r, 60);
    before = layer_bytes(h);
    memio_leave(h->io, 14000);
    assert_int_equal(collect(h), 0);
    assert_in_range(layer_bytes(h), 1, before * 3 / 4);
    check(h, &r);
    memio_leave(h->io, UINT64_MAX);
    history_abandon(h);
    history_open(h);
    check(h, &r);
    assert_int_equal(pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    check(h, &r);
    pfs_retain_release(&r);
}

/* Without any room nothing is lost, and what goes as a whole does go. */
static void test_store_collect__without_room(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};

    for (unsigned i = 0; i < 5; i++)
        commits_and_flush(h, 40);
    move_on(h, &r, 60);
    (void)pfs_store_drop_spares(h->store);
    memio_leave(h->io, 0);
    assert_int_equal(collect(h), PFS_ENOSPC);
    check(h, &r);
    memio_leave(h->io, UINT64_MAX);
    pfs_retain_release(&r);
}

/* Each call fails in its turn, once or from then on. */
static void test_store_collect__failing_disk(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};
    unsigned nth = 0;
    bool met;

    commits_and_flush(h, 40);
    do {
        const int error = nth % 2 ? PFS_EIO : PFS_ENOSPC;
        int err;

        commits_and_flush(h, 6);
        if (nth % 5 == 0)
            move_on(h, &r, 20);
        nth += SPARSE;
        memio_fail_at(h->io, nth, error, nth % 3 == 0);
        err = collect(h);
        met = memio_failed(h->io);
        memio_fail_at(h->io, 0, 0, false);
        if (err && err != error)
            fail_msg("%u: %s", nth, pfs_err_message());
        check(h, &r);
        if (nth % 4 == 0) {
            history_abandon(h);
            history_open(h);
            assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
            check(h, &r);
        }
    } while (met);
    assert_int_equal(pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    check(h, &r);
    pfs_retain_release(&r);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_store_collect__takes_the_room_of_one_layer),
        TEST(test_store_collect__without_room),
        TEST(test_store_collect__failing_disk),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
