/* Objects as files: what is read is right, and what it costs in requests. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "objstore/objio.h"
#include "tests/unit/objstore/obj_io_fixture.h"

/* --- requests --------------------------------------------------------------------------------- */

static void test_obj_io__a_random_read_is_one_request(void **state)
{
    struct fixture *f = *state;

    for (unsigned cached = 0; cached < 2; cached++) {
        struct pfs_file *file;

        reopen(f, cached);
        file = open_file(f, "layers/a");
        assert_int_equal(f->spy.n, 0); /* opening asks nothing */
        reads(f, file, 0, 0);
        reads(f, file, 20 * CHUNK + 100, 20000);
        asked(f, 0, 20, 1);
        reads(f, file, 10 * CHUNK - 10, 33000);
        asked(f, 1, 9, 2);
        reads(f, file, 40 * CHUNK, 1000); /* the end */
        reads(f, file, 5 * CHUNK, CHUNK);
        assert_int_equal(f->spy.n, 4);
        reads(f, file, 20 * CHUNK, CHUNK); /* all of them are here now */
        reads(f, file, 9 * CHUNK, CHUNK);
        reads(f, file, 10 * CHUNK, CHUNK);
        reads(f, file, 40 * CHUNK + 999, 1);
        assert_int_equal(f->spy.n, 4);
        file->ops->close(file);
    }
    reopen(f, true);
}

static void test_obj_io__fetches_what_is_missing_between(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file = open_file(f, "layers/a");

    reads(f, file, 3 * CHUNK, 1);
    reads(f, file, 8 * CHUNK, 1);
    reads(f, file, 3 * CHUNK + 5, 5 * CHUNK); /* chunks 3 to 8 */
    assert_int_equal(f->spy.n, 3);
    asked(f, 2, 4, 4);
    file->ops->close(file);
}

static void test_obj_io__what_was_read_is_there_after_a_restart(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_io_stats stats;
    struct pfs_file *file = open_file(f, "layers/a");

    reads(f, file, 0, OBJECT);
    file->ops->close(file);
    reopen(f, true);
    file = open_file(f, "layers/a");
    for (uint64_t off = 0; off < OBJECT; off += 10000)
        reads(f, file, off, (size_t)pfs_min64(10000, OBJECT - off));
    file->ops->close(file);
    assert_int_equal(f->spy.n, 0);
    pfs_obj_io_stats(f->io, &stats);
    assert_int_equal(stats.requests, 0);
    assert_true(stats.hits > 40);
}

static void test_obj_io__size_is_a_head(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file = open_file(f, "layers/a"), *none = open_file(f, "none");
    uint64_t size;

    assert_int_equal(file->ops->size(file, &size), 0);
    assert_int_equal(size, OBJECT);
    assert_int_equal(file->ops->size(file, &size), 0);
    assert_int_equal(f->spy.heads, 1);
    assert_int_equal(none->ops->size(none, &size), PFS_ENOENT);
    file->ops->close(file);
    none->ops->close(none);
}

/* --- many at once ----------------------------------------------------------------------------- */

struct reader {
    struct fixture *f;
    struct pfs_file *file;
    uint64_t off;
    size_t len;
    int err;
    bool right;
    atomic_bool blocked; /* without a cache: it waits for its own request, or another's */
    char why[200];
};

static void note_blocked(void *ctx)
{
    ((struct reader *)ctx)->blocked = true;
}

static void *read_it(void *ctx)
{
    struct reader *r = ctx;
    unsigned char *got = malloc(r->len);

    pfs_blocking_expect(note_blocked, r);
    r->err = r->file->ops->pread(r->file, got, r->len, r->off);
    r->right = !r->err && memcmp(got, r->f->bytes + r->off, r->len) == 0;
    snprintf(r->why, sizeof(r->why), "%s", pfs_err_message());
    free(got);
    return NULL;
}

static void at_once(struct fixture *f, struct reader *readers, unsigned n, unsigned requests)
{
    const uint64_t until = pfs_mono_ns() + WAIT_NS;
    pthread_t threads[16];

    f->spy.closed = true;
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, read_it, &readers[i]), 0);
    wait_for(f, requests);
    for (unsigned i = 0; i < n; i++)
        while (!readers[i].blocked) {
            assert_true(pfs_mono_ns() < until);
            nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        }
    nanosleep(&(struct timespec){.tv_nsec = 20000000}, NULL); /* for who would ask wrongly */
    pthread_mutex_lock(&f->spy.mu);
    f->spy.closed = false;
    pthread_cond_broadcast(&f->spy.changed);
    pthread_mutex_unlock(&f->spy.mu);
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    assert_int_equal(f->spy.n, requests);
}

