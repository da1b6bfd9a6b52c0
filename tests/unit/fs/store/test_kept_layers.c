/* Merges keep the layers of appended pages, and merge the other keys on several threads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/store/merge/compact.h"
#include "fs/store/merge/store_merge.h"
#include "tests/lib/memio.h"
#include "tests/lib/reclaiming.h"
#include "tests/sim/rng.h"

#define PAGE        512
#define LAYER_BYTES 16384
#define APPENDED    40 /* pages of each of two files, for each flush */
#define WRITES_MAX  30000

enum { TABLE = 2, INDEX = 3, LOG = 4 };

struct write {
    uint64_t ino, block;
    pfs_lsn lsn;
};

struct world {
    struct pfs_io *io;
    struct pfs_store_config config;
    struct pfs_store *store;
    struct rng rng;
    uint64_t size; /* of the table and of the log, in pages */
    unsigned n;
    struct write writes[WRITES_MAX];
};

static void open_store(struct world *w)
{
    assert_int_equal(pfs_store_open(&w->config, &w->store), 0);
}

static struct world *begin(unsigned threads)
{
    struct world *w = calloc(1, sizeof(*w));

    assert_non_null(w);
    w->io = memio_create();
    w->rng = rng_make(1);
    w->config = (struct pfs_store_config){.io = w->io,
                                          .dir = "b",
                                          .branch_id = 1,
                                          .page_size = PAGE,
                                          .layer_bytes = LAYER_BYTES,
                                          .threads = threads,
                                          .mark_ns = UINT64_MAX,
                                          .segment_bytes = 65536};
    assert_int_equal(w->io->ops->mkdir(w->io, "b"), 0);
    assert_int_equal(pfs_store_create(&w->config), 0);
    open_store(w);
    return w;
}

/* The contents of a page follow from the number of its write. */
static void fill(unsigned char *page, unsigned number)
{
    struct rng rng = rng_make(number);

    for (unsigned i = 0; i < PAGE; i += 8)
        pfs_put64(page + i, rng_next(&rng) | UINT64_C(1) << 63);
}

