/* What a cold page costs once the layers' indexes are far beyond their budget. One file is opened
 * as many layers, and each has the share of the budget that 256 MiB give it in 10 TiB. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"
#include "base/parallel.h"
#include "fs/store/layer/layer_impl.h"
#include "fs/store/layer/layers.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/object_io.h"

#define PAGE        8192
#define PAGES       8192 /* 64 MiB */
#define LAYERS      512
#define SHARE_BYTES (((size_t)256 << 20) / (10 * 16384))
#define LOOKUPS     2000
#define SMALL_BYTES 8192
#define CHANGED     64 /* one page in so many has a newer version, in a run above */

static struct {
    struct pfs_io *disk, *empty_disk, *objects;
    struct pfs_layer_info table, changes;
    struct pfs_block_cache *cache;
    struct pfs_layer_indexes *indexes;
    struct pfs_layers *layers[LAYERS];
    uint64_t random;
} f;

static struct pfs_key key_of(uint64_t page)
{
    return pfs_key(PFS_KEY_PAGE, 2, page);
}

/* What the pages have in common takes a dictionary. */
static void make_page(unsigned char *out, uint64_t page, bool is_changed)
{
    const struct pfs_key key = key_of(page);

    model_page(out, PAGE, &key, 200, is_changed ? 20 : 10);
}

static void write_layer(const char *name, bool is_changed, struct pfs_layer_info *info)
{
    unsigned char page[PAGE];
    struct pfs_version v = {.kind = PFS_KIND_VALUE, .len = PAGE, .data = page};
    struct pfs_layer_writer *w;

    *info = model_info();
    info->lsn_from = is_changed ? 2000 : 1000;
    info->lsn_to = v.lsn = info->lsn_from + 1000;
    assert_int_equal(pfs_layer_writer_create(f.disk, name, info, 0, &w), 0);
    for (uint64_t i = 0; i < PAGES; i += is_changed ? CHANGED : 1) {
        v.key = key_of(i);
        make_page(page, i, is_changed);
        assert_int_equal(pfs_layer_writer_add(w, &v), 0);
    }
    assert_int_equal(pfs_layer_writer_finish(w, info), 0);
    pfs_layer_writer_destroy(w);
}

static int setup_files(void **state)
{
    (void)state;
    f.disk = memio_create();
    f.empty_disk = memio_create();
    f.objects = object_io_create(f.disk);
    write_layer("table", false, &f.table);
    write_layer("changes", true, &f.changes);
    return 0;
}

static int teardown_files(void **state)
{
    (void)state;
    f.objects->ops->destroy(f.objects);
    f.empty_disk->ops->destroy(f.empty_disk);
    f.disk->ops->destroy(f.disk);
    return 0;
}

static struct pfs_run *open_run(const char *name, const struct pfs_layer_info *info, bool is_object)
{
    const struct pfs_layer_object object = {f.objects, name};
    struct pfs_run *run = pfs_run_create(info->lsn_from, info->lsn_to, 1);
    struct pfs_run_layer *l = &run->layers[run->n++];

    *l = (struct pfs_run_layer){.first = key_of(0), .last = key_of(PAGES - 1)};
    assert_int_equal(pfs_layer_open_any(is_object ? f.empty_disk : f.disk, name,
                                        is_object ? &object : NULL, info, f.cache, &l->layer),
                     0);
    assert_int_equal(pfs_layer_load(l->layer), 0); /* as its first use does */
    return run;
}

static void open_all(size_t share_bytes, bool is_object, bool has_changes)
{
    assert_int_equal(pfs_block_cache_create(65536, &f.cache), 0);
    f.indexes = pfs_block_cache_indexes(f.cache);
    f.indexes->max_bytes = LAYERS * share_bytes;
    for (unsigned i = 0; i < LAYERS; i++) {
        struct pfs_run *runs[] = {has_changes ? open_run("changes", &f.changes, is_object) : NULL,
                                  open_run("table", &f.table, is_object)};

        f.layers[i] = pfs_layers_of_runs(runs + !has_changes, 1 + has_changes);
        pfs_run_put(runs[0]);
        pfs_run_put(runs[1]);
    }
    (void)memio_take_reads(f.disk);
}

