/* Layers that are objects, and perhaps files here. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/log.h"
#include "fs/store/layer/layer_impl.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/object_io.h"
#include "tests/lib/sparse.h"

#define FILE_NAME   "layer"
#define OBJECT_NAME "object"

struct fixture {
    struct pfs_io *io, *objects, *remote_io;
    struct pfs_block_cache *cache;
    struct model m;
    struct pfs_layer_info info;
    size_t len;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    if (!f || pfs_block_cache_create(1 << 20, &f->cache))
        return -1;
    f->io = memio_create();
    f->objects = memio_create();
    f->remote_io = object_io_create(f->objects);
    f->m = model_create(11, 100, 2000);
    if (model_write(&f->m, f->io, FILE_NAME, &f->info))
        return -1;
    memio_put(f->objects, OBJECT_NAME, memio_bytes(f->io, FILE_NAME, &f->len), f->info.size_bytes);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    pfs_block_cache_destroy(f->cache);
    f->remote_io->ops->destroy(f->remote_io);
    f->objects->ops->destroy(f->objects);
    f->io->ops->destroy(f->io);
    model_release(&f->m);
    free(f);
    return 0;
}

static int try_open(struct fixture *f, struct pfs_layer **out)
{
    const struct pfs_layer_object object = {.io = f->remote_io, .name = OBJECT_NAME};

    return pfs_layer_open_any(f->io, FILE_NAME, &object, &f->info, f->cache, out);
}

static struct pfs_layer *open_layer(struct fixture *f)
{
    struct pfs_layer *layer;

    if (try_open(f, &layer))
        fail_msg("open: %s", pfs_err_message());
    return layer;
}

static void check(struct fixture *f, struct pfs_layer *layer)
{
    size_t wrong;

    if (model_compare(&f->m, layer, &wrong))
        fail_msg("read: %s", pfs_err_message());
    assert_int_equal(wrong, 0);
}

static void remove_file(struct fixture *f)
{
    assert_int_equal(f->io->ops->unlink(f->io, FILE_NAME), 0);
}

static unsigned char *file_bytes(struct fixture *f)
{
    return memio_bytes(f->io, FILE_NAME, &f->len);
}

static unsigned char *object_bytes(struct fixture *f)
{
    return memio_bytes(f->objects, OBJECT_NAME, &f->len);
}

static void test_layer_objects__one_request_when_it_is_used(void **state)
{
    struct fixture *f = *state;
    struct pfs_layer_cursor cur;
    struct pfs_layer *layer;

    remove_file(f);
    layer = open_layer(f);
    assert_memory_equal(pfs_layer_info(layer), &f->info, sizeof(f->info));
    assert_false(pfs_layer_is_local(layer));
    assert_int_equal(object_io_reads(f->remote_io), 0);
    for (size_t i = 0; i < f->m.count; i++)
        assert_true(pfs_layer_may_have(layer, &f->m.v[i].key));
    assert_int_equal(object_io_reads(f->remote_io), 1);
    pfs_layer_cursor_init(&cur, layer);
    assert_int_equal(pfs_layer_cursor_seek(&cur, &f->m.v[0].key, f->m.v[0].lsn), 0);
    assert_true(cur.valid && model_same(&cur.at, &f->m.v[0]));
    pfs_layer_cursor_release(&cur);
    assert_int_equal(object_io_reads(f->remote_io), 1);
    check(f, layer);
    assert_int_equal(object_io_reads(f->remote_io), layer->footer.blocks - 1);
    assert_int_equal(pfs_layer_verify(layer, NULL, NULL), 0);
    assert_int_equal(object_io_reads(f->remote_io), 1);
    pfs_layer_close(layer);
}

static void test_layer_objects__a_file_needs_no_request(void **state)
{
    struct fixture *f = *state;
    struct pfs_layer *layer = open_layer(f);

    assert_true(pfs_layer_is_local(layer));
    check(f, layer);
    assert_int_equal(pfs_layer_verify(layer, NULL, NULL), 0);
    assert_int_equal(object_io_reads(f->remote_io), 0);
    pfs_layer_close(layer);
}

/* Of one large value a block the index is longer than was guessed. */
static void test_layer_objects__a_second_request_for_a_long_index(void **state)
{
    struct fixture *f = *state;
    struct pfs_layer_info info = model_info();
    struct pfs_layer_writer *w;
    struct pfs_layer *layer;
    unsigned char *zeros = calloc(1, 17500);

    remove_file(f);
    assert_int_equal(pfs_layer_writer_create(f->io, FILE_NAME, &info, 0, &w), 0);
    for (uint64_t i = 0; i < 4000; i++) {
        const struct pfs_version v = {.key = pfs_key(PFS_KEY_PAGE, 1, i),
                                      .lsn = 1500,
                                      .kind = PFS_KIND_VALUE,
                                      .len = 17500,
                                      .data = zeros};

        assert_int_equal(pfs_layer_writer_add(w, &v), 0);
    }
    assert_int_equal(pfs_layer_writer_finish(w, &f->info), 0);
    pfs_layer_writer_destroy(w);
    free(zeros);
    memio_put(f->objects, OBJECT_NAME, file_bytes(f), f->info.size_bytes);
    remove_file(f);
    layer = open_layer(f);
    assert_true(pfs_layer_may_have(layer, &(struct pfs_key){.type = PFS_KEY_PAGE, .a = 1}));
    assert_int_equal(object_io_reads(f->remote_io), 2);
    assert_int_equal(layer->footer.blocks, 4000);
    pfs_layer_close(layer);
}

