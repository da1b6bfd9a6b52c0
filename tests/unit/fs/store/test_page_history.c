/* Pages that are written again are journaled and kept as differences, even if they aren't cached,
 * and reading them takes few blocks of layers. */
#include <fcntl.h>
#include <linux/falloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/delta.h"
#include "fs/store/layer/layer_impl.h"
#include "fs/store/merge/retain.h"
#include "fs/store/store_impl.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/reclaiming.h"
#include "tests/lib/tree_calls.h"

#define PAGE  8192
#define PAGES 24

/* A file of pages that can't be compressed, and what it must hold. */
static struct {
    struct calls *c;
    struct pfs_store *store;
    struct pfs_handle *h;
    uint64_t ino, random;
    unsigned char pages[PAGES][PAGE];
} f;

static void scramble(unsigned char *at, size_t len)
{
    for (size_t i = 0; i < len; i++)
        at[i] ^= (unsigned char)(1 + model_random(&f.random) % 255);
}

static int setup(void **state)
{
    if (calls_setup(state))
        return -1;
    f.c = *state;
    f.store = f.c->x->store;
    f.ino = calls_file(f.c, PFS_ROOT_INO, "f");
    f.h = calls_open(f.c, f.ino);
    scramble((unsigned char *)f.pages, sizeof(f.pages));
    calls_write(f.c, f.h, f.pages, sizeof(f.pages), 0);
    return 0;
}

static int teardown(void **state)
{
    pfs_tree_release(f.c->tree, f.h);
    return calls_teardown(state);
}

static struct pfs_store_stats stats(void)
{
    struct pfs_store_stats s;

    pfs_store_stats(f.store, &s);
    return s;
}

/* The number of times that a block of a layer was needed. */
static uint64_t blocks_used(void)
{
    return stats().cache_hits + stats().cache_misses;
}

/* As if other files had taken the place of this one's pages in the cache. */
static void uncache(void)
{
    f.h->inode->epoch = pfs_recent_epoch(f.c->tree->recent);
}

/* Check a page at an LSN, and return how it is stored. */
static struct pfs_page_version expect(uint64_t block, pfs_lsn lsn, const void *want)
{
    struct pfs_page_version version;
    unsigned char got[PAGE];

    if (pfs_store_read_page(f.store, f.ino, block, lsn, got, &version))
        fail_msg("read: %s", pfs_err_message());
    assert_memory_equal(got, want, PAGE);
    return version;
}

static struct pfs_page_version newest(uint64_t block)
{
    return expect(block, PFS_LSN_MAX, f.pages[block]);
}

/* Change so many bytes of a page, and write all of it. */
static void change(uint64_t block, size_t len)
{
    scramble(f.pages[block] + model_random(&f.random) % (PAGE - len), len);
    calls_write(f.c, f.h, f.pages[block], PAGE, block * PAGE);
}

/* Shift most of a page, as pruning does. */
static void shift(uint64_t block)
{
    memmove(f.pages[block] + 500, f.pages[block] + 372, 7000);
    change(block, 20);
}

static void change_all(size_t len)
{
    uncache();
    for (uint64_t block = 0; block < PAGES; block++)
        change(block, len);
}

static void flush(void)
{
    assert_int_equal(pfs_store_flush(f.store), 0);
}

/* Flush, and let nothing be in memory from now on. */
static void flush_cold(void)
{
    flush();
    uncache();
    memio_cold(f.c->x->io, true);
    for (unsigned i = 0; i < f.store->n_runs; i++)
        pfs_block_cache_drop(f.store->cache, f.store->runs[i]->layers[0].layer->owner,
                             f.store->runs[i]->layers[0].layer->footer.blocks);
}

static void merge(void)
{
    assert_int_equal(pfs_store_compact(f.store, PFS_COMPACT_FULL, NULL, NULL), 0);
}

/* As on a disk that has no room for a merge. */
static void collect(const struct pfs_retain *retain)
{
    assert_int_equal(pfs_store_set_retain(f.store, retain), 0);
    assert_int_equal(collect_in_place(f.store), 0);
}

static void each_page_takes_one_block(void)
{
    for (uint64_t block = 0; block < PAGES; block++) {
        const uint64_t before = blocks_used();

        newest(block);
        assert_int_equal(blocks_used() - before, 1);
    }
}

