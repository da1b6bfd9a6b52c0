/* Read-ahead from a pageserver that only counts: every page has its number in it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/clock.h"
#include "fs/serve/read_ahead.h"

#define PAGES 4096 /* in the file */
#define LSN   1000

static const struct pfs_page_query query = {.branch = 1, .lsn = LSN, .floor = LSN};

struct fixture {
    struct pfs_caller caller; /* first */
    struct pfs_page_source source;
    struct pfs_read_ahead *ra;
    atomic_uint calls;
    _Atomic uint64_t requested; /* pages below this were requested */
    atomic_int fails;
};

static int answer(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                  struct pfs_reply *reply)
{
    struct fixture *x = (struct fixture *)caller;
    struct pfs_key key = call->from;
    uint64_t before;

    assert_int_equal(branch, 1);
    assert_int_equal(call->kind, PFS_CALL_PAGES);
    x->calls++;
    if (x->fails)
        return pfs_fail(x->fails, "the test wants it");
    pfs_buf_init(&reply->bytes, 1 << 20);
    assert_int_equal(pfs_answer_begin(&reply->bytes), 0);
    for (uint32_t i = 0; i < call->count; i++, key.b++) {
        const struct pfs_version v = {.key = key,
                                      .lsn = key.b < PAGES ? 1 : 0,
                                      .kind = PFS_KIND_VALUE,
                                      .len = sizeof(key.b),
                                      .data = &key.b};

        assert_int_equal(pfs_answer_add(&reply->bytes, &v), 0);
    }
    before = x->requested;
    while (before < key.b && !atomic_compare_exchange_weak(&x->requested, &before, key.b))
        continue;
    return pfs_answer_read(reply->bytes.data, reply->bytes.len, &reply->answer);
}

static int setup(void **state)
{
    struct fixture *x = calloc(1, sizeof(*x));

    x->caller.call = answer;
    x->source = (struct pfs_page_source){.caller = &x->caller, .most = 32};
    x->ra = pfs_read_ahead_create(&x->source);
    *state = x;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *x = *state;

    pfs_read_ahead_destroy(x->ra);
    free(x);
    return 0;
}

static void read_page(struct fixture *x, uint64_t number)
{
    const struct pfs_key key = {.type = PFS_KEY_PAGE, .a = 7, .b = number};
    struct pfs_page_batch *batch;
    struct pfs_version v;

    assert_int_equal(pfs_read_ahead_page(x->ra, &query, &key, &v, &batch), 0);
    assert_memory_equal(v.data, &number, sizeof(number));
    pfs_page_batch_put(batch);
}

/* The kernel reads a file in order with several requests at once, so their pages mix. */
static void test_read_ahead__mixed_requests_are_one_reader(void **state)
{
    struct fixture *x = *state;

    for (uint64_t i = 0; i < PAGES; i += 64)
        for (uint64_t page = 0; page < 16; page++)
            for (uint64_t request = 0; request < 4; request++)
                read_page(x, i + 16 * request + page);
    assert_in_range(x->calls, PAGES / 32, PAGES / 16);
}

static void test_read_ahead__next_pages_are_under_way(void **state)
{
    const uint64_t until_ns = pfs_mono_ns() + 60 * PFS_NS_PER_S;
    struct fixture *x = *state;

    for (uint64_t i = 0; i < 22; i++) /* 1, 4, 16, and the first of the rest of 32 */
        read_page(x, i);
    /* Threads make the last four calls, in any order. */
    while ((x->requested < 5 * 32 || x->calls < 8) && pfs_mono_ns() < until_ns)
        sched_yield();
    assert_int_equal(x->requested, 5 * 32);
    assert_int_equal(x->calls, 8);
}

static void test_read_ahead__single_pages_stay_single(void **state)
{
    struct fixture *x = *state;

    for (uint64_t i = 0; i < 1000; i++)
        read_page(x, i * 1237 % PAGES);
    assert_int_equal(x->calls, 1000);
}

static void test_read_ahead__errors_end_with_their_cause(void **state)
{
    const struct pfs_key key = {.type = PFS_KEY_PAGE, .a = 7, .b = 100};
    struct fixture *x = *state;
    struct pfs_page_batch *batch;
    struct pfs_version v;

    for (uint64_t i = 0; i < 100; i++)
        read_page(x, i);
    x->fails = PFS_ERANGE;
    for (struct pfs_key far = key; far.b < 500; far.b++) {
        const int err = pfs_read_ahead_page(x->ra, &query, &far, &v, &batch);

        assert_true(err == 0 || err == PFS_ERANGE);
        if (!err)
            pfs_page_batch_put(batch);
    }
    x->fails = 0;
    for (uint64_t i = 100; i < 500; i++)
        read_page(x, i);
}

static void *read_all(void *arg)
{
    for (uint64_t i = 0; i < PAGES; i++)
        read_page(arg, i);
    return NULL;
}

static void test_read_ahead__threads_share_calls(void **state)
{
    struct fixture *x = *state;
    pthread_t threads[4];

    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, read_all, x), 0);
    for (unsigned i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
    assert_true(x->calls < PAGES);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_read_ahead__##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(mixed_requests_are_one_reader), TEST(next_pages_are_under_way),
        TEST(single_pages_stay_single),      TEST(errors_end_with_their_cause),
        TEST(threads_share_calls),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