static void test_obj_io__one_request_for_all_who_want_it(void **state)
{
    struct fixture *f = *state;
    struct reader readers[16];

    for (unsigned cached = 0; cached < 2; cached++) {
        struct pfs_file *file;

        reopen(f, cached);
        file = open_file(f, "layers/a");
        for (unsigned i = 0; i < 16; i++)
            readers[i] =
                (struct reader){.f = f, .file = file, .off = 7 * CHUNK + i * 1000, .len = 5000};
        at_once(f, readers, 16, 1);
        for (unsigned i = 0; i < 16; i++)
            assert_true(readers[i].right);
        file->ops->close(file);
    }
}

static void test_obj_io__one_failure_for_all_who_want_it(void **state)
{
    struct fixture *f = *state;
    struct reader readers[8];

    for (unsigned cached = 0; cached < 2; cached++) {
        /* A reader that comes after the failure asks again, and with a cache we can't tell that
         * all have come. */
        const unsigned n = cached ? 1 : 8;
        struct pfs_file *file;

        reopen(f, cached);
        file = open_file(f, "layers/a");
        for (unsigned i = 0; i < n; i++)
            readers[i] = (struct reader){.f = f, .file = file, .off = i, .len = 1};
        f->spy.err = PFS_EIO;
        at_once(f, readers, n, 1);
        for (unsigned i = 0; i < n; i++) {
            assert_int_equal(readers[i].err, PFS_EIO);
            assert_non_null(strstr(readers[i].why, "layers/a: the store says no"));
        }
        f->spy.err = 0;
        reads(f, file, 0, 10); /* it isn't remembered */
        file->ops->close(file);
    }
}

static void *read_much(void *ctx)
{
    struct reader *r = ctx;
    unsigned seed = (unsigned)r->off;
    unsigned char *got = malloc(5 * CHUNK);

    r->right = true;
    for (unsigned i = 0; i < 400 && r->right; i++) {
        const uint64_t at = (uint64_t)rand_r(&seed) % OBJECT;
        const size_t len = (size_t)pfs_min64((uint64_t)rand_r(&seed) % (5 * CHUNK), OBJECT - at);

        r->err = r->file->ops->pread(r->file, got, len, at);
        r->right = !r->err && memcmp(got, r->f->bytes + at, len) == 0;
        if (i % 50 == 0)
            r->file->ops->distrust(r->file, at, len);
    }
    free(got);
    return NULL;
}

static void test_obj_io__right_whoever_else_reads(void **state)
{
    struct fixture *f = *state;
    struct reader readers[6];
    pthread_t threads[6];

    for (unsigned cached = 0; cached < 2; cached++) {
        struct pfs_file *file;

        reopen(f, cached);
        file = open_file(f, "layers/a");
        for (unsigned i = 0; i < 6; i++) {
            readers[i] = (struct reader){.f = f, .file = file, .off = i};
            assert_int_equal(pthread_create(&threads[i], NULL, read_much, &readers[i]), 0);
        }
        for (unsigned i = 0; i < 6; i++) {
            assert_int_equal(pthread_join(threads[i], NULL), 0);
            assert_true(readers[i].right);
        }
        file->ops->close(file);
    }
}

/* --- what may be wrong ------------------------------------------------------------------------ */

static void test_obj_io__gone_or_truncated(void **state)
{
    static const char *const name[] = {"layers/a"};
    struct fixture *f = *state;
    struct pfs_file *file = open_file(f, "layers/a"), *none = open_file(f, "none");
    unsigned char buf[3000];

    assert_int_equal(none->ops->pread(none, buf, 1, 0), PFS_ENOENT);
    assert_int_equal(file->ops->pread(file, buf, 1001, 40 * CHUNK), PFS_ECORRUPT);
    assert_non_null(strstr(pfs_err_message(), "layers/a: truncated"));
    assert_int_equal(file->ops->pread(file, buf, 2000, 40 * CHUNK - 100), PFS_ECORRUPT);
    assert_int_equal(file->ops->pread(file, buf, 1, 41 * CHUNK), PFS_ECORRUPT);
    assert_int_equal(file->ops->pread(file, buf, 1, 999 * CHUNK), PFS_ECORRUPT);
    reads(f, file, 40 * CHUNK, 1000);
    assert_int_equal(pfs_obj_remove(f->spy.inner, NULL, name, 1), 0);
    reads(f, file, 40 * CHUNK, 1000); /* it's here */
    assert_int_equal(file->ops->pread(file, buf, 1, 0), PFS_ENOENT);
    file->ops->close(file);
    none->ops->close(none);
}

