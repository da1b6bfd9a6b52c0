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
#include "tests/lib/spystore.h"

#define CHUNK   ((uint64_t)PFS_OBJ_CHUNK)
#define OBJECT  (40 * CHUNK + 1000)
#define REGION  PFS_FETCH_REGION_BYTES
#define WAIT_NS (60 * PFS_NS_PER_S)

struct fixture {
    char dir[64];
    struct spystore spy;
    struct pfs_obj_cache *cache;
    struct pfs_io *io;
    unsigned char *bytes;
};

static void reopen(struct fixture *f, bool cached)
{
    char dir[80];

    if (f->io)
        f->io->ops->destroy(f->io);
    pfs_obj_cache_close(f->cache);
    f->cache = NULL;
    snprintf(dir, sizeof(dir), "%s/cache", f->dir);
    if (cached)
        assert_int_equal(pfs_obj_cache_open(dir, 64 << 20, &f->cache), 0);
    assert_int_equal(pfs_obj_io_create(&f->spy.store, f->cache, &f->io), 0);
    f->spy.n = f->spy.heads = 0;
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    uint64_t x = 1;

    assert_non_null(f);
    strcpy(f->dir, "/tmp/pagefs-objio.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    assert_int_equal(pfs_objstore_open(f->dir, NULL, &f->spy.inner), 0);
    spystore_init(&f->spy);
    f->bytes = malloc(OBJECT);
    assert_non_null(f->bytes);
    for (uint64_t i = 0; i < OBJECT; i++) {
        x = x * UINT64_C(6364136223846793005) + 1442695040888963407;
        f->bytes[i] = (unsigned char)(x >> 56);
    }
    assert_int_equal(
        pfs_obj_put(f->spy.inner, NULL, "layers/a", f->bytes, OBJECT, PFS_OBJ_ALWAYS, NULL, NULL),
        0);
    reopen(f, true);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    char command[100];

    f->io->ops->destroy(f->io);
    pfs_obj_cache_close(f->cache);
    pfs_objstore_close(f->spy.inner);
    spystore_release(&f->spy);
    pthread_mutex_destroy(&f->spy.mu);
    snprintf(command, sizeof(command), "rm -rf %s", f->dir);
    if (system(command))
        return -1;
    free(f->bytes);
    free(f);
    return 0;
}

static struct pfs_file *open_file(struct fixture *f, const char *name)
{
    struct pfs_file *file;

    assert_int_equal(f->io->ops->open(f->io, name, PFS_IO_RDONLY, &file), 0);
    return file;
}

static void reads(struct fixture *f, struct pfs_file *file, uint64_t off, size_t len)
{
    unsigned char *got = malloc(len + 1);

    assert_non_null(got);
    got[len] = 42;
    assert_int_equal(file->ops->pread(file, got, len, off), 0);
    if (len)
        assert_memory_equal(got, f->bytes + off, len);
    assert_int_equal(got[len], 42);
    free(got);
}

static void asked(struct fixture *f, unsigned i, uint64_t first, uint64_t chunks)
{
    assert_true(i < f->spy.n);
    assert_int_equal(f->spy.off[i], first * CHUNK);
    assert_int_equal(f->spy.len[i], chunks * CHUNK);
}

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

/* Until so many requests are waiting. */
static void wait_for(struct fixture *f, unsigned n)
{
    const uint64_t until = pfs_mono_ns() + WAIT_NS;
    unsigned waiting = 0;

    while (waiting < n && pfs_mono_ns() < until) {
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        pthread_mutex_lock(&f->spy.mu);
        waiting = f->spy.waiting;
        pthread_mutex_unlock(&f->spy.mu);
    }
    assert_true(waiting >= n);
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

/* --- prefetching ------------------------------------------------------------------------------ */

static void put_large(struct fixture *f, uint64_t size)
{
    f->bytes = realloc(f->bytes, size);
    assert_non_null(f->bytes);
    for (uint64_t i = 0; i < size; i += 8)
        pfs_put64(f->bytes + i, i * UINT64_C(0x9e3779b97f4a7c15));
    assert_int_equal(
        pfs_obj_put(f->spy.inner, NULL, "large", f->bytes, size, PFS_OBJ_ALWAYS, NULL, NULL), 0);
}

static uint64_t fetched_bytes(struct fixture *f)
{
    struct pfs_obj_io_stats stats;

    pfs_obj_io_stats(f->io, &stats);
    return stats.fetched_bytes;
}

static void open_gates(struct fixture *f)
{
    pthread_mutex_lock(&f->spy.mu);
    f->spy.ahead_closed = false;
    pthread_cond_broadcast(&f->spy.changed);
    pthread_mutex_unlock(&f->spy.mu);
}

static void test_obj_io__announced_ranges_come_in_parallel_and_once(void **state)
{
    const uint64_t size = 48 << 20;
    struct fixture *f = *state;

    put_large(f, size);
    for (unsigned cached = 0; cached < 2; cached++) {
        struct pfs_file *file;

        reopen(f, cached);
        file = open_file(f, "large");
        f->spy.ahead_closed = true;
        for (uint64_t off = 0; off < size; off += 2 * REGION)
            file->ops->prefetch(file, off, size - off, PFS_PREFETCH_SURE);
        wait_for(f, 12);
        open_gates(f);
        for (uint64_t off = 0; off < size; off += 16384)
            reads(f, file, off, 16384);
        assert_int_equal(f->spy.n, size / REGION);
        assert_int_equal(fetched_bytes(f), size);
        file->ops->close(file);
    }
}

/* All tasks hang in guesses, and more of those are queued. */
static void test_obj_io__readers_dont_wait_behind_guesses(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file;

    put_large(f, 16 * REGION);
    file = open_file(f, "large");
    f->spy.ahead_closed = true;
    file->ops->prefetch(file, 0, 15 * REGION, PFS_PREFETCH_GUESS);
    wait_for(f, 12);
    reads(f, file, 100, 8000);
    asked(f, 12, 0, 1);
    reads(f, file, 14 * REGION, 8000);
    asked(f, 13, 14 * REGION / CHUNK, 1);
    file->ops->prefetch(file, 15 * REGION, REGION, PFS_PREFETCH_SURE);
    reads(f, file, 15 * REGION, 8000); /* it fetches what it has announced by itself */
    asked(f, 14, 15 * REGION / CHUNK, REGION / CHUNK);
    file->ops->close(file);
}

static void test_obj_io__a_region_with_misses_is_fetched(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file;
    unsigned seed = 1;

    put_large(f, 4 * REGION);
    f->spy.pause_ns = 50000000;
    file = open_file(f, "large");
    for (uint64_t off = 0; off < 4 * REGION; off += REGION)
        reads(f, file, off, 8000);
    assert_int_equal(fetched_bytes(f), 4 * CHUNK);
    for (unsigned i = 0; i < 2000; i++)
        reads(f, file, (uint64_t)rand_r(&seed) % (4 * REGION - 8000), 8000);
    assert_in_range(f->spy.n, 8, 100); /* of 256 chunks */
    file->ops->close(file);
}

static void test_obj_io__guesses_need_credit_and_a_cache(void **state)
{
    struct fixture *f = *state;

    put_large(f, 2 * REGION);
    for (unsigned cached = 0; cached < 2; cached++) {
        struct pfs_file *file;

        reopen(f, cached);
        if (cached)
            pfs_fetch_account_forfeit(pfs_obj_cache_account(f->cache));
        file = open_file(f, "large");
        file->ops->prefetch(file, 0, REGION, PFS_PREFETCH_GUESS);
        reads(f, file, 0, 4 * CHUNK); /* a long read would wait for the guess */
        assert_int_equal(fetched_bytes(f), 4 * CHUNK);
        file->ops->close(file);
    }
}

static void test_obj_io__ends_while_it_prefetches(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file = open_file(f, "layers/a");

    f->spy.ahead_closed = true; /* it would take for ever */
    file->ops->prefetch(file, 0, 100 * REGION, PFS_PREFETCH_SURE);
    wait_for(f, 12);
    file->ops->close(file);
    reopen(f, true);
}

static void test_obj_io__others_leave_only_a_part_of_the_memory(void **state)
{
    struct fixture *f = *state;
    struct pfs_obj_memory memory = {.chunks = 2048, .holders = 30};
    struct pfs_file *file;

    put_large(f, 32 << 20);
    pfs_obj_io_share(f->io, NULL, &memory);
    file = open_file(f, "large");
    file->ops->prefetch(file, 0, 32 << 20, PFS_PREFETCH_SURE);
    for (uint64_t off = 0; off < 32 << 20; off += CHUNK) {
        reads(f, file, off, CHUNK);
        assert_in_range(memory.chunks - 2048, 0, 2048 / 31 + 1);
    }
    file->ops->close(file);
    reopen(f, false);
    assert_true(memory.chunks == 2048 && memory.holders == 30);
}

/* What nobody has asked for yet is nobody's failure. */
static void test_obj_io__a_prefetch_may_fail(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file = open_file(f, "layers/a");

    f->spy.ahead_err = PFS_EIO;
    f->spy.ahead_closed = true;
    file->ops->prefetch(file, 0, OBJECT, PFS_PREFETCH_SURE);
    wait_for(f, 1);
    open_gates(f);
    reads(f, file, 0, OBJECT);
    assert_int_equal(f->spy.n, 2);
    file->ops->close(file);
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
        TEST(announced_ranges_come_in_parallel_and_once),
        TEST(readers_dont_wait_behind_guesses),
        TEST(a_region_with_misses_is_fetched),
        TEST(guesses_need_credit_and_a_cache),
        TEST(ends_while_it_prefetches),
        TEST(others_leave_only_a_part_of_the_memory),
        TEST(a_prefetch_may_fail),
        TEST(gone_or_truncated),
        TEST(distrust_reads_again),
        TEST(only_reads),
        TEST(canceled_it_asks_no_more),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