static int close_all(void **state)
{
    (void)state;
    for (unsigned i = 0; i < LAYERS; i++)
        pfs_layers_put(f.layers[i]);
    assert_int_equal(f.indexes->bytes, 0);
    pfs_block_cache_destroy(f.cache);
    return 0;
}

/* PFS_EINVAL: the page is wrong. */
static int read_page(struct pfs_layers *layers, uint64_t page)
{
    const struct pfs_key key = key_of(page);
    struct pfs_layers_found found = {0};
    unsigned char expected[PAGE];
    unsigned touched = 0, n_runs;
    int err = layers->ops->find(layers, &key, PFS_LSN_MAX, &found, &touched);

    if (err)
        return err;
    (void)pfs_layers_runs(layers, &n_runs);
    make_page(expected, page, n_runs == 2 && page % CHANGED == 0);
    if (found.at.len != PAGE || memcmp(found.at.data, expected, PAGE) != 0)
        err = PFS_EINVAL;
    layers->ops->let_go(&found);
    return err;
}

static int read_any_page(uint64_t *random)
{
    struct pfs_layers *layers = f.layers[model_random(random) % LAYERS];

    return read_page(layers, model_random(random) % PAGES);
}

/* Returns the most that one page has cost. */
static struct memio_reads read_pages(void)
{
    struct memio_reads most = {0}, all = {0};

    for (unsigned i = 0; i < LOOKUPS; i++) {
        struct memio_reads one;

        assert_int_equal(read_any_page(&f.random), 0);
        one = memio_take_reads(f.disk);
        most = (struct memio_reads){pfs_max64(most.calls, one.calls),
                                    pfs_max64(most.bytes, one.bytes)};
        all = (struct memio_reads){all.calls + one.calls, all.bytes + one.bytes};
    }
    print_message("# for a page: %.2f reads of %" PRIu64 " bytes in all\n",
                  (double)all.calls / LOOKUPS, all.bytes / LOOKUPS);
    assert_in_range(f.indexes->bytes, 0, f.indexes->max_bytes);
    return most;
}

static void assert_two_small_reads(void)
{
    const struct memio_reads most = read_pages();

    assert_in_range(most.calls, 1, 2);
    assert_in_range(most.bytes, 1, SMALL_BYTES);
}

static void test_cold_pages__take_two_small_reads_of_a_file(void **state)
{
    (void)state;
    open_all(SHARE_BYTES, false, false);
    assert_two_small_reads();
}

/* The indexes that were loaded and dropped take 50 MiB, which must not stay with the heap. */
static void test_cold_pages__leave_no_holes_in_the_heap(void **state)
{
    const uintptr_t before = (uintptr_t)sbrk(0);

    (void)state;
    open_all(SHARE_BYTES, false, false);
    assert_in_range((uintptr_t)sbrk(0), 0, before + (8 << 20));
}

static void test_cold_pages__or_of_an_object(void **state)
{
    (void)state;
    open_all(SHARE_BYTES, true, false);
    assert_two_small_reads();
}

static void test_cold_pages__and_a_third_if_not_even_dictionaries_fit(void **state)
{
    struct memio_reads most;

    (void)state;
    open_all(SHARE_BYTES * 11 / 16, false, false);
    most = read_pages();
    assert_int_equal(most.calls, 3);
    assert_in_range(most.bytes, 1, SMALL_BYTES);
}

/* The filters of both runs were dropped. Only those of the newer one are needed, and come back. */
static void test_cold_pages__newer_runs_soon_cost_nothing(void **state)
{
    (void)state;
    open_all(2 * SHARE_BYTES, false, true);
    for (unsigned i = 0; i < 3 * LAYERS; i++)
        assert_int_equal(read_page(f.layers[i / 3], 1 + i % 3), 0);
    (void)memio_take_reads(f.disk);
    for (unsigned i = 0; i < LOOKUPS; i++)
        assert_int_equal(read_any_page(&f.random), 0);
    assert_in_range(memio_take_reads(f.disk).calls, LOOKUPS, 2 * LOOKUPS + LOOKUPS / 50);
}

static void flip(const char *name, uint64_t offset)
{
    size_t len;

    memio_bytes(f.disk, name, &len)[offset] ^= 1;
}

