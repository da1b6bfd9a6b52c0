/* Layers in which one page is decompressed alone. WRITE_GOLDEN=1 replaces the golden file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/parallel.h"
#include "fs/store/layer/layer_impl.h"
#include "tests/lib/layer_mend.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"

#define PAGE   8192
#define GOLDEN "layer_v3.bin"

static struct {
    struct pfs_io *io;
    struct pfs_block_cache *cache;
    struct model m;
    struct pfs_layer_info info;
    struct pfs_layer *layer;
    unsigned char *bytes; /* of its file */
    size_t len;
} f;

static void add_page(struct pfs_key key, uint32_t len, uint32_t common, uint32_t own)
{
    model_add(&f.m, key, 1500, PFS_KIND_VALUE, len, true);
    model_page((void *)(uintptr_t)f.m.v[f.m.count - 1].data, len, &key, common, own);
}

static void add_file(uint64_t ino, unsigned pages, uint32_t common, uint32_t own)
{
    for (unsigned i = 0; i < pages; i++) {
        const struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, 2 * i);

        if (i % 3 == 0)
            model_add(&f.m, key, 1600, PFS_KIND_DELTA, 10, false);
        add_page(key, PAGE, common, own);
    }
}

static int reopen(const struct pfs_layer_info *expect)
{
    pfs_layer_close(f.layer);
    f.layer = NULL;
    return pfs_layer_open(f.io, "layer", expect, f.cache, &f.layer);
}

static void write_layer(bool sliced)
{
    pfs_layer_close(f.layer);
    f.layer = NULL;
    f.m.sliced = sliced;
    (void)!f.io->ops->unlink(f.io, "layer");
    assert_int_equal(model_write(&f.m, f.io, "layer", &f.info), 0);
    assert_int_equal(reopen(&f.info), 0);
    f.bytes = memio_bytes(f.io, "layer", &f.len);
}

/* The first file needs a dictionary, and the second doesn't. */
static void write_two_files(void)
{
    add_file(2, 68, 200, 10);
    add_file(3, 16, 0, 1000);
    write_layer(true);
    assert_int_equal(f.layer->dictionaries->n, 1);
}

static int setup(void **state)
{
    (void)state;
    memset(&f, 0, sizeof(f));
    f.io = memio_create();
    return pfs_block_cache_create(1 << 20, &f.cache);
}

static int teardown(void **state)
{
    (void)state;
    pfs_layer_close(f.layer);
    pfs_block_cache_destroy(f.cache);
    f.io->ops->destroy(f.io);
    model_release(&f.m);
    return 0;
}

/* Returns 0, an error of the seek, or 1 if it finds something other than the model does. */
static int look_up(struct pfs_key key, pfs_lsn lsn)
{
    const size_t i = model_seek(&f.m, &key, lsn);
    struct pfs_layer_cursor cur;
    int err;

    pfs_layer_cursor_init(&cur, f.layer);
    err = pfs_layer_cursor_seek(&cur, &key, lsn);
    if (!err)
        err = i < f.m.count ? !cur.valid || !model_same(&cur.at, &f.m.v[i]) : cur.valid;
    if (!err && i + 1 < f.m.count && pfs_key_cmp(&cur.at.key, &f.m.v[i + 1].key) == 0)
        err = !pfs_layer_cursor_may_have_older(&cur);
    pfs_layer_cursor_release(&cur);
    return err;
}

static void assert_all_is_read(void)
{
    size_t wrong;

    assert_int_equal(model_compare(&f.m, f.layer, &wrong), 0);
    assert_int_equal(wrong, 0);
}

static void test_layer_slices__a_page_is_decompressed_alone_and_once(void **state)
{
    (void)state;
    write_two_files();
    for (const struct pfs_version *v = f.m.v; v < f.m.v + f.m.count; v++) {
        const bool is_newest = v == f.m.v || pfs_key_cmp(&v->key, &v[-1].key) != 0;

        assert_int_equal(look_up(v->key, v->lsn), 0);
        assert_in_range(atomic_exchange(&f.layer->unpacked_bytes, 0), is_newest ? PAGE : 0,
                        is_newest ? PAGE + 100 : 0);
    }
    assert_int_equal(pfs_layer_take_reads(f.layer), f.layer->footer.blocks);
}

/* More files want a dictionary than can have one. */
static void test_layer_slices__space_and_memory_stay_about_the_same(void **state)
{
    size_t len, memory;

    (void)state;
    for (uint64_t ino = 2; ino < 10; ino++)
        add_file(ino, 128, 400, 400);
    write_layer(false);
    assert_int_equal(f.layer->footer.version, 2);
    len = f.len;
    memory = pfs_block_cache_indexes(f.cache)->bytes;
    write_layer(true);
    assert_in_range(f.len, 0, len);
    assert_in_range(pfs_block_cache_indexes(f.cache)->bytes - memory, 4 * PAGE, 6 * PAGE);
    assert_all_is_read();
}

static void add_random_file(uint64_t ino, uint64_t *random)
{
    const uint32_t page = 4096U << model_random(random) % 3;
    const uint32_t common = model_random(random) % 2 ? 1000 : 0;
    struct pfs_key key = pfs_key(PFS_KEY_PAGE, ino, 0);

    for (uint64_t n = model_random(random) % 200; n > 0; n--) {
        const uint64_t r = model_random(random);

        key.b += r % 41 ? 1 + r % 2 : UINT32_MAX - 1;
        for (pfs_lsn lsn = 1500 + (r % 53 ? r % 3 : 150); lsn > 1500; lsn--)
            model_add(&f.m, key, lsn, PFS_KIND_DELTA, (uint32_t)(r % 401), true);
        if (r % 7)
            add_page(key, page, common, r % 29 ? 500 : page - common);
    }
}

