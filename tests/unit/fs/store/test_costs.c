/* What a fixed load costs, in counts that depend on neither the machine nor the time: the disk is
 * in memory, and nothing runs in the background. A count that leaves its range is a regression, or
 * a gain that should be recorded here. tests/sh/fs/mount/costs.t counts the kernel's requests. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/layer/layer_impl.h"
#include "fs/store/store_impl.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/tree_calls.h"

#define PAGE  8192
#define PAGES 512

static struct {
    struct calls *c;
    struct pfs_store *store;
    struct pfs_handle *table, *log;
    uint64_t ino, random, log_bytes;
    unsigned char pages[PAGES][PAGE], log_page[PAGE];
} f;

static struct pfs_store_stats stats(void)
{
    struct pfs_store_stats s;

    pfs_store_stats(f.store, &s);
    return s;
}

static void costs(const char *what, uint64_t count, uint64_t expected)
{
    print_message("# %s: %" PRIu64 "\n", what, count);
    assert_in_range(count, expected - expected / 25, expected + expected / 25);
}

static void flush(void)
{
    assert_int_equal(pfs_store_flush(f.store), 0);
}

/* Make the merges that the background task would make. */
static uint64_t runs_after_merges(void)
{
    assert_int_equal(pfs_store_compact(f.store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    return stats().runs;
}

static int setup(void **state)
{
    if (calls_setup(state))
        return -1;
    memset(&f, 0, sizeof(f));
    f.c = *state;
    f.store = f.c->x->store;
    f.ino = calls_file(f.c, PFS_ROOT_INO, "table");
    f.table = calls_open(f.c, f.ino);
    f.log = calls_open(f.c, calls_file(f.c, PFS_ROOT_INO, "log"));
    for (uint64_t i = 0; i < PAGES; i++) {
        model_page(f.pages[i], PAGE, &(struct pfs_key){.a = f.ino, .b = i}, 500, 1000);
        calls_write(f.c, f.table, f.pages[i], PAGE, i * PAGE);
    }
    flush();
    return 0;
}

static int teardown(void **state)
{
    pfs_tree_release(f.c->tree, f.table);
    pfs_tree_release(f.c->tree, f.log);
    return calls_teardown(state);
}

static void scramble(unsigned char *at, size_t len)
{
    for (size_t i = 0; i < len; i++)
        at[i] = (unsigned char)model_random(&f.random);
}

/* Like Postgres, add a record to the log's last page, change a row, and write both pages whole. */
static void transact(unsigned n)
{
    for (; n > 0; n--, f.log_bytes += 256) {
        const uint64_t page = model_random(&f.random) % PAGES, at = f.log_bytes % PAGE;

        memset(f.log_page + at, 0, PAGE - at);
        scramble(f.log_page + at, 256);
        calls_write(f.c, f.log, f.log_page, PAGE, f.log_bytes - at);
        scramble(f.pages[page] + model_random(&f.random) % 64 * 128, 100);
        calls_write(f.c, f.table, f.pages[page], PAGE, page * PAGE);
    }
}

static void age(void)
{
    for (unsigned i = 0; i < 2; i++) {
        transact(400);
        flush();
    }
}

struct reading {
    uint64_t blocks; /* each is a read of the disk, or a request to object storage */
    uint64_t unpacked_bytes;
};

/* Empty the cache, and move the layers' counts to *sum. */
static void cool(struct reading *sum)
{
    for (unsigned i = 0; i < f.store->n_runs; i++) {
        struct pfs_layer *layer = f.store->runs[i]->layers[0].layer;

        pfs_block_cache_drop(layer->cache, layer->owner, layer->footer.blocks);
        sum->blocks += pfs_layer_take_reads(layer);
        sum->unpacked_bytes += atomic_exchange(&layer->unpacked_bytes, 0);
    }
}

static void read_one(struct pfs_store *store, uint64_t page)
{
    struct pfs_page_version version;
    unsigned char got[PAGE];

    assert_int_equal(pfs_store_read_page(store, f.ino, page, PFS_LSN_MAX, got, &version), 0);
    assert_memory_equal(got, f.pages[page], PAGE);
}

/* Read each page, and empty the cache after so many. */
static struct reading read_all(struct pfs_store *store, unsigned together)
{
    struct reading sum = {0};

    cool(&(struct reading){0});
    for (uint64_t i = 0; i < PAGES; i++) {
        read_one(store, i);
        if ((i + 1) % together == 0)
            cool(&sum);
    }
    return sum;
}

static void test_costs__of_a_fresh_table(void **state)
{
    const struct reading lookups = read_all(f.store, 1), scan = read_all(f.store, PAGES);

    (void)state;
    costs("layer bytes for a page", stats().layer_bytes / PAGES, 1085);
    costs("blocks read by lookups", lookups.blocks, PAGES);
    costs("bytes decompressed for a lookup", lookups.unpacked_bytes / PAGES, 8232);
    costs("blocks read by a scan", scan.blocks, PAGES / 4);
    costs("bytes decompressed for a scanned page", scan.unpacked_bytes / PAGES, 8232);
}

static void test_costs__of_a_transaction(void **state)
{
    const struct pfs_store_stats before = stats();

    (void)state;
    age();
    costs("records", stats().commits - before.commits, 2 * 800);
    costs("journal bytes", (stats().head - before.head) / 800, 667);
    costs("layer bytes", (stats().layer_bytes - before.layer_bytes) / 800, 401);
}

static void test_costs__reads_of_an_aged_table_bring_a_merge(void **state)
{
    uint64_t bytes;

    (void)state;
    age();
    bytes = stats().layer_bytes;
    assert_int_equal(runs_after_merges(), 3);
    costs("blocks read by lookups before", read_all(f.store, 1).blocks, 1065);
    assert_int_equal(runs_after_merges(), 1);
    costs("blocks read by lookups after", read_all(f.store, 1).blocks, PAGES);
    assert_in_range(stats().layer_bytes, 0, bytes + bytes / 10);
}

static pfs_lsn backup_end;

static pfs_lsn backed_up(void *ctx, uint32_t branch)
{
    (void)ctx, (void)branch;
    return backup_end;
}

static void test_costs__but_not_of_runs_that_a_backup_has(void **state)
{
    (void)state;
    f.store->config.backed_up = backed_up;
    backup_end = stats().flushed;
    age();
    read_all(f.store, 1);
    assert_int_equal(runs_after_merges(), 3);
    assert_false(pfs_store_compact_due(f.store)); /* or the compactor would ask without end */
    costs("blocks read by lookups beside a backup", read_all(f.store, 1).blocks, 1065);

    backup_end--; /* as if the oldest run had been merged since */
    assert_int_equal(runs_after_merges(), 1);
}

static void test_costs__reads_among_as_many_writes_bring_none(void **state)
{
    (void)state;
    age();
    for (uint64_t i = 0; i < PAGES; i++) {
        cool(&(struct reading){0});
        read_one(f.store, i);
        transact(1);
    }
    assert_int_equal(runs_after_merges(), 3);

    /* Writes that are over don't stand in the way, though they aren't flushed. */
    read_all(f.store, 1);
    assert_int_equal(runs_after_merges(), 1);
}

static void test_costs__nor_do_those_of_a_view(void **state)
{
    struct pfs_store *view;

    (void)state;
    age();
    assert_int_equal(pfs_store_view_open(f.store, pfs_store_head(f.store), &view), 0);
    read_all(view, 1);
    assert_int_equal(pfs_store_close(view), 0);
    assert_int_equal(runs_after_merges(), 3);
}

static void test_costs__nor_do_those_of_a_standby(void **state)
{
    (void)state;
    age();
    f.store->config.layers_are_temporary = true;
    read_all(f.store, 1);
    assert_int_equal(runs_after_merges(), 3);
}

static void test_costs__nor_do_reads_that_seldom_meet_a_delta(void **state)
{
    (void)state;
    transact(PAGES / 4);
    flush();
    for (unsigned i = 0; i < 4; i++)
        read_all(f.store, 1);
    assert_int_equal(runs_after_merges(), 2);
}

static void test_costs__a_merge_for_reads_leaves_damage_repairable(void **state)
{
    const char *name;
    unsigned char *layer;

    (void)state;
    age();
    read_all(f.store, 1);
    name = f.store->runs[0]->layers[0].layer->name;
    layer = memio_bytes(f.store->io, name, &(size_t){0});
    layer[100] ^= 1;
    assert_int_equal(pfs_store_compact(f.store, PFS_COMPACT_NORMAL, NULL, NULL), PFS_ECORRUPT);
    assert_int_equal(f.store->damage.to, 0);
    assert_int_equal(runs_after_merges(), 3);
    layer[100] ^= 1; /* the teardown checks the tree */
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_costs__##name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(of_a_fresh_table),
        TEST(of_a_transaction),
        TEST(reads_of_an_aged_table_bring_a_merge),
        TEST(but_not_of_runs_that_a_backup_has),
        TEST(reads_among_as_many_writes_bring_none),
        TEST(nor_do_those_of_a_view),
        TEST(nor_do_those_of_a_standby),
        TEST(nor_do_reads_that_seldom_meet_a_delta),
        TEST(a_merge_for_reads_leaves_damage_repairable),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