static struct pfs_layer *newest_layer(struct pfs_layers *layers)
{
    unsigned n;

    return pfs_layers_runs(layers, &n)[0]->layers[0].layer;
}

static void test_cold_pages__a_damaged_piece_of_the_index_is_rebuilt(void **state)
{
    uint64_t offset;
    int err;

    (void)state;
    open_all(SHARE_BYTES, false, false);
    offset = newest_layer(f.layers[0])->footer.index_offset + PFS_LAYER_INDEX_CHECKSUM;
    flip("table", offset);
    err = read_page(f.layers[0], 0);
    flip("table", offset);
    assert_int_equal(err, 0);
    assert_non_null(newest_layer(f.layers[0])->rebuilt);
}

static void test_cold_pages__a_damaged_block_costs_no_more_without_its_filter(void **state)
{
    int beside, within;

    (void)state;
    open_all(SHARE_BYTES, false, true);
    assert_null(newest_layer(f.layers[0])->filter);
    flip("changes", PFS_LAYER_HEADER_BYTES + 20);
    beside = read_page(f.layers[0], 1);
    within = read_page(f.layers[0], 0);
    flip("changes", PFS_LAYER_HEADER_BYTES + 20);
    assert_int_equal(beside, 0);
    assert_int_equal(within, PFS_ECORRUPT);
}

static int read_beside_others(void *ctx, unsigned thread)
{
    uint64_t random = thread;
    int err = 0;

    (void)ctx;
    for (unsigned i = 0; i < LOOKUPS && !err; i++) {
        struct pfs_layers *layers = f.layers[model_random(&random) % 4];

        err = i % 50 ? read_page(layers, model_random(&random) % PAGES)
                     : pfs_layer_load(newest_layer(layers));
    }
    return err;
}

static void test_cold_pages__threads_drop_what_others_are_about_to_use(void **state)
{
    (void)state;
    open_all(1, false, true);
    assert_int_equal(pfs_parallel(4, 4, read_beside_others, NULL), 0);
}

/* Keys with many versions cross the borders of blocks and of pieces. */
static void test_cold_pages__pieces_find_what_the_model_has(void **state)
{
    struct model m = model_create(5, 4000, 9000);
    struct pfs_layer_info info;
    struct pfs_layer *layer;
    size_t wrong;

    (void)state;
    open_all(1, false, false);
    assert_int_equal(model_write(&m, f.disk, "model", &info), 0);
    assert_int_equal(pfs_layer_open(f.disk, "model", &info, f.cache, &layer), 0);
    assert_int_equal(read_any_page(&f.random), 0);
    assert_true(!layer->index && layer->footer.blocks > 256);
    assert_int_equal(model_compare(&m, layer, &wrong), 0);
    assert_int_equal(wrong, 0);
    for (size_t i = 0; i < 3 * m.count; i++) {
        const struct pfs_version *v = &m.v[i / 3];
        const size_t at = model_seek(&m, &v->key, v->lsn + i % 3 - 1);
        struct pfs_layer_cursor cur;

        pfs_layer_cursor_init(&cur, layer);
        assert_int_equal(pfs_layer_cursor_seek(&cur, &v->key, v->lsn + i % 3 - 1), 0);
        assert_true(at < m.count ? cur.valid && model_same(&cur.at, &m.v[at]) : !cur.valid);
        pfs_layer_cursor_release(&cur);
    }
    assert_null(layer->index);
    pfs_layer_close(layer);
    model_release(&m);
}

#define TEST(name) cmocka_unit_test_teardown(test_cold_pages__##name, close_all)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(leave_no_holes_in_the_heap),
        TEST(take_two_small_reads_of_a_file),
        TEST(or_of_an_object),
        TEST(and_a_third_if_not_even_dictionaries_fit),
        TEST(newer_runs_soon_cost_nothing),
        TEST(a_damaged_piece_of_the_index_is_rebuilt),
        TEST(a_damaged_block_costs_no_more_without_its_filter),
        TEST(threads_drop_what_others_are_about_to_use),
        TEST(pieces_find_what_the_model_has),
    };

    pfs_log_set_level((enum pfs_log_level)(-1));
    return cmocka_run_group_tests(tests, setup_files, teardown_files);
}
