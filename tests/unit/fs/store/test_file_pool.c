/* Open files in bounded number. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/layer/file_pool.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"

#define FILES 40
#define MOST  5

struct fixture {
    struct pfs_io *io;
    struct pfs_file_pool *pool;
    struct pfs_pooled_file files[FILES];
    char names[FILES][8];
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    if (!f || pfs_file_pool_create(MOST, &f->pool))
        return -1;
    f->io = memio_create();
    for (unsigned i = 0; i < FILES; i++) {
        snprintf(f->names[i], sizeof(f->names[i]), "%u", i);
        memio_put(f->io, f->names[i], &i, sizeof(i));
        f->files[i] = (struct pfs_pooled_file){.io = f->io, .name = f->names[i]};
    }
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < FILES; i++)
        pfs_file_pool_forget(f->pool, &f->files[i]);
    assert_int_equal(pfs_file_pool_open(f->pool), 0);
    pfs_file_pool_destroy(f->pool);
    f->io->ops->destroy(f->io);
    free(f);
    return 0;
}

static void use(struct fixture *f, unsigned i)
{
    struct pfs_file *file;
    unsigned number;

    assert_int_equal(pfs_file_pool_get(f->pool, &f->files[i], &file), 0);
    assert_int_equal(file->ops->pread(file, &number, sizeof(number), 0), 0);
    assert_int_equal(number, i);
    pfs_file_pool_put(f->pool, &f->files[i]);
}

static void test_file_pool__closes_the_oldest(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < FILES; i++) {
        use(f, i);
        use(f, 0); /* stays the newest but one */
        assert_in_range(pfs_file_pool_open(f->pool), 1, MOST);
        assert_non_null(f->files[0].file);
        assert_non_null(f->files[i].file);
        if (i > MOST)
            assert_null(f->files[i - MOST].file);
    }
}

static void test_file_pool__what_is_in_use_stays_open(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file;

    for (unsigned i = 0; i < 2 * MOST; i++)
        assert_int_equal(pfs_file_pool_get(f->pool, &f->files[i], &file), 0);
    assert_int_equal(pfs_file_pool_open(f->pool), 2 * MOST);
    for (unsigned i = 0; i < 2 * MOST; i++)
        pfs_file_pool_put(f->pool, &f->files[i]);
    assert_in_range(pfs_file_pool_open(f->pool), 1, MOST);
}

static void test_file_pool__errors_are_those_of_open(void **state)
{
    struct fixture *f = *state;
    struct pfs_pooled_file gone = {.io = f->io, .name = "gone"};
    struct pfs_file *file;

    assert_int_equal(pfs_file_pool_get(f->pool, &gone, &file), PFS_ENOENT);
    assert_int_equal(pfs_file_pool_open(f->pool), 0);
    use(f, 3);
}

static void test_file_pool__retired_when_nobody_uses_it(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file, *again;
    unsigned number;

    assert_int_equal(pfs_file_pool_get(f->pool, &f->files[1], &file), 0);
    pfs_file_pool_retire(f->pool, &f->files[1]);
    assert_int_equal(file->ops->pread(file, &number, sizeof(number), 0), 0);
    assert_int_equal(pfs_file_pool_open(f->pool), 1);
    pfs_file_pool_put(f->pool, &f->files[1]);
    assert_int_equal(pfs_file_pool_open(f->pool), 0);
    assert_int_equal(pfs_file_pool_get(f->pool, &f->files[1], &again), PFS_ENOENT);
    use(f, 2);
    pfs_file_pool_retire(f->pool, &f->files[2]);
    assert_int_equal(pfs_file_pool_open(f->pool), 0);
}

static void *reader(void *arg)
{
    struct fixture *f = arg;
    uint64_t random = (uintptr_t)&random;

    for (unsigned i = 0; i < 3000; i++)
        use(f, (unsigned)(model_random(&random) % FILES));
    return NULL;
}

static void test_file_pool__by_many_threads(void **state)
{
    pthread_t threads[4];

    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, reader, *state), 0);
    for (unsigned i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
    assert_in_range(pfs_file_pool_open(((struct fixture *)*state)->pool), 1, MOST);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_file_pool__closes_the_oldest),
        TEST(test_file_pool__what_is_in_use_stays_open),
        TEST(test_file_pool__errors_are_those_of_open),
        TEST(test_file_pool__retired_when_nobody_uses_it),
        TEST(test_file_pool__by_many_threads),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