static void test_page_history__the_journal_has_the_base(void **state)
{
    const uint64_t before = stats().payload_bytes;

    (void)state;
    for (unsigned i = 0; i < 3; i++)
        change_all(100);
    assert_int_equal(stats().delta_bases, 3 * PAGES);
    assert_in_range(stats().payload_bytes - before, 0, 3 * PAGES * 300);
    assert_int_equal(newest(0).depth, 3);
    flush();
    each_page_takes_one_block();
}

static void test_page_history__chains_end(void **state)
{
    (void)state;
    for (unsigned i = 1; i <= PFS_DELTA_DEPTH_MAX + 1; i++) {
        uncache();
        change(0, 10);
        assert_int_equal(newest(0).kind == PFS_KIND_DELTA, i <= PFS_DELTA_DEPTH_MAX);
    }
    for (unsigned i = 1; i <= 7; i++) { /* long deltas: sooner */
        uncache();
        change(1, 3000);
        assert_int_equal(newest(1).kind == PFS_KIND_DELTA, i < 7);
    }
}

/* The write doesn't wait for the disk. The merge finds the difference. */
static void test_page_history__cold_layers_are_left_to_merges(void **state)
{
    unsigned char first[PAGE];
    pfs_lsn lsn = pfs_store_head(f.store);

    (void)state;
    memcpy(first, f.pages[3], PAGE);
    for (unsigned i = 0; i < 4; i++) {
        flush_cold();
        change_all(100);
        assert_int_equal(newest(3).kind, PFS_KIND_VALUE);
        if (i % 2)
            merge();
    }
    assert_in_range(stats().layer_raw_bytes, 0, PAGES * (PAGE + 4 * 400));
    assert_int_equal(expect(3, lsn, first).kind, PFS_KIND_VALUE);
    each_page_takes_one_block();

    /* When the history goes, so does the base. */
    assert_int_equal(
        pfs_store_set_retain(f.store, &(struct pfs_retain){.horizon = pfs_store_head(f.store)}), 0);
    merge();
    assert_int_equal(newest(3).kind, PFS_KIND_VALUE);
}

static void test_page_history__a_chain_spans_few_layers(void **state)
{
    (void)state;
    for (unsigned i = 1; i <= 2 * PFS_DELTA_LAYERS_MAX; i++) {
        flush();
        uncache();
        change(0, 10);
        assert_int_equal(newest(0).kind == PFS_KIND_DELTA, i % PFS_DELTA_LAYERS_MAX != 0);
    }
}

/* That holds for a base in a layer, and for a cached one. */
static void test_page_history__shifted_bytes_become_moves(void **state)
{
    uint64_t before;

    (void)state;
    flush();
    before = stats().payload_bytes;
    shift(2);
    shift(2);
    assert_in_range(stats().payload_bytes - before, 0, 500);
    merge();
    assert_int_equal(newest(2).kind, PFS_KIND_DELTA);
}

