/* When a generation of a backup expires, and what keeps one that has. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/backup/expiry_rule.h"

#define HOUR_NS (3600 * PFS_NS_PER_S)

static enum pfs_verdict decide(const struct pfs_generations *all, size_t i, uint64_t keep_ns,
                               uint64_t now_ns)
{
    return pfs_expiry_decide(all, i,
                             &(struct pfs_expiry_facts){keep_ns, now_ns, .keeps_from = UINT64_MAX});
}

static void test_expiry_rule__gives_the_first_reason_that_applies(void **state)
{
    static const struct {
        struct pfs_generation g; /* number 5, followed by one that was replaced at 15 */
        struct pfs_expiry_facts facts;
        enum pfs_verdict verdict;
    } cases[] = {
        {{.replaced_ns = 10}, {.keep_ns = 10, .keeps_from = 6}, PFS_EXPIRED_AGED},
        {{.replaced_ns = 10}, {.keep_ns = 11, .keeps_from = 6}, PFS_KEPT_YOUNG},
        {{.replaced_ns = 10, .state_ns = 1}, {.keep_ns = 11, .keeps_from = 6}, PFS_KEPT_YOUNG},
        {{.replaced_ns = 10, .held = true}, {.keeps_from = 6}, PFS_KEPT_HELD},
        {{.state_ns = 1}, {.keeps_from = 6}, PFS_KEPT_UNDATED},
        {{.replaced_ns = 10}, {.keeps_from = 6, .is_suspended = true}, PFS_KEPT_SUSPENDED},
        {{.replaced_ns = 10}, {.keeps_from = 5}, PFS_KEPT_LATEST},
        {{.replaced_ns = 10}, {.keeps_from = 0}, PFS_KEPT_LATEST},
        {{.replaced_ns = 10, .is_needed = true}, {.keeps_from = 6}, PFS_KEPT_NEEDED},
        {{.replaced_ns = 10, .is_read = true}, {.keeps_from = 6}, PFS_KEPT_READ},
        {{.replaced_ns = 10, .is_read = true}, {.keep_ns = 11, .keeps_from = 6}, PFS_KEPT_YOUNG},
        {{.replaced_ns = 10, .is_cold = true}, {.keeps_from = 6}, PFS_EXPIRED_AGED},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_generation at[] = {cases[i].g, {.number = 6, .replaced_ns = 15}};
        struct pfs_expiry_facts facts = cases[i].facts;
        enum pfs_verdict verdict;

        at[0].number = 5;
        facts.now_ns = 20;
        verdict = pfs_expiry_decide(&(struct pfs_generations){.at = at, .n = 2}, 0, &facts);
        if (verdict != cases[i].verdict)
            fail_msg("case %zu: %s", i, pfs_verdict_text(verdict));
    }
}

static void test_expiry_rule__has_an_age_that_no_clock_can_inflate(void **state)
{
    static const struct {
        uint64_t replaced_ns[4]; /* the first is asked about */
        size_t n;
        uint64_t now_ns, age_ns;
    } cases[] = {
        {{10, 15}, 2, 20, 10},
        {{10}, 1, 1000, 0},             /* one pause may be a jump of the clock */
        {{10, 11}, 2, 1000, 2},         /* so it counts as the second longest */
        {{10, 1000, 1003}, 3, 1004, 7}, /* also in the past */
        {{100, 1, 50, 101}, 4, 102, 2}, /* the clock was behind for a while */
        {{10, 5000}, 2, 12, 0},         /* or ahead */
        {{10, 0, 15}, 3, 20, 10},       /* one of unknown age makes no pause */
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_generation at[4];
        const struct pfs_generations all = {.at = at, .n = cases[i].n};

        for (size_t k = 0; k < all.n; k++)
            at[k] =
                (struct pfs_generation){.number = k + 1, .replaced_ns = cases[i].replaced_ns[k]};
        if (decide(&all, 0, cases[i].age_ns, cases[i].now_ns) != PFS_EXPIRED_AGED ||
            decide(&all, 0, cases[i].age_ns + 1, cases[i].now_ns) != PFS_KEPT_YOUNG)
            fail_msg("case %zu has another age", i);
    }
}

static void test_expiry_rule__thins_out_a_known_day_below_the_newest(void **state)
{
    struct pfs_generation at[PFS_GENERATIONS_DENSE + 2];
    const struct pfs_generations all = {.at = at, .n = PFS_GENERATIONS_DENSE + 2};

    (void)state;
    for (size_t i = 0; i < all.n; i++)
        at[i] = (struct pfs_generation){i + 1, i + 1, .replaced_ns = i + 2};
    for (size_t i = 0; i < all.n; i++)
        assert_int_equal(decide(&all, i, UINT64_MAX, 100),
                         i == 1 ? PFS_EXPIRED_THINNED : PFS_KEPT_YOUNG);
    at[0].state_ns = at[1].state_ns = 0;
    assert_int_equal(decide(&all, 1, UINT64_MAX, 100), PFS_KEPT_YOUNG);
}

/* A clone every hour for ten days, kept for seven; the sixth is held. A year's jump of the clock
 * in between changes nothing. */
static void test_expiry_rule__over_ten_days(void **state)
{
    struct pfs_generation at[240];
    const struct pfs_generations all = {.at = at, .n = 240};

    (void)state;
    for (unsigned jump_at = 200; jump_at <= 240; jump_at++) {
        for (unsigned i = 0; i < 240; i++) {
            const uint64_t ns = (24 + i + (i >= jump_at) * 8760U) * HOUR_NS;

            at[i] = (struct pfs_generation){i + 1, ns, ns + HOUR_NS, .held = i == 5};
        }
        for (unsigned i = 0; i < 240; i++)
            assert_int_equal(decide(&all, i, 168 * HOUR_NS, at[239].replaced_ns) < PFS_EXPIRED_AGED,
                             i == 5 || i >= 192 || (i >= 72 && i % 24 == 0));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_expiry_rule__gives_the_first_reason_that_applies),
        cmocka_unit_test(test_expiry_rule__has_an_age_that_no_clock_can_inflate),
        cmocka_unit_test(test_expiry_rule__thins_out_a_known_day_below_the_newest),
        cmocka_unit_test(test_expiry_rule__over_ten_days),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
