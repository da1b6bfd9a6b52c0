/* What ordinary writes leave of the disk, and that it is enough for what frees space. */
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/store/space/reserve.h"
#include "fs/store/store_impl.h"
#include "tests/lib/history_fixture.h"

#define MIB (UINT64_C(1) << 20)

/* One record with 4 KiB of a file that can't be compressed. */
static int write_some(struct pfs_store *store, enum pfs_op op, uint64_t block)
{
    static uint64_t random = 1;
    uint64_t page[512];
    struct pfs_entry entry = {.key = pfs_key(PFS_KEY_PAGE, 5, block),
                              .kind = PFS_KIND_VALUE,
                              .depth = 0,
                              .len = op == PFS_OP_WRITE ? sizeof(page) : 0,
                              .data = page};
    pfs_lsn lsn;

    for (unsigned i = 0; i < 512; i++)
        page[i] = random = random * UINT64_C(6364136223846793005) + 1442695040888963407;
    if (op != PFS_OP_WRITE)
        entry.kind = PFS_KIND_DELETE;
    return pfs_store_commit(store, op, &entry, 1, &lsn);
}

/* The invariant of reserve.h, seen from outside: all that is in journals can be flushed, and the
 * reserve is there besides. */
static void check_space(struct hist *x, const struct pfs_store *store)
{
    uint64_t have, total, journal = store->head - store->flushed;

    assert_int_equal(x->io->ops->space(x->io, &have, &total), 0);
    assert_true(have + MIB >= journal + pfs_reserve_bytes(total));
}

static void test_reserve__what_frees_space_always_fits(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;
    unsigned n = 0;
    int err;

    memio_leave(x->io, 64 * MIB);
    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    while ((err = write_some(store, PFS_OP_WRITE, n % 100)) == 0) {
        if (n++ % 100 == 0)
            check_space(x, store);
        assert_in_range(n, 0, 16384);
    }
    assert_int_equal(err, PFS_ENOSPC);
    assert_in_range(n, 4000, 16384); /* 16 MB at least */
    check_space(x, store);
    for (unsigned i = 0; i < 10000; i++)
        assert_int_equal(write_some(store, PFS_OP_UNLINK, i), 0);
    assert_int_equal(write_some(store, PFS_OP_WRITE, 0), PFS_ENOSPC);
    pfs_volume_put(x->volume, store);
    assert_int_equal(pfs_volume_set_retention(x->volume, 0, 0), 0);
    assert_int_equal(pfs_volume_gc(x->volume, false, NULL, NULL), 0);
    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    for (unsigned i = 0; i < 2000; i++)
        assert_int_equal(write_some(store, PFS_OP_WRITE, i), 0);
    pfs_volume_put(x->volume, store);
    memio_leave(x->io, UINT64_MAX);
}

static void *merge_until_claimed(void *reserve)
{
    struct pfs_reserve *r = reserve;

    while (!r->claimed)
        sched_yield();
    pfs_reserve_merge_ends(r);
    return NULL;
}

static void test_reserve__merges_yield_to_writers(void **state)
{
    struct pfs_reserve r;
    pthread_t merge;

    (void)state;
    pfs_reserve_init(&r);
    assert_false(pfs_reserve_claim(&r));
    pfs_reserve_merge_begins(&r);
    assert_int_equal(pthread_create(&merge, NULL, merge_until_claimed, &r), 0);
    assert_true(pfs_reserve_claim(&r));
    assert_int_equal(pthread_join(merge, NULL), 0);
    assert_false(r.claimed);
    assert_false(pfs_reserve_claim(&r));
    pfs_reserve_destroy(&r);
}

static uint64_t free_bytes(struct pfs_io *io)
{
    uint64_t have = 0, total;

    return io->ops->space(io, &have, &total) ? 0 : have;
}