/* Whatever is damaged here, nobody who reads notices. */
static void test_layer_objects__every_flipped_byte_is_read_there(void **state)
{
    struct fixture *f = *state;

    for (size_t i = 0; i < f->len; i += SPARSE) {
        struct pfs_layer *layer;

        file_bytes(f)[i] ^= (unsigned char)(1 << i % 8);
        layer = open_layer(f);
        check(f, layer);
        assert_int_equal(pfs_layer_verify(layer, NULL, NULL), 0);
        assert_in_range(object_io_reads(f->remote_io), 1, 4);
        assert_true(layer->logged);
        pfs_layer_close(layer);
        file_bytes(f)[i] ^= (unsigned char)(1 << i % 8);
    }
}

static void test_layer_objects__a_file_that_vanishes(void **state)
{
    struct fixture *f = *state;
    struct pfs_layer *layer = open_layer(f);

    pfs_file_pool_forget(pfs_block_cache_files(f->cache), &layer->here);
    remove_file(f);
    check(f, layer);
    assert_true(layer->logged);
    assert_false(pfs_layer_is_local(layer));
    pfs_layer_close(layer);
}

static void test_layer_objects__damage_of_both_names_the_object(void **state)
{
    struct fixture *f = *state;
    struct pfs_layer *layer = open_layer(f);
    size_t wrong;

    file_bytes(f)[PFS_LAYER_HEADER_BYTES] ^= 1;
    object_bytes(f)[PFS_LAYER_HEADER_BYTES] ^= 1;
    assert_int_equal(model_compare(&f->m, layer, &wrong), PFS_ECORRUPT);
    assert_string_equal(pfs_err_message(), "layer: block at offset 64: checksum mismatch: "
                                           "object: block at offset 64: checksum mismatch");
    object_bytes(f)[PFS_LAYER_HEADER_BYTES] ^= 1;
    check(f, layer);
    pfs_layer_close(layer);

    file_bytes(f)[f->len - 1] ^= 1; /* and its end */
    object_bytes(f)[f->len - 1] ^= 1;
    layer = open_layer(f);
    check(f, layer); /* it is rebuilt, unless a block is damaged, too */
    pfs_layer_close(layer);
    object_bytes(f)[PFS_LAYER_HEADER_BYTES] ^= 1;
    layer = open_layer(f);
    assert_int_equal(pfs_layer_load(layer), PFS_ECORRUPT);
    assert_non_null(strstr(pfs_err_message(), "object: footer at offset"));
    pfs_layer_close(layer);
}

