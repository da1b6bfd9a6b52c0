/* Objects as files: what is fetched before it is read, and who waits for that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <pthread.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "objstore/objio.h"
#include "tests/unit/objstore/obj_io_fixture.h"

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

static void test_obj_prefetch__announced_ranges_come_in_parallel_and_once(void **state)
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
static void test_obj_prefetch__readers_dont_wait_behind_guesses(void **state)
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

static void test_obj_prefetch__a_region_with_misses_is_fetched(void **state)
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

static void test_obj_prefetch__guesses_need_credit_and_a_cache(void **state)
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

static void test_obj_prefetch__ends_while_it_prefetches(void **state)
{
    struct fixture *f = *state;
    struct pfs_file *file = open_file(f, "layers/a");

    f->spy.ahead_closed = true; /* it would take for ever */
    file->ops->prefetch(file, 0, 100 * REGION, PFS_PREFETCH_SURE);
    wait_for(f, 12);
    file->ops->close(file);
    reopen(f, true);
}

static void test_obj_prefetch__others_leave_only_a_part_of_the_memory(void **state)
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
static void test_obj_prefetch__a_prefetch_may_fail(void **state)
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

#define TEST(f) cmocka_unit_test_setup_teardown(test_obj_prefetch__##f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(announced_ranges_come_in_parallel_and_once),
        TEST(readers_dont_wait_behind_guesses),
        TEST(a_region_with_misses_is_fetched),
        TEST(guesses_need_credit_and_a_cache),
        TEST(ends_while_it_prefetches),
        TEST(others_leave_only_a_part_of_the_memory),
        TEST(a_prefetch_may_fail),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
