/* Work that must not grow with the size of a store, or faster than it. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/store/merge/compact.h"
#include "fs/store/merge/store_merge.h"
#include "fs/store/store_impl.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/reclaiming.h"
#include "tests/lib/tree_calls.h"

#define PAGE 8192

static struct pfs_store_stats stats_of(struct pfs_store *store)
{
    struct pfs_store_stats stats;

    pfs_store_stats(store, &stats);
    return stats;
}

/* Write pages of a file to a run of their own. No two seeds give similar ones. */
static void write_pages(struct calls *c, uint64_t ino, uint64_t n, uint64_t seed)
{
    struct pfs_handle *file = calls_open(c, ino);
    unsigned char page[PAGE];

    for (uint64_t i = 0; i < n; i++) {
        model_page(page, PAGE, &(struct pfs_key){.a = seed, .b = i}, 0, PAGE);
        calls_write(c, file, page, PAGE, i * PAGE);
    }
    pfs_tree_release(c->tree, file);
    assert_int_equal(pfs_store_flush(c->x->store), 0);
}

static void note_progress(void *last, uint64_t done, uint64_t total)
{
    *(uint64_t *)last = 100 * done / total;
}

static void test_large_stores__are_sampled_for_an_estimate(void **state)
{
    struct calls *c = *state;
    struct pfs_store *store = c->x->store;
    const uint64_t ino = calls_file(c, PFS_ROOT_INO, "table");
    struct pfs_retain rule = {0};
    uint64_t before, estimate, freed, percent = 0;

    write_pages(c, ino, 10000, 1);
    write_pages(c, ino, 4000, 2);
    before = stats_of(store).layer_bytes;
    assert_int_equal(pfs_store_gc_estimate(store, &rule, false, NULL, NULL, &estimate), 0);
    assert_int_equal(estimate, 0);
    (void)memio_take_reads(c->x->io);
    assert_int_equal(pfs_store_gc_estimate(store, &rule, true, NULL, NULL, &estimate), 0);
    assert_true(memio_take_reads(c->x->io).bytes >= before * 99 / 100);
    rule.horizon = pfs_store_head(store);
    (void)memio_take_reads(c->x->io);
    assert_int_equal(pfs_store_gc_estimate(store, &rule, false, note_progress, &percent, &estimate),
                     0);
    assert_in_range(memio_take_reads(c->x->io).calls, 1, 2500); /* of 3,500 blocks */
    assert_in_range(percent, 99, 100);
    assert_int_equal(pfs_store_set_retain(store, &rule), 0);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL), 0);
    freed = before - stats_of(store).layer_bytes;
    print_message("# estimated %" PRIu64 " bytes, freed %" PRIu64 "\n", estimate, freed);
    assert_in_range(estimate, freed - before / 50, freed + before / 50);
}

/* Give each page a layer of its own. */
static void spread(struct calls *c, uint64_t ino, uint64_t n)
{
    c->x->store->config.layer_bytes = PAGE;
    write_pages(c, ino, n, 1);
    assert_int_equal(pfs_store_compact(c->x->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_in_range(stats_of(c->x->store).layers, n, n + 20);
}

/* The manifest of 512 layers has about 150 KB, and the one of their merge up to twice that. */
static void test_large_stores__write_few_manifests_in_a_merge(void **state)
{
    struct calls *c = *state;
    const uint64_t ino = calls_file(c, PFS_ROOT_INO, "table");
    uint64_t before;

    spread(c, ino, 512);
    write_pages(c, ino, 1, 2);
    before = memio_written(c->x->io);
    assert_int_equal(pfs_store_compact(c->x->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_in_range(memio_written(c->x->io) - before, 512 * PAGE, 512 * PAGE + 128 * 300000);
}

static void stop_after_seven_layers(void *store, uint64_t done, uint64_t total)
{
    struct pfs_store *s = store;

    (void)done, (void)total;
    s->compact_stop = s->manifest.merge->n_layers >= 7;
}

static void test_large_stores__but_one_when_it_is_stopped(void **state)
{
    struct calls *c = *state;
    struct pfs_store *store = c->x->store;
    const uint64_t ino = calls_file(c, PFS_ROOT_INO, "table");
    struct pfs_manifest on_disk;

    spread(c, ino, 512);
    write_pages(c, ino, 1, 2);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, stop_after_seven_layers, store),
                     PFS_EBUSY);
    assert_int_not_equal(store->manifest.merge->n_layers % pfs_merge_stride(store), 0);
    assert_int_equal(pfs_manifest_read(store->io, store->dir, &on_disk), 0);
    assert_int_equal(on_disk.merge->n_layers, store->manifest.merge->n_layers);
    pfs_manifest_release(&on_disk);
}

static void test_large_stores__and_in_a_collection(void **state)
{
    struct calls *c = *state;
    struct pfs_store *store = c->x->store;
    const uint64_t ino = calls_file(c, PFS_ROOT_INO, "table");
    uint64_t before;

    spread(c, ino, 512);
    write_pages(c, ino, 128, 2);
    assert_int_equal(
        pfs_store_set_retain(store, &(struct pfs_retain){.horizon = pfs_store_head(store)}), 0);
    before = memio_written(c->x->io);
    assert_int_equal(collect_in_place(store), 0);
    assert_in_range(stats_of(store).layers, 384, 410);
    assert_in_range(memio_written(c->x->io) - before, 1, 128 / 3 * 150000);
}

static void test_large_stores__slow_a_bulk_load_by_its_bytes(void **state)
{
    static const struct {
        unsigned runs, writers;
        uint64_t bytes, us;
    } cases[] = {{23, 1, 1 << 20, 0},     {24, 1, PAGE, 9},         {24, 1, 1 << 20, 1250},
                 {48, 1, 1 << 20, 31250}, {48, 8, 1 << 20, 250000}, {72, 1, PAGE, 478},
                 {500, 1, PAGE, 4658},    {500, 2, 1 << 20, 100000}};

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
        assert_int_equal(pfs_compact_delay_ns(cases[i].runs, cases[i].bytes, cases[i].writers) /
                             1000,
                         cases[i].us);
}

static void expect_pacing(void *store, uint64_t done, uint64_t total)
{
    (void)done, (void)total;
    assert_int_equal(pfs_store_merge_backlog(store), 1);
}

static void test_large_stores__but_only_while_a_merge_runs(void **state)
{
    struct calls *c = *state;
    struct pfs_store *store = c->x->store;

    write_pages(c, calls_file(c, PFS_ROOT_INO, "table"), 2, 1);
    assert_int_equal(pfs_store_compact(store, PFS_COMPACT_FULL, expect_pacing, store), 0);
    assert_int_equal(stats_of(store).merges, 1);
    assert_int_equal(pfs_store_merge_backlog(store), 0);
}

#define TEST(name)                                                                                 \
    cmocka_unit_test_setup_teardown(test_large_stores__##name, calls_setup, calls_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(are_sampled_for_an_estimate),   TEST(write_few_manifests_in_a_merge),
        TEST(but_one_when_it_is_stopped),    TEST(and_in_a_collection),
        TEST(slow_a_bulk_load_by_its_bytes), TEST(but_only_while_a_merge_runs),
    };

    pfs_log_set_level((enum pfs_log_level)(-1));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