/* The deltas that expire are folded into the newest, which stays based on the large run. */
static void test_page_history__small_runs_merge_into_a_small_one(void **state)
{
    (void)state;
    flush();
    for (unsigned block = 0; block < 4; block++) {
        for (unsigned i = 0; i < 4; i++)
            change(block, 500);
        flush();
    }
    assert_int_equal(
        pfs_store_set_retain(f.store, &(struct pfs_retain){.horizon = pfs_store_head(f.store)}), 0);
    assert_int_equal(pfs_store_compact(f.store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    assert_int_equal(stats().runs, 2);
    assert_true(stats().merged_bytes_out < stats().merged_bytes_in);
    for (unsigned block = 0; block < 4; block++)
        assert_int_equal(newest(block).kind, PFS_KIND_DELTA);
}

static void test_page_history__unrelated_writes_stop_searching(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 10; i++)
        change_all(PAGE - 1);
    assert_in_range(stats().delta_bases, 1, 2 * PAGES);
    change_all(10);
    assert_int_equal(newest(PAGES - 1).kind, PFS_KIND_DELTA);
}

/* A write calls this where a quota would delay it. A read that took its lock would never return. */
static int read_meanwhile(void *before, uint32_t branch)
{
    unsigned char got[2 * PAGE];
    size_t len;

    (void)branch;
    assert_int_equal(pfs_file_read(f.c->tree, f.h, got, sizeof(got), (PAGES - 1) * PAGE, &len), 0);
    assert_int_equal(len, PAGE);
    assert_memory_equal(got, before, PAGE);
    f.store->config.may_grow = NULL;
    return 0;
}

static void test_page_history__a_held_write_blocks_no_read(void **state)
{
    (void)state;
    f.store->config.may_grow = read_meanwhile;
    f.store->config.ctx = f.pages[PAGES - 1];
    calls_write(f.c, f.h, f.pages, 2 * PAGE, (PAGES - 1) * PAGE);
    assert_true(!f.store->config.may_grow);
    expect(PAGES, PFS_LSN_MAX, f.pages[1]);
}

static void test_page_history__long_chains_are_cut_to_fit_a_block(void **state)
{
    (void)state;
    for (unsigned i = 0; i < PFS_DELTA_DEPTH_SPARE; i++) {
        flush_cold();
        change_all(4000);
    }
    merge();
    assert_int_equal(newest(0).kind, PFS_KIND_DELTA);
    each_page_takes_one_block();
}

/* All history of a page is what its newest version is based on. */
static void test_page_history__a_full_disk_gets_rid_of_chains(void **state)
{
    unsigned char first[PAGE];
    pfs_lsn pin = pfs_store_head(f.store);

    (void)state;
    memcpy(first, f.pages[3], PAGE);
    for (unsigned i = 0; i < 6; i++)
        change_all(3000);
    merge();
    assert_in_range(stats().layer_raw_bytes, PAGES * 3 * PAGE, UINT64_MAX);
    collect(&(struct pfs_retain){.horizon = pfs_store_head(f.store), .pins = &pin, .n_pins = 1});
    assert_in_range(stats().layer_raw_bytes, 0, PAGES * 2 * (PAGE + 200));
    expect(3, pin, first);

    flush_cold();
    change_all(3000);
    memio_cold(f.c->x->io, false);
    for (unsigned i = 0; i < 2; i++)
        change_all(3000);
    flush();
    change(PAGES - 1, 10); /* based on the layer's */
    collect(&(struct pfs_retain){.horizon = pfs_store_head(f.store)});
    assert_in_range(stats().layer_raw_bytes, 0, PAGES * (PAGE + 200));
    each_page_takes_one_block();
}

/* The writer has the page in its cache, and doesn't learn that a merge has made a chain of it. */
static void test_page_history__merges_leave_space_for_the_writer(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2 * PFS_DELTA_DEPTH_MAX; i++) {
        flush_cold();
        change(0, 10);
    }
    merge();
    assert_int_equal(newest(0).kind, PFS_KIND_DELTA);
    for (unsigned i = 0; i < 2 * PFS_DELTA_DEPTH_MAX; i++) {
        change(0, 10);
        newest(0);
    }
    merge();
    newest(0);
}

static void test_page_history__truncated_pages_and_holes_are_no_base(void **state)
{
    const int punch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;

    (void)state;
    assert_int_equal(pfs_file_fallocate(f.c->tree, f.h, punch, 0, PAGE, false), 0);
    calls_truncate(f.c, f.ino, 3 * PAGE - 1);
    calls_truncate(f.c, f.ino, 4 * PAGE);
    for (uint64_t block = 0; block < 4; block++) {
        change(block, 10);
        assert_int_equal(newest(block).kind, block == 1 ? PFS_KIND_DELTA : PFS_KIND_VALUE);
    }
}

static void test_page_history__an_unreadable_base_fails_no_write(void **state)
{
    (void)state;
    memio_fail_at(f.c->x->io, 1, PFS_EIO, false);
    change(0, 10);
    assert_true(memio_failed(f.c->x->io));
    assert_int_equal(newest(0).kind, PFS_KIND_VALUE);
}

/* As Postgres does with a segment of WAL that it reuses. */
static void test_page_history__overwriting_a_log_reads_little(void **state)
{
    (void)state;
    scramble((unsigned char *)f.pages, sizeof(f.pages));
    calls_write(f.c, f.h, f.pages, sizeof(f.pages), 0);
    assert_int_equal(stats().delta_bases, 1);
    memset(f.pages[0] + 200, 0, PAGE - 200);
    calls_write(f.c, f.h, f.pages[0], PAGE, 0);
    assert_int_equal(stats().delta_bases, 1);
    assert_int_equal(newest(0).depth, 0);
}

