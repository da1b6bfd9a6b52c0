/* When a region is fetched, and how much may be guessed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/checksum.h"
#include "objstore/fetch_policy.h"

#define MS     UINT64_C(1000000)
#define MIB    (UINT64_C(1) << 20)
#define REGION PFS_FETCH_REGION_BYTES

static struct pfs_fetch_account *account_of(uint64_t cache_bytes)
{
    struct pfs_fetch_account *account = calloc(1, sizeof(*account));

    assert_non_null(account);
    pfs_fetch_account_init(account, cache_bytes);
    return account;
}

static void measure(struct pfs_fetch_cost *cost, uint64_t latency_ms, uint64_t mb_per_s,
                    unsigned others)
{
    for (unsigned i = 0; i < 300; i++) {
        pfs_fetch_cost_note_miss(cost, latency_ms * MS);
        pfs_fetch_cost_note_guess(cost, REGION, latency_ms * MS + REGION * 1000 / mb_per_s, others);
    }
}

static uint64_t hash_of(uint64_t region)
{
    return pfs_checksum(&region, sizeof(region));
}

/* At which miss a new region is fetched; 0: not at all. */
static unsigned misses_until_fetch(const struct pfs_fetch_cost *cost)
{
    struct pfs_fetch_account *account = account_of(1024 * MIB);
    unsigned n = 1;

    while (n < 1000 && !pfs_fetch_account_miss(account, cost, hash_of(1)))
        n++;
    free(account);
    return n % 1000;
}

static void test_fetch_policy__a_region_is_fetched_when_its_misses_have_cost_as_much(void **state)
{
    static const struct {
        unsigned latency_ms, mb_per_s, others, miss;
    } cases[] = {
        {30, 100, 0, 3}, {30, 300, 0, 2},  {1, 100, 0, 43}, {30, 10, 0, 15},
        {30, 10, 9, 3},  {300, 900, 0, 2}, {1, 1, 0, 0} /* beyond what is counted */
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_fetch_cost cost = {0};

        measure(&cost, cases[i].latency_ms, cases[i].mb_per_s, cases[i].others);
        assert_int_equal(misses_until_fetch(&cost), cases[i].miss);
    }
    assert_int_equal(misses_until_fetch(&(struct pfs_fetch_cost){0}), 0);
}

static void test_fetch_policy__estimates_follow_the_store_but_not_one_stall(void **state)
{
    struct pfs_fetch_cost cost = {0};

    (void)state;
    pfs_fetch_cost_note_miss(&cost, 30 * MS);
    pfs_fetch_cost_note_guess(&cost, REGION, 10000 * MS, 0); /* the very first one */
    pfs_fetch_cost_note_miss(&cost, 10000 * MS);
    assert_int_equal(misses_until_fetch(&cost), 3);
    measure(&cost, 30, 10, 0);
    assert_int_equal(misses_until_fetch(&cost), 15);
}

static void test_fetch_policy__scattered_lookups_fetch_no_region(void **state)
{
    struct pfs_fetch_account *account = account_of(1024 * MIB);
    struct pfs_fetch_cost cost = {0};

    (void)state;
    measure(&cost, 30, 300, 0);
    for (uint64_t region = 0; region < 262144; region++) /* once into each of a terabyte */
        assert_false(pfs_fetch_account_miss(account, &cost, hash_of(region)));
    free(account);
}

/* Every lookup misses, as if the cache lost whatever it got. */
static void test_fetch_policy__a_small_cache_is_flooded_only_once(void **state)
{
    const uint64_t cache = 256 * MIB, block = 8192, lookups = 100000;
    struct pfs_fetch_account *account = account_of(cache);
    struct pfs_fetch_cost cost = {0};
    uint64_t guessed = 0;

    (void)state;
    measure(&cost, 30, 100, 0);
    for (uint64_t i = 0; i < lookups; i++) {
        pfs_fetch_account_earn(account, block);
        if (pfs_fetch_account_miss(account, &cost, hash_of(hash_of(i) % 1000))) {
            pfs_fetch_account_spend(account, REGION);
            guessed += REGION;
        }
    }
    assert_in_range(guessed, cache * 3 / 4, cache * 3 / 4 + lookups * block);
    pfs_fetch_account_earn(account, 100 * cache); /* a long time of hits */
    assert_int_equal(account->credit_bytes, cache * 3 / 4);
    pfs_fetch_account_forfeit(account);
    assert_false(pfs_fetch_account_may_guess(account));
    free(account);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fetch_policy__a_region_is_fetched_when_its_misses_have_cost_as_much),
        cmocka_unit_test(test_fetch_policy__estimates_follow_the_store_but_not_one_stall),
        cmocka_unit_test(test_fetch_policy__scattered_lookups_fetch_no_region),
        cmocka_unit_test(test_fetch_policy__a_small_cache_is_flooded_only_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