static void write_layer(struct pfs_store *store, unsigned mib)
{
    static uint64_t block;

    for (unsigned i = 0; i < mib * 256; i++)
        assert_int_equal(write_some(store, PFS_OP_WRITE, block++), 0);
    assert_int_equal(pfs_store_flush(store), 0);
}

struct claim {
    struct pfs_store *store;
    pthread_t thread;
    bool made;
    bool has_waited;
    uint64_t free_bytes; /* when it was granted */
};

static struct claim *watched;

void real_merge_ends(struct pfs_reserve *r) __asm__("__real_pfs_reserve_merge_ends");
void merge_ends(struct pfs_reserve *r) __asm__("__wrap_pfs_reserve_merge_ends");

/* The claiming thread can't measure this: it may only run when the next merge has written. */
void merge_ends(struct pfs_reserve *r)
{
    if (watched && r->claimed) {
        (void)pfs_store_drop_spares(watched->store); /* as the writer will */
        watched->free_bytes = free_bytes(watched->store->io);
    }
    real_merge_ends(r);
}

static void *claim_space(void *arg)
{
    struct claim *c = arg;

    c->has_waited = pfs_reserve_claim(c->store->config.reserve);
    return NULL;
}

/* The merge stands still, with a source set, while 4 MiB are written. Then a writer lacks room. */
static void stall_merge(void *ctx, uint64_t done_bytes, uint64_t total_bytes)
{
    struct claim *c = ctx;
    struct pfs_source_set *sources;

    (void)done_bytes;
    (void)total_bytes;
    if (c->made)
        return;
    c->made = true;
    sources = pfs_store_sources(c->store);
    write_layer(c->store, 4);
    assert_int_equal(pthread_create(&c->thread, NULL, claim_space, c), 0);
    while (!c->store->config.reserve->claimed)
        sched_yield();
    pfs_source_set_put(sources);
}

static void test_reserve__a_claim_gets_all_that_a_merge_has_held(void **state)
{
    struct hist *x = *state;
    struct claim c = {0};
    uint64_t before;

    memio_leave(x->io, 64 * MIB);
    assert_int_equal(pfs_volume_branch(x->volume, 1, &c.store), 0);
    write_layer(c.store, 1);
    write_layer(c.store, 1);
    (void)pfs_store_drop_spares(c.store);
    before = free_bytes(x->io);
    watched = &c;
    (void)!pfs_store_compact(c.store, PFS_COMPACT_FULL, stall_merge, &c);
    watched = NULL;
    assert_true(c.made);
    assert_int_equal(pthread_join(c.thread, NULL), 0);
    assert_true(c.has_waited);
    /* Only the new layer takes space: not its journal, nor two copies of the older layers. */
    assert_in_range(before - c.free_bytes, 3 * MIB, 5 * MIB);
    pfs_volume_put(x->volume, c.store);
    memio_leave(x->io, UINT64_MAX);
}

static void test_reserve__replaced_layers_go_before_a_write_fails(void **state)
{
    struct hist *x = *state;
    struct pfs_source_set *reader;
    struct pfs_store *store;

    memio_leave(x->io, 64 * MIB);
    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    write_layer(store, 3);
    write_layer(store, 3);
    reader = pfs_store_sources(store);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    pfs_source_set_put(reader);
    assert_int_not_equal(store->replaced_layers, 0);
    memio_leave(x->io, 0);
    store->space_until = 0;
    assert_int_equal(write_some(store, PFS_OP_WRITE, 0), 0);
    pfs_volume_put(x->volume, store);
    memio_leave(x->io, UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_reserve__what_frees_space_always_fits, hist_setup,
                                        hist_teardown),
        cmocka_unit_test(test_reserve__merges_yield_to_writers),
        cmocka_unit_test_setup_teardown(test_reserve__a_claim_gets_all_that_a_merge_has_held,
                                        hist_setup, hist_teardown),
        cmocka_unit_test_setup_teardown(test_reserve__replaced_layers_go_before_a_write_fails,
                                        hist_setup, hist_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