static void write_page(struct world *w, uint64_t ino, uint64_t block)
{
    unsigned char page[PAGE];
    const struct pfs_entry entry = {.key = pfs_key(PFS_KEY_PAGE, ino, block),
                                    .kind = PFS_KIND_VALUE,
                                    .len = PAGE,
                                    .data = page};
    pfs_lsn lsn;

    assert_true(w->n < WRITES_MAX);
    fill(page, w->n);
    assert_int_equal(pfs_store_commit(w->store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
    w->writes[w->n++] = (struct write){ino, block, lsn};
}

/* As in a load: a table and a log grow, the log's last page is written again, and an index is
 * changed at random. */
static void load(struct world *w, unsigned flushes)
{
    for (; flushes > 0; flushes--) {
        if (w->size > 0)
            write_page(w, LOG, w->size - 1);
        for (unsigned i = 0; i < APPENDED; i++, w->size++) {
            write_page(w, TABLE, w->size);
            write_page(w, LOG, w->size);
            if (i % 4 == 0)
                write_page(w, INDEX, 2 * rng_below(&w->rng, 100));
        }
        assert_int_equal(pfs_store_flush(w->store), 0);
    }
}

static int merge(struct world *w)
{
    return pfs_store_compact(w->store, PFS_COMPACT_NORMAL, NULL, NULL);
}

/* Every write from number `first` on can be read at its LSN, and all layers are intact. */
static void check(struct world *w, unsigned first)
{
    for (unsigned i = first; i < w->n; i++) {
        const struct write *x = &w->writes[i];
        unsigned char got[PAGE], want[PAGE];
        struct pfs_page_version version;

        fill(want, i);
        assert_int_equal(pfs_store_read_page(w->store, x->ino, x->block, x->lsn, got, &version), 0);
        assert_int_equal(version.lsn, x->lsn);
        assert_memory_equal(got, want, PAGE);
    }
    assert_int_equal(pfs_store_verify(w->store, NULL, NULL), 0);
}

static int count_file(void *count, const char *name)
{
    (void)name;
    ++*(size_t *)count;
    return 0;
}

/* Check the writes, also after a crash, and that no file is left over. */
static void end(struct world *w, unsigned first)
{
    size_t files = 0;

    check(w, first);
    assert_int_equal(w->io->ops->list(w->io, "b/layers", count_file, &files), 0);
    assert_int_equal(files, pfs_manifest_layers(&w->store->manifest));
    pfs_store_abandon(w->store);
    open_store(w);
    check(w, first);
    pfs_store_abandon(w->store);
    w->io->ops->destroy(w->io);
    free(w);
}

static uint64_t layer_of(const struct world *w, uint64_t ino, uint64_t block)
{
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, block);

    return pfs_run_layer_of(w->store->runs[w->store->n_runs - 1], &key)->number;
}

static bool has_kept_layers(const struct world *w)
{
    const struct pfs_manifest *m = &w->store->manifest;

    for (const struct pfs_manifest_run *run = m->runs; run < m->runs + m->n_runs; run++)
        for (unsigned i = 0; i < run->n_layers; i++)
            if (pfs_manifest_layer_is_kept(run, &run->layers[i]))
                return true;
    return false;
}

static void test_kept_layers__appended_pages_are_written_once(void **state)
{
    for (unsigned threads = 1; threads <= 16; threads *= 4) {
        struct world *w = begin(threads);
        uint64_t table, log;

        load(w, 1);
        table = layer_of(w, TABLE, 10);
        log = layer_of(w, LOG, 10);
        for (unsigned i = 1; i < 64; i++) {
            load(w, 1);
            assert_int_equal(merge(w), 0);
        }
        assert_int_equal(w->store->n_runs, 1);
        assert_int_equal(layer_of(w, TABLE, 10), table);
        assert_int_equal(layer_of(w, LOG, 10), log);
        /* The index has a ninth of the writes. */
        assert_true(w->store->merged_bytes_kept > 5 * w->store->merged_bytes_in);
        assert_true(w->store->merge_busy_ns > 0 && w->store->flush_busy_ns > 0);
        end(w, 0);
    }
    (void)state;
}

/* Each file's last page is written first, and the flushes come in the middle of files. */
static void test_kept_layers__so_are_the_files_of_postgres_wal(void **state)
{
    enum { FILE_PAGES = 8, FLUSH_PAGES = 10 * FILE_PAGES + 3 };
    struct world *w = begin(4);

    (void)state;
    for (unsigned i = 0; i < 4 * FLUSH_PAGES; i++) {
        if (i % FILE_PAGES == 0)
            write_page(w, LOG + i / FILE_PAGES, FILE_PAGES - 1);
        write_page(w, LOG + i / FILE_PAGES, i % FILE_PAGES);
        if ((i + 1) % FLUSH_PAGES == 0)
            assert_int_equal(pfs_store_flush(w->store), 0);
    }
    assert_int_equal(merge(w), 0);
    assert_true(w->store->merged_bytes_kept > 8 * w->store->merged_bytes_in);
    end(w, 0);
}

static void test_kept_layers__one_with_a_rewritten_page_is_merged(void **state)
{
    struct world *w = begin(4);
    uint64_t table, log;

    (void)state;
    load(w, 1);
    table = layer_of(w, TABLE, 10);
    log = layer_of(w, LOG, 10);
    write_page(w, TABLE, 20);
    load(w, 3);
    assert_int_equal(merge(w), 0);
    assert_int_not_equal(layer_of(w, TABLE, 10), table);
    assert_int_equal(layer_of(w, LOG, 10), log);
    end(w, 0);
}

static void test_kept_layers__after_the_horizon_only_those_without_garbage_stay(void **state)
{
    struct world *w = begin(4);
    uint64_t table, log;
    unsigned first;

    (void)state;
    for (uint64_t block = 0; block < APPENDED; block++)
        write_page(w, LOG, block);
    load(w, 1);
    table = layer_of(w, TABLE, 10);
    log = layer_of(w, LOG, 10);
    assert_int_equal(
        pfs_store_set_retain(w->store, &(struct pfs_retain){.horizon = pfs_store_head(w->store)}),
        0);
    first = w->n;
    for (unsigned i = 0; i < 3; i++) {
        load(w, 4);
        assert_int_equal(merge(w), 0);
    }
    assert_int_equal(w->store->n_runs, 1);
    assert_int_equal(layer_of(w, TABLE, 10), table);
    assert_int_not_equal(layer_of(w, LOG, 10), log);
    end(w, first);
}

static void test_kept_layers__a_full_compaction_leaves_the_older_format(void **state)
{
    struct world *w = begin(4);

    (void)state;
    load(w, 4);
    assert_false(has_kept_layers(w));
    assert_int_equal(merge(w), 0);
    assert_true(has_kept_layers(w));
    assert_int_equal(pfs_store_compact(w->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_false(has_kept_layers(w));
    end(w, 0);
}

static void test_kept_layers__one_that_is_collected_gets_the_lsns_of_its_run(void **state)
{
    struct world *w = begin(4);
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, LOG, 10);
    const struct pfs_run *run;

    (void)state;
    load(w, 4);
    assert_int_equal(merge(w), 0);
    for (uint64_t block = 0; block < 10; block++)
        write_page(w, LOG, block);
    assert_int_equal(pfs_store_flush(w->store), 0);
    assert_int_equal(
        pfs_store_set_retain(w->store, &(struct pfs_retain){.horizon = pfs_store_head(w->store)}),
        0);
    assert_int_equal(collect_in_place(w->store), 0);
    run = w->store->runs[1];
    assert_int_equal(pfs_layer_info(pfs_run_find(run, &key))->lsn_to, run->to);
    end(w, w->n - 1);
}

static void test_kept_layers__damage_that_was_found_is_not_kept_and_forgotten(void **state)
{
    struct world *w = begin(4);
    char name[256];
    size_t len;

    (void)state;
    load(w, 4);
    pfs_manifest_layer_name(name, "b", layer_of(w, LOG, 10));
    memio_bytes(w->io, name, &len)[100] ^= 1;
    assert_int_equal(merge_without_loss(w->store), PFS_ECORRUPT);
    w->store->damage.tried_ns -= UINT64_C(7) * 3600 * 1000000000; /* the retry is due */
    assert_int_equal(merge(w), PFS_ECORRUPT);
    memio_bytes(w->io, name, &len)[100] ^= 1;
    end(w, 0);
}

static void test_kept_layers__dropping_a_failed_result_spares_them(void **state)
{
    struct world *w = begin(4);
    struct pfs_manifest without_runs;

    (void)state;
    load(w, 4);
    assert_int_equal(merge(w), 0);
    /* As after a failed write that has reached the disk, the manifest there doesn't name them. */
    without_runs = w->store->manifest;
    without_runs.n_runs = 0;
    without_runs.flushed = without_runs.start;
    assert_int_equal(pfs_manifest_write(w->io, "b", &without_runs), 0);
    for (unsigned i = 0; i < w->store->manifest.runs[0].n_layers; i++) {
        struct pfs_manifest_run one = w->store->manifest.runs[0];

        one.layers += i;
        one.n_layers = 1;
        if (pfs_manifest_layer_is_kept(&one, one.layers))
            assert_int_equal(pfs_store_drop_unnamed(w->store, &one, 0, PFS_EIO), PFS_EIO);
    }
    assert_int_equal(pfs_manifest_write(w->io, "b", &w->store->manifest), 0);
    end(w, 0);
}

/* With PFS_ENOSPC the merge is discarded, which must spare the kept layers. After another error it
 * is continued, by this store or by the next one. */
static void test_kept_layers__survive_a_merge_that_fails_anywhere(void **state)
{
    bool has_failed = true;
    unsigned at;

    (void)state;
    pfs_log_set_level(PFS_LOG_ERROR);
    for (at = 3; has_failed; at++) {
        struct world *w = begin(at % 2 ? 1 : 4);
        int err;

        load(w, 4);
        memio_fail_at(w->io, at / 3, at % 3 == 0 ? PFS_ENOSPC : PFS_EIO, false);
        err = merge(w);
        has_failed = memio_failed(w->io) || at % 2;
        memio_fail_at(w->io, 0, 0, false);
        check(w, 0);
        if (!err || at % 3 == 1) { /* this also removes a file whose deletion has failed */
            pfs_store_abandon(w->store);
            open_store(w);
        }
        assert_int_equal(merge(w), 0);
        assert_int_equal(w->store->n_runs, 1);
        end(w, 0);
    }
    assert_true(at > 200);
}

static void test_kept_layers__threads_split_a_merge_into_full_layers(void **state)
{
    struct world *w = begin(16);
    const struct pfs_run *run;

    (void)state;
    w->store->config.layer_bytes = 1 << 19;
    for (unsigned i = 1; i <= 24000; i++) {
        write_page(w, INDEX, 2 * rng_below(&w->rng, 5000));
        if (i % 6000 == 0)
            assert_int_equal(pfs_store_flush(w->store), 0);
    }
    assert_int_equal(merge(w), 0);
    run = w->store->runs[0];
    assert_int_equal(w->store->n_runs, 1);
    assert_in_range(run->raw_bytes / run->n, 3 << 17, 5 << 17);
    end(w, 0);
}

static void test_kept_layers__small_ones_are_joined_in_a_branch_with_very_many(void **state)
{
    (void)state;
    assert_true(pfs_compact_may_keep(256 << 20, 5, 128 << 20, 30000));
    assert_false(pfs_compact_may_keep(256 << 20, 5, 128 << 20, 40000));
    assert_true(pfs_compact_may_keep(1 << 30, 9, 128 << 20, 40000));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_kept_layers__appended_pages_are_written_once),
        cmocka_unit_test(test_kept_layers__so_are_the_files_of_postgres_wal),
        cmocka_unit_test(test_kept_layers__one_with_a_rewritten_page_is_merged),
        cmocka_unit_test(test_kept_layers__after_the_horizon_only_those_without_garbage_stay),
        cmocka_unit_test(test_kept_layers__a_full_compaction_leaves_the_older_format),
        cmocka_unit_test(test_kept_layers__one_that_is_collected_gets_the_lsns_of_its_run),
        cmocka_unit_test(test_kept_layers__damage_that_was_found_is_not_kept_and_forgotten),
        cmocka_unit_test(test_kept_layers__dropping_a_failed_result_spares_them),
        cmocka_unit_test(test_kept_layers__survive_a_merge_that_fails_anywhere),
        cmocka_unit_test(test_kept_layers__threads_split_a_merge_into_full_layers),
        cmocka_unit_test(test_kept_layers__small_ones_are_joined_in_a_branch_with_very_many),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
