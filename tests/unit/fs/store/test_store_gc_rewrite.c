/* Collecting history layer by layer, and merging new runs during long work. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/store/merge/store_merge.h"
#include "fs/store/merge/store_sample.h"
#include "tests/lib/memio.h"
#include "tests/lib/reclaiming.h"
#include "tests/lib/sparse.h"
#include "tests/lib/store_model.h"
#include "tests/sim/simdisk.h"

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

    err = collect_in_place(h->store);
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
static void test_store_gc_rewrite__takes_the_space_of_one_layer(void **state)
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
static void test_store_gc_rewrite__without_space(void **state)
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
static void test_store_gc_rewrite__failing_disk(void **state)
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

static unsigned garbage_percent(struct history *h)
{
    unsigned percent;

    assert_int_equal(pfs_store_sample_garbage(h->store, NULL, 0, &percent), 0);
    return percent;
}

/* Writes and merges come between the pieces. An old reader keeps all of its files. */
static void test_store_gc_rewrite__in_pieces(void **state)
{
    struct history *h = *state;
    struct pfs_collection progress = {.to = PFS_LSN_MAX};
    struct pfs_source_set *reader;
    struct pfs_retain r = {0};
    unsigned pieces = 0;

    commits_and_flush(h, 800);
    assert_int_equal(pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_int_equal(garbage_percent(h), 0);
    move_on(h, &r, 60);
    assert_in_range(garbage_percent(h), 60, 100);
    reader = pfs_store_sources(h->store);
    for (; progress.to; pieces++) {
        assert_int_equal(pfs_store_collect_piece(h->store, &progress), 0);
        commits_and_flush(h, 1);
        assert_int_equal(pfs_store_compact(h->store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
        check(h, &r);
    }
    assert_in_range(pieces, 5, 1000);
    assert_in_range(garbage_percent(h), 0, 10);
    for (unsigned i = 0; i < reader->runs[0]->n; i++)
        assert_true(memio_has(h->io, pfs_layer_name(reader->runs[0]->layers[i].layer)));
    pfs_source_set_put(reader);
    history_abandon(h);
    history_open(h);
    check(h, &r);
    pfs_retain_release(&r);
}

struct beside {
    struct history *h;
    struct pfs_retain *rule;
    unsigned rounds, most_runs;
    unsigned fail_at; /* the disk fails at this call after the last round; 0: never */
};

/* Called by a merge after each of its layers. */
static void write_beside(void *ctx, uint64_t done_bytes, uint64_t total_bytes)
{
    struct beside *b = ctx;

    if (b->rounds == 0 || done_bytes == total_bytes)
        return;
    if (b->h->store->n_runs > b->most_runs)
        b->most_runs = b->h->store->n_runs;
    for (unsigned i = 0; i < 6; i++)
        commits_and_flush(b->h, 1);
    move_on(b->h, b->rule, 3);
    if (--b->rounds == 0)
        memio_fail_at(b->h->io, b->fail_at, b->fail_at % 2 ? PFS_EIO : PFS_ENOSPC, b->fail_at % 3);
}

static void test_store_gc_rewrite__small_merges_beside_a_large_one(void **state)
{
    struct pfs_retain r = {0};
    struct beside b = {*state, &r, .rounds = 8};

    commits_and_flush(b.h, 800);
    assert_int_equal(pfs_store_compact(b.h->store, PFS_COMPACT_FULL, write_beside, &b), 0);
    assert_int_equal(b.rounds, 0);
    assert_in_range(b.most_runs, 2, 20); /* of 48 */
    check(b.h, &r);
    pfs_retain_release(&r);
}

/* Each call of the small merge fails in its turn, and then the process is killed. */
static void test_store_gc_rewrite__small_merge_fails(void **state)
{
    for (unsigned nth = 1; nth < 60; nth += SPARSE) {
        struct pfs_retain r = {0};
        struct beside b = {*state, &r, .rounds = 2, .fail_at = nth};

        commits_and_flush(b.h, 300);
        (void)!merge_with_loss(b.h->store, write_beside, &b);
        assert_true(memio_failed(b.h->io));
        memio_fail_at(b.h->io, 0, 0, false);
        check(b.h, &r);
        history_abandon(b.h);
        history_open(b.h);
        assert_int_equal(pfs_store_compact(b.h->store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
        check(b.h, &r);
        pfs_retain_release(&r);
        assert_int_equal(teardown(state) || setup(state), 0);
    }
}

/* The power goes at each call to the disk. */
static void test_store_gc_rewrite__survives_a_power_cut(void **state)
{
    bool was_cut = true;

    (void)state;
    for (unsigned nth = 1; was_cut; nth++) {
        struct pfs_io *io = simdisk_create(nth, SIMDISK_HONEST);
        struct pfs_retain r = {0};
        struct history h;

        assert_int_equal(io->ops->mkdir(io, "branches"), 0);
        assert_int_equal(io->ops->mkdir(io, DIR), 0);
        assert_int_equal(io->ops->sync_dir(io, "."), 0);
        assert_int_equal(io->ops->sync_dir(io, "branches"), 0);
        history_init(&h, io, 23);
        commits_and_flush(&h, 60);
        move_on(&h, &r, 5);
        simdisk_cut_at(io, nth);
        was_cut = collect(&h) != 0 || simdisk_is_off(io);
        simdisk_power_off(io);
        history_abandon(&h);
        simdisk_power_on(io, SIMDISK_POWER);
        history_open(&h);
        history_check(&h, PFS_LSN_MAX);
        pfs_retain_release(&r);
        history_release(&h);
        io->ops->destroy(io);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_store_gc_rewrite__takes_the_space_of_one_layer),
        TEST(test_store_gc_rewrite__without_space),
        TEST(test_store_gc_rewrite__failing_disk),
        TEST(test_store_gc_rewrite__in_pieces),
        TEST(test_store_gc_rewrite__small_merges_beside_a_large_one),
        TEST(test_store_gc_rewrite__small_merge_fails),
        cmocka_unit_test(test_store_gc_rewrite__survives_a_power_cut),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