static int look_up_all(void *ctx, unsigned thread)
{
    int err = 0;

    (void)ctx;
    for (const struct pfs_version *v = f.m.v; v < f.m.v + f.m.count && !err; v++)
        err = look_up(v->key, v->lsn + thread - 1);
    return err ? PFS_EINVAL : 0;
}

static void test_layer_slices__threads_find_what_the_model_has(void **state)
{
    uint64_t random = 1;
    unsigned dictionaries = 0;

    (void)state;
    for (unsigned round = 0; round < 6; round++) {
        model_release(&f.m);
        f.m = (struct model){0};
        for (uint64_t ino = 2; ino < 6; ino++)
            add_random_file(ino, &random);
        model_add(&f.m, pfs_key(PFS_KEY_MARK, 0, 0), 1500, PFS_KIND_VALUE, 5000, true);
        write_layer(true);
        dictionaries += f.layer->dictionaries != NULL;
        assert_int_equal(pfs_parallel(3, 3, look_up_all, NULL), 0);
        assert_int_equal(pfs_layer_verify(f.layer, NULL, NULL), 0);
        assert_all_is_read();
    }
    assert_true(dictionaries > 0);
}

static void test_layer_slices__a_damaged_dictionary_or_index_is_rebuilt(void **state)
{
    unsigned char *copy;

    (void)state;
    write_two_files();
    copy = malloc(f.len);
    for (size_t i = f.layer->footer.index_offset; i < f.len; i += 23) {
        f.bytes[i] ^= 4;
        assert_int_equal(reopen(&f.info), 0);
        assert_all_is_read();
        assert_int_equal(pfs_layer_verify(f.layer, NULL, NULL), PFS_ECORRUPT);
        assert_int_equal(pfs_layer_copy(f.layer, copy), 0);
        f.bytes[i] ^= 4;
        assert_memory_equal(copy, f.bytes, f.len);
    }
    free(copy);
}

/* One of them has given the dictionary. */
static void test_layer_slices__a_damaged_block_costs_its_four_pages(void **state)
{
    (void)state;
    write_two_files();
    for (uint32_t block = 0; block < f.layer->footer.blocks; block++) {
        unsigned char *at = f.bytes + f.layer->index[block].offset + 60;
        unsigned page = 0;

        *at ^= 1;
        assert_int_equal(reopen(&f.info), 0);
        for (const struct pfs_version *v = f.m.v; v < f.m.v + f.m.count; v++) {
            assert_int_equal(look_up(v->key, v->lsn), page / 4 == block ? PFS_ECORRUPT : 0);
            page += v->kind == PFS_KIND_VALUE;
        }
        *at ^= 1;
    }
}

static void test_layer_slices__a_wrong_directory_with_right_checksums_is_found(void **state)
{
    unsigned char *directory;

    (void)state;
    write_two_files();
    directory = f.bytes + f.layer->index[2].offset;
    for (unsigned i = 0; i < 2 * (4 + 4 * 10); i++) {
        const unsigned char bits = i % 2 ? 0x80 : 0x03;
        size_t wrong;

        directory[i / 2] ^= bits;
        layer_mend(f.bytes, f.len);
        assert_int_equal(reopen(NULL), 0);
        assert_int_equal(model_compare(&f.m, f.layer, &wrong), PFS_ECORRUPT);
        assert_int_equal(wrong, 0);
        assert_int_equal(pfs_layer_verify(f.layer, NULL, NULL), PFS_ECORRUPT);
        directory[i / 2] ^= bits;
    }
}

/* What zstd makes of a slice may change with its version, so frames aren't compared. */
static void test_layer_slices__the_golden_file_is_read_and_still_written_so(void **state)
{
    struct pfs_layer *golden;
    struct pfs_io *disk;
    size_t len, wrong;
    void *bytes;

    (void)state;
    write_two_files();
    assert_int_equal(pfs_io_posix_create("tests/unit/golden", &disk), 0);
    if (getenv("WRITE_GOLDEN")) {
        (void)!disk->ops->unlink(disk, GOLDEN);
        assert_int_equal(model_write(&f.m, disk, GOLDEN, &f.info), 0);
    }
    assert_int_equal(pfs_layer_open(disk, GOLDEN, NULL, f.cache, &golden), 0);
    assert_int_equal(pfs_layer_verify(golden, NULL, NULL), 0);
    assert_int_equal(model_compare(&f.m, golden, &wrong), 0);
    assert_int_equal(wrong, 0);

    assert_int_equal(pfs_io_read_file(disk, GOLDEN, 1 << 20, &bytes, &len), 0);
    assert_memory_equal(bytes, f.bytes, PFS_LAYER_HEADER_BYTES);
    assert_int_equal(golden->footer.blocks, f.layer->footer.blocks);
    for (uint32_t i = 0; i < golden->footer.blocks; i++)
        assert_memory_equal((char *)bytes + golden->index[i].offset,
                            f.bytes + f.layer->index[i].offset, 12);
    free(bytes);
    pfs_layer_close(golden);
    disk->ops->destroy(disk);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_layer_slices__##name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_page_is_decompressed_alone_and_once),
        TEST(space_and_memory_stay_about_the_same),
        TEST(threads_find_what_the_model_has),
        TEST(a_damaged_dictionary_or_index_is_rebuilt),
        TEST(a_damaged_block_costs_its_four_pages),
        TEST(a_wrong_directory_with_right_checksums_is_found),
        TEST(the_golden_file_is_read_and_still_written_so),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