/* What was never uploaded, or is gone: the damage is that of the file, and no key is missing. */
static void test_layer_objects__without_an_object(void **state)
{
    struct fixture *f = *state;
    struct pfs_layer *layer = open_layer(f);
    size_t wrong;

    assert_int_equal(f->objects->ops->unlink(f->objects, OBJECT_NAME), 0);
    file_bytes(f)[PFS_LAYER_HEADER_BYTES] ^= 1;
    assert_int_equal(model_compare(&f->m, layer, &wrong), PFS_ECORRUPT);
    assert_string_equal(pfs_err_message(),
                        "layer: block at offset 64: checksum mismatch, and there is no object");
    pfs_layer_close(layer);
    remove_file(f);
    layer = open_layer(f);
    assert_true(pfs_layer_may_have(layer, &f->m.v[0].key));
    assert_int_equal(model_compare(&f->m, layer, &wrong), PFS_ECORRUPT);
    assert_non_null(strstr(pfs_err_message(), "object: missing"));
    assert_int_equal(pfs_layer_verify(layer, NULL, NULL), PFS_ENOENT);
    pfs_layer_close(layer);
}

/* A cache between us and the object may have a bad copy. */
static void test_layer_objects__bad_copies_are_read_again(void **state)
{
    struct fixture *f = *state;

    remove_file(f);
    for (size_t i = 0; i < f->len; i += 7 * SPARSE) {
        struct pfs_layer *layer = open_layer(f);

        object_io_spoil(f->remote_io, i);
        check(f, layer);
        assert_int_equal(pfs_layer_verify(layer, NULL, NULL), 0);
        pfs_layer_close(layer);
    }
}

static void test_layer_objects__is_tried_again_after_an_error(void **state)
{
    struct fixture *f = *state;
    struct pfs_layer *layer;
    unsigned nth = 0;

    remove_file(f);
    do {
        size_t wrong;
        int err;

        layer = open_layer(f);
        memio_fail_at(f->objects, ++nth, PFS_EIO, false);
        err = model_compare(&f->m, layer, &wrong);
        assert_int_equal(err, memio_failed(f->objects) ? PFS_EIO : 0);
        check(f, layer);
        pfs_layer_close(layer);
    } while (memio_failed(f->objects));
    assert_true(nth > 3);
}

static void *query_filter(void *layer)
{
    const struct pfs_key key = pfs_key(PFS_KEY_INODE, 0, 0);

    (void)pfs_layer_may_have(layer, &key);
    return NULL;
}

static void test_layer_objects__one_request_for_many_threads(void **state)
{
    struct fixture *f = *state;

    remove_file(f);
    for (unsigned i = 0; i < 50; i++) {
        struct pfs_layer *layer = open_layer(f);
        pthread_t threads[4];

        for (unsigned k = 0; k < 4; k++)
            assert_int_equal(pthread_create(&threads[k], NULL, query_filter, layer), 0);
        for (unsigned k = 0; k < 4; k++)
            pthread_join(threads[k], NULL);
        assert_int_equal(object_io_reads(f->remote_io), 1);
        pfs_layer_close(layer);
    }
}

static void test_layer_objects__copy_has_all_bytes(void **state)
{
    struct fixture *f = *state;
    struct pfs_layer *layer = open_layer(f);
    unsigned char *copy = malloc(f->len);

    file_bytes(f)[100] ^= 1;
    for (unsigned evicted = 0; evicted < 2; evicted++) {
        memset(copy, 0, f->len);
        assert_int_equal(pfs_layer_copy(layer, copy), 0);
        assert_memory_equal(copy, object_bytes(f), f->len);
        assert_int_equal(pfs_layer_evict(layer), 0);
        assert_false(memio_has(f->io, FILE_NAME));
    }
    free(copy);
    pfs_layer_close(layer);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_layer_objects__one_request_when_it_is_used),
        TEST(test_layer_objects__a_file_needs_no_request),
        TEST(test_layer_objects__a_second_request_for_a_long_index),
        TEST(test_layer_objects__every_flipped_byte_is_read_there),
        TEST(test_layer_objects__a_file_that_vanishes),
        TEST(test_layer_objects__damage_of_both_names_the_object),
        TEST(test_layer_objects__without_an_object),
        TEST(test_layer_objects__bad_copies_are_read_again),
        TEST(test_layer_objects__is_tried_again_after_an_error),
        TEST(test_layer_objects__one_request_for_many_threads),
        TEST(test_layer_objects__copy_has_all_bytes),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
