/* Merges beside writers and readers, and thousands of layers on few descriptors. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/log.h"
#include "fs/store/layer/file_pool.h"
#include "fs/store/store_impl.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/sparse.h"

#define PAGE   4096
#define INOS   4
#define BLOCKS 64

struct world {
    struct pfs_io *io;
    struct pfs_store *store;
    pthread_rwlock_t kept_lock; /* readers hold it while they read what must be kept */
    pfs_lsn kept;               /* guarded by kept_lock: all from here on can be read */
    atomic_bool stop;
    atomic_uint reads, wrong;
};

static struct pfs_store_config config_of(struct world *w, bool background)
{
    return (struct pfs_store_config){.io = w->io,
                                     .dir = "branches/1",
                                     .uuid = "0123456789abcde",
                                     .branch_id = 1,
                                     .page_size = PAGE,
                                     .background = background,
                                     .flush_journal_bytes = 65536,
                                     .cache_bytes = 262144,
                                     .layer_bytes = 65536,
                                     .segment_bytes = 65536};
}

static int setup(void **state)
{
    struct world *w = calloc(1, sizeof(*w));
    struct pfs_store_config config;
    pthread_rwlockattr_t attr;

    if (!w)
        return -1;
    w->io = memio_create();
    pthread_rwlockattr_init(&attr); /* readers that never rest would keep the writer out */
    pthread_rwlockattr_setkind_np(&attr, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&w->kept_lock, &attr);
    pthread_rwlockattr_destroy(&attr);
    config = config_of(w, false);
    if (w->io->ops->mkdir(w->io, "branches") || w->io->ops->mkdir(w->io, "branches/1") ||
        pfs_store_create(&config))
        return -1;
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;

    pthread_rwlock_destroy(&w->kept_lock);
    w->io->ops->destroy(w->io);
    free(w);
    return 0;
}

/* A page says which it is and at which LSN it was written before: all of a record agree on that. */
static int write_some(struct world *w, uint64_t *random)
{
    static unsigned char pages[4][PAGE];
    struct pfs_entry entries[4];
    uint64_t stamp = pfs_store_head(w->store);
    pfs_lsn lsn;

    for (unsigned i = 0; i < 4; i++) {
        uint64_t ino = 1 + i, block = model_random(random) % BLOCKS;

        memset(pages[i], (int)(stamp >> 4), sizeof(pages[i]));
        pfs_put64(pages[i], ino);
        pfs_put64(pages[i] + 8, block);
        pfs_put64(pages[i] + 16, stamp);
        entries[i] = (struct pfs_entry){.key = pfs_key(PFS_KEY_PAGE, ino, block),
                                        .kind = PFS_KIND_VALUE,
                                        .len = PAGE,
                                        .data = pages[i]};
    }
    return pfs_store_commit(w->store, PFS_OP_WRITE, entries, 4, &lsn);
}

/* Random pages at random LSNs that are kept: each is whole and no younger than the LSN. */
static void *reader(void *arg)
{
    struct world *w = arg;
    uint64_t random = (uintptr_t)&random;
    unsigned char page[PAGE];

    while (!w->stop) {
        uint64_t ino = 1 + model_random(&random) % INOS, block = model_random(&random) % BLOCKS;
        struct pfs_page_version version;
        pfs_lsn lsn;
        int err;

        pthread_rwlock_rdlock(&w->kept_lock);
        lsn = w->kept + model_random(&random) % (pfs_store_head(w->store) - w->kept + 1);
        err = pfs_store_read_page(w->store, ino, block, lsn, page, &version);
        pthread_rwlock_unlock(&w->kept_lock);
        if (err) {
            w->wrong++;
        } else if (version.lsn) {
            bool good = version.lsn <= lsn && pfs_get64(page) == ino &&
                        pfs_get64(page + 8) == block && pfs_get64(page + 16) < version.lsn &&
                        page[24] == (unsigned char)(pfs_get64(page + 16) >> 4) &&
                        page[PAGE - 1] == page[24];

            w->wrong += !good;
        }
        if (++w->reads > 3000) /* merges get only the time that others leave */
            usleep(1000);
    }
    return NULL;
}