static void test_obj_io__distrust_reads_again(void **state)
{
    struct fixture *f = *state;

    for (unsigned cached = 0; cached < 2; cached++) {
        struct pfs_file *file;
        unsigned char byte;

        reopen(f, cached);
        file = open_file(f, "layers/a");
        f->bytes[7 * CHUNK] ^= 1; /* the store gives something else for a while */
        assert_int_equal(pfs_obj_put(f->spy.inner, NULL, "layers/a", f->bytes, OBJECT,
                                     PFS_OBJ_ALWAYS, NULL, NULL),
                         0);
        reads(f, file, 7 * CHUNK - 1, 10);
        f->bytes[7 * CHUNK] ^= 1;
        assert_int_equal(pfs_obj_put(f->spy.inner, NULL, "layers/a", f->bytes, OBJECT,
                                     PFS_OBJ_ALWAYS, NULL, NULL),
                         0);
        assert_int_equal(file->ops->pread(file, &byte, 1, 7 * CHUNK), 0);
        assert_int_not_equal(byte, f->bytes[7 * CHUNK]);
        assert_true(file->ops->distrust(file, 7 * CHUNK - 1, 10));
        reads(f, file, 7 * CHUNK - 1, 10);
        assert_int_equal(f->spy.n, 2);
        file->ops->close(file);
    }
}

static void test_obj_io__only_reads(void **state)
{
    struct fixture *f = *state;
    const struct pfs_io_ops *ops = f->io->ops;
    struct pfs_file *file = open_file(f, "layers/a"), *other;
    struct iovec iov = {"x", 1};
    uint64_t n;

    assert_int_equal(ops->open(f->io, "x", PFS_IO_RDWR | PFS_IO_CREATE, &other), PFS_EROFS);
    assert_int_equal(ops->open(f->io, "x//y", PFS_IO_RDONLY, &other), PFS_EINVAL);
    assert_int_equal(ops->pwritev(file, &iov, 1, 0), PFS_EROFS);
    assert_int_equal(ops->sync(file), PFS_EROFS);
    assert_int_equal(ops->allocate(file, 1), PFS_EROFS);
    assert_int_equal(ops->rename(f->io, "a", "b"), PFS_EROFS);
    assert_int_equal(ops->unlink(f->io, "a"), PFS_EROFS);
    assert_int_equal(ops->mkdir(f->io, "a"), PFS_EROFS);
    assert_int_equal(ops->sync_dir(f->io, "a"), PFS_EROFS);
    assert_int_equal(ops->list(f->io, "a", NULL, NULL), PFS_EROFS);
    assert_int_equal(ops->space(f->io, &n, &n), PFS_EROFS);
    ops->writeback(file, 0, 1);
    file->ops->close(file);
}

static void test_obj_io__canceled_it_asks_no_more(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file = open_file(f, "layers/a");
    unsigned char byte;

    reads(f, file, 5 * CHUNK, 10);
    pfs_obj_io_cancel(f->io);
    reads(f, file, 5 * CHUNK + 10, 10); /* is here */
    assert_int_equal(file->ops->pread(file, &byte, 1, 20 * CHUNK), PFS_ECANCELED);
    file->ops->close(file);
}

#define TEST(f) cmocka_unit_test_setup_teardown(test_obj_io__##f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_random_read_is_one_request),
        TEST(fetches_what_is_missing_between),
        TEST(what_was_read_is_there_after_a_restart),
        TEST(size_is_a_head),
        TEST(one_request_for_all_who_want_it),
        TEST(one_failure_for_all_who_want_it),
        TEST(right_whoever_else_reads),
        TEST(gone_or_truncated),
        TEST(distrust_reads_again),
        TEST(only_reads),
        TEST(canceled_it_asks_no_more),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
