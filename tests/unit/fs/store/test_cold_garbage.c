/* Looking for garbage leaves unchanged layers in object storage, but finds what expires there. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/checksum.h"
#include "fs/store/delta.h"
#include "fs/store/store_impl.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/tree_liveness.h"
#include "tests/lib/memio.h"
#include "tests/lib/object_io.h"
#include "tests/lib/reclaiming.h"

#define PAGE_BYTES 8192
#define MIB        (UINT64_C(1) << 20)
#define FILE_BYTES (20 * MIB)
#define FILE_PAGES (FILE_BYTES / PAGE_BYTES)

enum { TABLE = 2, ARCHIVE, INGEST }; /* inodes; the first two are large and cold */

struct fixture {
    struct pfs_store_config config;
    struct pfs_store *store;
    struct pfs_garbage garbage;
    struct pfs_io *objects;
    pfs_lsn snapshot, ceiling; /* or 0 */
    uint64_t first_check_bytes, appended;
};

static void commit(struct fixture *f, struct pfs_entry entry)
{
    pfs_lsn lsn;

    assert_int_equal(pfs_store_commit(f->store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
}

static void put_inode(struct fixture *f, uint64_t ino, bool truncates)
{
    struct pfs_truncation to_nothing = {0};
    const struct pfs_ivalue file = {
        .mode = S_IFREG, .nlink = 1, .n_truncations = truncates, .truncations = &to_nothing};
    unsigned char bytes[PFS_IVALUE_MAX];

    commit(f, (struct pfs_entry){.key = pfs_key(PFS_KEY_INODE, ino, 0),
                                 .kind = PFS_KIND_VALUE,
                                 .len = pfs_ivalue_encode(&file, bytes),
                                 .data = bytes});
}

static void delete_file(struct fixture *f, uint64_t ino)
{
    commit(f, (struct pfs_entry){.key = pfs_key(PFS_KEY_INODE, ino, 0), .kind = PFS_KIND_DELETE});
}

static void write_noise(struct fixture *f, uint64_t ino, uint64_t first, uint64_t n)
{
    uint64_t page[PAGE_BYTES / 8];

    put_inode(f, ino, false);
    for (uint64_t block = first; block < first + n; block++) {
        const uint64_t seed = pfs_hash(&block, sizeof(block), pfs_store_head(f->store));

        for (uint64_t i = 0; i < PAGE_BYTES / 8; i++)
            page[i] = pfs_hash(&i, sizeof(i), seed);
        commit(f, (struct pfs_entry){.key = pfs_key(PFS_KEY_PAGE, ino, block),
                                     .kind = PFS_KIND_VALUE,
                                     .len = PAGE_BYTES,
                                     .data = page});
    }
}

static void overwrite_table(struct fixture *f, struct pfs_entry entry)
{
    for (uint64_t block = 0; block < FILE_PAGES; block++) {
        entry.key = pfs_key(PFS_KEY_PAGE, TABLE, block);
        commit(f, entry);
    }
    assert_int_equal(pfs_store_flush(f->store), 0);
}

static void append(struct fixture *f)
{
    write_noise(f, INGEST, f->appended++, 1);
    assert_int_equal(pfs_store_flush(f->store), 0);
}

/* Reopen the store without local layers, and with empty caches. */
static void go_cold(struct fixture *f)
{
    (void)object_io_evict_all(f->objects, f->store);
    assert_int_equal(pfs_store_close(f->store), 0);
    assert_int_equal(pfs_store_open(&f->config, &f->store), 0);
}

static void expire(struct fixture *f)
{
    const struct pfs_retain rule = {.horizon = pfs_store_head(f->store),
                                    .ceiling = f->ceiling,
                                    .pins = &f->snapshot,
                                    .n_pins = f->snapshot != 0};

    assert_int_equal(pfs_store_set_retain(f->store, &rule), 0);
}

/* Let all history expire, and do the routine work. Returns the bytes downloaded. */
static uint64_t expire_and_compact(struct fixture *f)
{
    const struct pfs_reclaim_order routine = {.effort = PFS_EFFORT_ROUTINE};
    bool is_worth;

    (void)memio_take_reads(f->objects);
    expire(f);
    f->garbage.due_ns = 0;
    assert_int_equal(pfs_store_find_garbage(f->store, &routine, &f->garbage, &is_worth), 0);
    if (is_worth)
        assert_int_equal(pfs_store_remove_garbage(f->store, &routine, &f->garbage), 0);
    return memio_take_reads(f->objects).bytes;
}

static void assert_files_stored(struct fixture *f, unsigned n)
{
    struct pfs_store_stats stats;

    pfs_store_stats(f->store, &stats);
    assert_in_range(stats.layer_bytes, n * FILE_BYTES, n * FILE_BYTES + 2 * MIB);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    struct pfs_io *io = memio_create();

    *state = f;
    if (!f || io->ops->mkdir(io, "branches") || io->ops->mkdir(io, "branches/1"))
        return -1;
    f->objects = memio_create();
    f->config = (struct pfs_store_config){.io = io,
                                          .dir = "branches/1",
                                          .branch_id = 1,
                                          .page_size = PAGE_BYTES,
                                          .segment_bytes = MIB,
                                          .layer_bytes = 8 * MIB,
                                          .liveness = &pfs_tree_liveness,
                                          .remote_io = object_io_create(f->objects)};
    assert_int_equal(pfs_store_create(&f->config), 0);
    assert_int_equal(pfs_store_open(&f->config, &f->store), 0);
    write_noise(f, TABLE, 0, FILE_PAGES);
    write_noise(f, ARCHIVE, 0, FILE_PAGES);
    assert_int_equal(pfs_store_compact(f->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    go_cold(f);
    f->first_check_bytes = expire_and_compact(f);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    pfs_store_abandon(f->store);
    f->config.remote_io->ops->destroy(f->config.remote_io);
    f->objects->ops->destroy(f->objects);
    f->config.io->ops->destroy(f->config.io);
    free(f);
    return 0;
}

static void assert_unread(void *ctx, const struct pfs_store_layer *layer)
{
    (void)ctx;
    assert_int_equal(layer->reads, 0);
}

static void test_cold_garbage__a_sample_is_small_and_heats_nothing(void **state)
{
    struct fixture *f = *state;
    struct pfs_ivalue inode;

    assert_in_range(f->first_check_bytes, 1, 8 * MIB);
    pfs_store_layers(f->store, assert_unread, NULL);
    go_cold(f);
    assert_int_equal(pfs_ivalue_get(f->store, TABLE, PFS_LSN_MAX, &inode, NULL), 0);
    pfs_ivalue_release(&inode);
    pfs_store_layers(f->store, assert_unread, NULL);
}

static void test_cold_garbage__appends_and_reopening_download_nothing(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < 3; i++) {
        uint64_t published;

        go_cold(f);
        published = pfs_store_layers_version(f->store);
        assert_int_equal(expire_and_compact(f), 0);
        assert_int_equal(pfs_store_layers_version(f->store), published);
        put_inode(f, TABLE, false);
        append(f);
        published = pfs_store_layers_version(f->store);
        assert_int_equal(expire_and_compact(f), 0);
        assert_int_not_equal(pfs_store_layers_version(f->store), published);
    }
}

/* The deletion isn't even flushed. The other file's layers stay where they are. */
static void test_cold_garbage__deleted_file(void **state)
{
    struct fixture *f = *state;

    delete_file(f, TABLE);
    /* Samples, and three of five layers; the two that are rewritten are read twice. */
    assert_in_range(expire_and_compact(f), 1, 54 * MIB);
    assert_files_stored(f, 1);
}

static void test_cold_garbage__truncated_file(void **state)
{
    struct fixture *f = *state;

    put_inode(f, TABLE, true);
    append(f);
    go_cold(f);
    (void)expire_and_compact(f);
    assert_files_stored(f, 1);
}

/* Zeros take almost no space, so the size of the layers doesn't give them away. */
static void test_cold_garbage__overwritten_file(void **state)
{
    struct fixture *f = *state;

    overwrite_table(f, (struct pfs_entry){.kind = PFS_KIND_ZERO});
    (void)expire_and_compact(f);
    assert_files_stored(f, 1);
}

static void test_cold_garbage__file_that_came_and_went(void **state)
{
    struct fixture *f = *state;

    write_noise(f, INGEST, 0, FILE_PAGES * 3 / 2);
    delete_file(f, INGEST);
    assert_int_equal(pfs_store_flush(f->store), 0);
    (void)expire_and_compact(f);
    assert_files_stored(f, 2);
}

static void test_cold_garbage__deleted_snapshot(void **state)
{
    struct fixture *f = *state;

    go_cold(f);
    f->snapshot = pfs_store_head(f->store);
    delete_file(f, TABLE);
    append(f);
    assert_int_equal(expire_and_compact(f), 0);
    go_cold(f);
    f->snapshot = 0;
    (void)expire_and_compact(f);
    assert_files_stored(f, 1);
}

/* Only a fork from before the last file still needs the branch. */
static void test_cold_garbage__deleted_branch(void **state)
{
    struct fixture *f = *state;

    f->snapshot = pfs_store_head(f->store);
    write_noise(f, INGEST, 0, FILE_PAGES * 3 / 2);
    assert_int_equal(pfs_store_flush(f->store), 0);
    (void)expire_and_compact(f);
    go_cold(f);
    f->ceiling = f->snapshot;
    (void)expire_and_compact(f);
    assert_files_stored(f, 2);
}

/* Postgres does this to a loaded table when it sets hint bits. */
static void test_cold_garbage__pages_under_deltas(void **state)
{
    static const unsigned char zeros[PAGE_BYTES], page[PAGE_BYTES] = {1};
    unsigned char bytes[64];
    struct pfs_entry delta = {.kind = PFS_KIND_DELTA, .depth = 1, .data = bytes};
    struct fixture *f = *state;

    delta.len = (uint32_t)pfs_delta_encode(zeros, page, PAGE_BYTES, bytes, sizeof(bytes));
    write_noise(f, INGEST, 0, FILE_PAGES); /* which dwarfs the deltas in their layer */
    overwrite_table(f, delta);
    delete_file(f, ARCHIVE);
    assert_int_equal(pfs_store_flush(f->store), 0);
    expire(f);
    assert_int_equal(collect_in_place(f->store), 0);
    (void)expire_and_compact(f);
    go_cold(f);
    assert_int_equal(expire_and_compact(f), 0);
    delete_file(f, TABLE);
    (void)expire_and_compact(f); /* misses the deltas */
    append(f);
    (void)expire_and_compact(f);
    assert_files_stored(f, 1);
}

/* The merge leaves no trace of the first file, whose probes must not vouch for its successor. */
static void test_cold_garbage__merge_drops_the_deletion(void **state)
{
    struct fixture *f = *state;

    delete_file(f, TABLE);
    write_noise(f, INGEST, 0, FILE_PAGES);
    expire(f);
    assert_int_equal(pfs_store_compact(f->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    delete_file(f, INGEST);
    (void)expire_and_compact(f);
    assert_files_stored(f, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_cold_garbage__a_sample_is_small_and_heats_nothing),
        TEST(test_cold_garbage__appends_and_reopening_download_nothing),
        TEST(test_cold_garbage__deleted_file),
        TEST(test_cold_garbage__truncated_file),
        TEST(test_cold_garbage__overwritten_file),
        TEST(test_cold_garbage__file_that_came_and_went),
        TEST(test_cold_garbage__deleted_snapshot),
        TEST(test_cold_garbage__deleted_branch),
        TEST(test_cold_garbage__pages_under_deltas),
        TEST(test_cold_garbage__merge_drops_the_deletion),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
