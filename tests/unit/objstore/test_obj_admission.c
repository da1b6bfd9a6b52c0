/* Which reads of a pageserver fetch a whole chunk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/path.h"
#include "objstore/objio.h"

#define CHUNK ((uint64_t)PFS_OBJ_CHUNK)
#define BLOCK (33 * 1024) /* of a layer whose pages don't compress */

static unsigned char object[20 * CHUNK];

/* Read a block, and return how many bytes that has fetched. */
static uint64_t cost_of(struct pfs_io *io, struct pfs_file *file, uint64_t off)
{
    struct pfs_obj_io_stats before, after;
    unsigned char got[BLOCK];

    pfs_obj_io_stats(io, &before);
    assert_int_equal(file->ops->pread(file, got, BLOCK, off), 0);
    assert_memory_equal(got, object + off, BLOCK);
    pfs_obj_io_stats(io, &after);
    return after.fetched_bytes - before.fetched_bytes;
}

static void test_obj_admission__a_directorys_chunk_is_kept_at_its_second_miss(void **state)
{
    static struct pfs_obj_memory memory;
    char dir[] = "/tmp/pagefs-admission.XXXXXX";
    struct pfs_objstore *store;
    struct pfs_file *file;
    struct pfs_io *io;

    (void)state;
    for (size_t i = 0; i < sizeof(object); i++)
        object[i] = (unsigned char)(i % 251);
    assert_non_null(mkdtemp(dir));
    assert_int_equal(pfs_objstore_open(dir, NULL, &store), 0);
    assert_int_equal(
        pfs_obj_put(store, NULL, "a", object, sizeof(object), PFS_OBJ_ALWAYS, NULL, NULL), 0);
    assert_int_equal(pfs_obj_io_create(store, NULL, &io), 0);
    pfs_obj_io_share(io, NULL, &memory);
    assert_int_equal(io->ops->open(io, "a", PFS_IO_RDONLY, &file), 0);

    assert_int_equal(cost_of(io, file, 9 * CHUNK + 100), BLOCK);
    assert_int_equal(cost_of(io, file, 9 * CHUNK + 9000), CHUNK);
    assert_int_equal(cost_of(io, file, 9 * CHUNK + 100), 0);
    store->is_directory = false; /* as in a bucket */
    assert_int_equal(cost_of(io, file, 2 * CHUNK), CHUNK);
    store->is_directory = true;
    assert_int_equal(file->ops->pread(file, (char[9]){0}, 9, sizeof(object) - 8), PFS_ECORRUPT);

    file->ops->close(file);
    io->ops->destroy(io);
    pfs_objstore_close(store);
    assert_int_equal(system(pfs_path("rm -r %s", dir).s), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_obj_admission__a_directorys_chunk_is_kept_at_its_second_miss),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