static void test_store_merging__beside_writers_and_readers(void **state)
{
    struct world *w = *state;
    struct pfs_store_config config = config_of(w, true);
    struct pfs_store_stats stats;
    uint64_t random = 9;
    pthread_t threads[3];

    assert_int_equal(pfs_store_open(&config, &w->store), 0);
    w->kept = pfs_store_head(w->store);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, reader, w), 0);
    for (unsigned i = 0;; i++) {
        assert_int_equal(write_some(w, &random), 0);
        if (i % 300 == 299) { /* history from here on */
            struct pfs_retain r = {.horizon = pfs_store_head(w->store)};

            pthread_rwlock_wrlock(&w->kept_lock);
            w->kept = r.horizon;
            pthread_rwlock_unlock(&w->kept_lock);
            assert_int_equal(pfs_store_set_retain(w->store, &r), 0);
        }
        pfs_store_stats(w->store, &stats);
        if (stats.merges >= 3 && w->reads > 3000)
            break;
    }
    w->stop = true;
    for (unsigned i = 0; i < 3; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(w->wrong, 0);
    assert_int_equal(pfs_store_close(w->store), 0);
    assert_int_equal(pfs_store_open(&config, &w->store), 0);
    assert_int_equal(pfs_store_verify(w->store, NULL, NULL), 0);
    assert_int_equal(pfs_store_close(w->store), 0);
}

static void *asker(void *arg)
{
    struct world *w = arg;

    while (!w->stop)
        w->reads += pfs_store_compact_due(w->store);
    return NULL;
}

/* Who asks holds no lock: the merge that he hears of may have runs that his view doesn't. */
static void test_store_merging__asked_for_while_another_begins(void **state)
{
    struct world *w = *state;
    struct pfs_store_config config = config_of(w, false);
    uint64_t random = 9;
    pthread_t thread;

    assert_int_equal(pfs_store_open(&config, &w->store), 0);
    assert_int_equal(pthread_create(&thread, NULL, asker, w), 0);
    for (unsigned i = 0; i < 100; i += SPARSE) {
        assert_int_equal(write_some(w, &random), 0);
        assert_int_equal(pfs_store_compact(w->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    }
    w->stop = true;
    pthread_join(thread, NULL);
    assert_int_equal(pfs_store_close(w->store), 0);
}

/* One full compaction into thousands of layers; reading them all keeps only some open. */
static void test_store_merging__many_layers_few_descriptors(void **state)
{
    struct world *w = *state;
    struct pfs_store_config config = config_of(w, false);
    struct pfs_store_stats stats;
    uint64_t random = 10;
    unsigned char page[PAGE];

    config.layer_bytes = 1;
    assert_int_equal(pfs_store_open(&config, &w->store), 0);
    for (unsigned i = 0; i < 600; i++)
        assert_int_equal(write_some(w, &random), 0);
    assert_int_equal(pfs_store_compact(w->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    pfs_store_stats(w->store, &stats);
    assert_int_equal(stats.runs, 1);
    assert_in_range(stats.layers, INOS * BLOCKS, INOS * BLOCKS + 10); /* a layer for each key */
    for (unsigned i = 0; i < INOS * BLOCKS; i++) {
        struct pfs_page_version version;

        assert_int_equal(
            pfs_store_read_page(w->store, 1 + i / BLOCKS, i % BLOCKS, PFS_LSN_MAX, page, &version),
            0);
        assert_int_equal(pfs_get64(page + 8), i % BLOCKS);
    }
    pfs_store_stats(w->store, &stats);
    assert_int_equal(stats.touched[1], INOS * BLOCKS); /* one layer each */
    assert_in_range(pfs_file_pool_open(pfs_block_cache_files(w->store->cache)), 1, 4096);
    assert_int_equal(pfs_store_close(w->store), 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_store_merging__beside_writers_and_readers),
        TEST(test_store_merging__asked_for_while_another_begins),
        TEST(test_store_merging__many_layers_few_descriptors),
    };

    pfs_log_set_level((enum pfs_log_level)(-1));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