static uint64_t below(uint64_t n)
{
    return model_random(&f.random) % n;
}

/* Compare the file at an LSN, as a tree shows it. */
static void expect_file(pfs_lsn lsn, const void *want)
{
    static unsigned char got[sizeof(f.pages)];
    struct pfs_tree_config config = {.branch_id = 1};
    struct pfs_handle *h;
    struct pfs_tree *tree;
    size_t len;

    assert_int_equal(pfs_store_view_open(f.store, lsn, &config.store), 0);
    assert_int_equal(pfs_tree_open(&config, &tree), 0);
    assert_int_equal(pfs_tree_open_file(tree, f.ino, O_RDONLY, &h), 0);
    if (pfs_file_read(tree, h, got, sizeof(got), 0, &len))
        fail_msg("read: %s", pfs_err_message());
    assert_int_equal(len, sizeof(got));
    assert_true(memcmp(got, want, len) == 0);
    pfs_tree_release(tree, h);
    pfs_tree_close(tree);
    assert_int_equal(pfs_store_close(config.store), 0);
}

/* Most changes go to the last few pages, which get long chains. The file keeps its size. */
static void change_somehow(void)
{
    const int punch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    const uint64_t what = below(200), off = sizeof(f.pages) - 1 - below(1 + below(8 * PAGE));
    const size_t left = sizeof(f.pages) - off, len = 1 + below(left < PAGE ? left : PAGE);
    unsigned char *at = (unsigned char *)f.pages + off;

    if (below(3) == 0)
        uncache();
    if (what == 0) {
        calls_truncate(f.c, f.ino, off);
        calls_truncate(f.c, f.ino, sizeof(f.pages));
        memset(at, 0, left);
    } else if (what < 3) {
        assert_int_equal(pfs_file_fallocate(f.c->tree, f.h, punch, off, left, false), 0);
        memset(at, 0, left);
    } else if (what < 20) {
        scramble(at, len);
        calls_write(f.c, f.h, at, len, off);
    } else if (what >= 150) {
        shift(off / PAGE);
    } else {
        change(off / PAGE, what < 50 ? 3000 : 20);
    }
}

/* Everything at once, with two snapshots that are replaced now and then. */
static void test_page_history__random(void **state)
{
    static unsigned char kept[2][sizeof(f.pages)];
    pfs_lsn pins[2] = {0};
    struct pfs_retain retain = {.pins = pins};

    (void)state;
    for (unsigned round = 0; round < 150; round++) {
        for (uint64_t n = 1 + below(40); n > 0; n--)
            change_somehow();
        if (round < 2 || below(8) == 0) {
            memcpy(kept[0], kept[1], sizeof(kept[0]));
            memcpy(kept[1], f.pages, sizeof(kept[1]));
            pins[0] = pins[1];
            pins[1] = pfs_store_head(f.store);
            retain.n_pins = pins[0] ? 2 : 0;
        }
        memio_cold(f.c->x->io, below(4) == 0);
        if (below(4))
            flush();
        if (round >= 2 && below(6) == 0) {
            retain.horizon = pfs_store_head(f.store);
            collect(&retain);
        }
        if (below(16) == 0)
            merge();
        else if (below(2))
            assert_int_equal(pfs_store_compact(f.store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
        expect_file(pfs_store_head(f.store), f.pages);
        for (size_t i = 0; i < retain.n_pins; i++)
            expect_file(pins[i], kept[i]);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_page_history__##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_journal_has_the_base),
        TEST(chains_end),
        TEST(cold_layers_are_left_to_merges),
        TEST(a_chain_spans_few_layers),
        TEST(shifted_bytes_become_moves),
        TEST(small_runs_merge_into_a_small_one),
        TEST(unrelated_writes_stop_searching),
        TEST(a_held_write_blocks_no_read),
        TEST(long_chains_are_cut_to_fit_a_block),
        TEST(a_full_disk_gets_rid_of_chains),
        TEST(merges_leave_space_for_the_writer),
        TEST(truncated_pages_and_holes_are_no_base),
        TEST(an_unreadable_base_fails_no_write),
        TEST(overwriting_a_log_reads_little),
        TEST(random),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
