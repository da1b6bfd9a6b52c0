/* Which runs are merged. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/store/merge/compact.h"
#include "tests/lib/layer_model.h"

#define NONE UINT64_MAX

static void expect(const uint64_t *bytes, unsigned n, unsigned first, unsigned count)
{
    unsigned f = 99, c = 99;

    assert_true(pfs_compact_pick(bytes, n, NONE, &f, &c));
    assert_int_equal(f, first);
    assert_int_equal(c, count);
}

static void expect_nothing(const uint64_t *bytes, unsigned n)
{
    unsigned f, c;

    assert_false(pfs_compact_pick(bytes, n, NONE, &f, &c));
}

static void test_compact__the_smallest_part_of_a_group_that_does_not_fit(void **state)
{
    static const uint64_t runs[] = {100, 100, 70, 80, 70, 80, 100};
    unsigned first, count;

    (void)state;
    assert_true(pfs_compact_pick(runs, 7, 400, &first, &count));
    assert_int_equal(first, 2);
    assert_int_equal(count, 4);
    assert_false(pfs_compact_pick(runs, 7, 299, &first, &count));
}

static void test_compact__four_of_a_size(void **state)
{
    static const uint64_t few[] = {70, 80, 90}, four[] = {70, 80, 90, 100};
    static const uint64_t tiers[] = {70, 80, 300, 310, 320, 330, 5000};
    static const uint64_t growing[] = {1, 4, 16, 64, 256, 1024};

    (void)state;
    expect_nothing(NULL, 0);
    expect_nothing(few, 3);
    expect(four, 4, 0, 4);
    expect(tiers, 7, 2, 4);
    expect_nothing(growing, 6);
}

/* Runs are kept in their order: a small one behind a large one goes with the large ones. */
static void test_compact__small_behind_large(void **state)
{
    static const uint64_t mixed[] = {1, 5000, 1, 5000, 0, 5000, 90000};

    (void)state;
    expect(mixed, 7, 1, 5);
}

/* What has no room is left; what has is not held up by it. */
static void test_compact__no_more_than_fits(void **state)
{
    static const uint64_t runs[] = {70, 80, 90, 100, 5000, 5000, 5000, 5000};
    unsigned f, c;

    (void)state;
    assert_false(pfs_compact_pick(runs + 4, 4, 19999, &f, &c));
    assert_true(pfs_compact_pick(runs + 4, 4, 20000, &f, &c));
    assert_true(pfs_compact_pick(runs, 8, 1000, &f, &c));
    assert_int_equal(f, 0);
    assert_int_equal(c, 4);
}

/* 100,000 flushes of about one size: never many runs, and each byte is written again once for each
 * time that the whole has grown fourfold. */
static void test_compact__few_runs_little_writing(void **state)
{
    uint64_t runs[64], random = 3, flushed = 0, written = 0;
    unsigned n = 0, most = 0;

    (void)state;
    for (unsigned i = 0; i < 100000; i++) {
        unsigned first, count;
        uint64_t size = 900 + model_random(&random) % 200;

        memmove(runs + 1, runs, n * sizeof(*runs));
        runs[0] = size;
        n++;
        flushed += size;
        while (pfs_compact_pick(runs, n, NONE, &first, &count)) {
            uint64_t sum = 0;

            for (unsigned k = first; k < first + count; k++)
                sum += runs[k];
            runs[first] = sum;
            memmove(runs + first + 1, runs + first + count, (n - first - count) * sizeof(*runs));
            n -= count - 1;
            written += sum;
        }
        most = n > most ? n : most;
    }
    assert_in_range(most, 4, 27);             /* three of each of nine sizes */
    assert_in_range(written / flushed, 4, 8); /* log4(100000) is 8.3 */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_compact__four_of_a_size),
        cmocka_unit_test(test_compact__the_smallest_part_of_a_group_that_does_not_fit),
        cmocka_unit_test(test_compact__small_behind_large),
        cmocka_unit_test(test_compact__no_more_than_fits),
        cmocka_unit_test(test_compact__few_runs_little_writing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
