/* Terms along a journal, and what a quorum is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "consensus/config.h"

static struct pfs_terms history(const struct pfs_term_start *at, unsigned n)
{
    struct pfs_terms h = {.n = n};

    memcpy(h.at, at, n * sizeof(*at));
    assert_true(pfs_terms_valid(&h));
    return h;
}

#define HISTORY(...)                                                                               \
    history((struct pfs_term_start[]){__VA_ARGS__},                                                \
            sizeof((struct pfs_term_start[]){__VA_ARGS__}) / sizeof(struct pfs_term_start))

static void test_history__term_at(void **state)
{
    struct pfs_terms h = HISTORY({2, 10}, {5, 30});

    (void)state;
    assert_int_equal(pfs_terms_term_at(&h, 9), 0);
    assert_int_equal(pfs_terms_term_at(&h, 10), 2); /* adopted, nothing written yet: it counts */
    assert_int_equal(pfs_terms_term_at(&h, 29), 2);
    assert_int_equal(pfs_terms_term_at(&h, 30), 5);
    pfs_terms_cut(&h, 29);
    assert_int_equal(h.n, 1);
    pfs_terms_cut(&h, 9);
    assert_int_equal(pfs_terms_last(&h), 0);
}

static void test_history__a_term_without_a_byte_leaves_no_entry(void **state)
{
    struct pfs_terms h = HISTORY({2, 10}, {5, 30});

    (void)state;
    assert_true(pfs_terms_begin(&h, 6, 30));
    assert_int_equal(h.n, 2);
    assert_int_equal(h.at[1].term, 6);
    assert_true(pfs_terms_begin(&h, 7, 20)); /* what was behind 20 was not elected */
    assert_int_equal(h.n, 2);
    assert_int_equal(h.at[1].term, 7);
    assert_int_equal(h.at[1].lsn, 20);
}

static void test_history__is_bounded(void **state)
{
    struct pfs_terms h = {0};

    (void)state;
    for (unsigned i = 1; i <= PFS_HISTORY_MAX; i++)
        assert_true(pfs_terms_begin(&h, i, i * 10));
    assert_false(pfs_terms_begin(&h, 1000, 100000));
    assert_int_equal(h.n, PFS_HISTORY_MAX);
    assert_true(pfs_terms_begin(&h, 1000, PFS_HISTORY_MAX * 10)); /* in place of the last */
    pfs_terms_forget(&h, 55); /* terms 1 to 4 ended below: 5 has [50, 60) */
    assert_int_equal(h.at[0].term, 5);
    assert_int_equal(h.n, PFS_HISTORY_MAX - 4);
    pfs_terms_forget(&h, 60); /* there may be a journal that ends right there */
    assert_int_equal(h.at[0].term, 5);
    pfs_terms_forget(&h, UINT64_MAX);
    assert_int_equal(h.n, 1); /* the last one never ends */
}

static void test_history__what_is_invalid(void **state)
{
    struct pfs_terms h = {.n = 2, .at = {{2, 10}, {2, 20}}};

    (void)state;
    assert_false(pfs_terms_valid(&h));
    h.at[1] = (struct pfs_term_start){3, 10};
    assert_false(pfs_terms_valid(&h));
    h.at[1].lsn = 11;
    assert_true(pfs_terms_valid(&h));
    h.at[0].term = 0;
    assert_false(pfs_terms_valid(&h));
    h.n = PFS_HISTORY_MAX + 1;
    assert_false(pfs_terms_valid(&h));
}

/* own history, own end, leader's history: where they part. */
static void test_history__divergence(void **state)
{
    static const struct {
        struct pfs_term_start own[3];
        unsigned n_own;
        pfs_lsn end;
        struct pfs_term_start leader[3];
        unsigned n_leader;
        pfs_lsn want;
    } cases[] = {
        /* behind, on the same line */
        {{{1, 10}}, 1, 50, {{1, 10}, {2, 80}}, 2, 50},
        /* too much of the term that was elected on less */
        {{{1, 10}}, 1, 90, {{1, 10}, {2, 80}}, 2, 80},
        /* a term of its own that lost */
        {{{1, 10}, {2, 40}}, 2, 70, {{1, 10}, {3, 40}}, 2, 40},
        {{{1, 10}, {2, 40}}, 2, 70, {{1, 10}, {3, 60}}, 2, 40},
        {{{1, 10}, {2, 60}}, 2, 70, {{1, 10}, {3, 40}}, 2, 40},
        /* an entry behind the end means nothing */
        {{{1, 10}, {4, 60}}, 2, 30, {{1, 10}, {2, 20}, {5, 90}}, 3, 20},
        {{{1, 10}, {4, 60}}, 2, 30, {{1, 10}, {5, 90}}, 2, 30},
        /* several terms apart, common in the middle */
        {{{1, 10}, {3, 20}, {4, 30}}, 3, 40, {{1, 10}, {3, 20}, {5, 35}}, 3, 30},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct pfs_terms own = history(cases[i].own, cases[i].n_own);
        struct pfs_terms leader = history(cases[i].leader, cases[i].n_leader);
        pfs_lsn lsn = 0;

        assert_int_equal(pfs_terms_divergence(&own, cases[i].end, &leader, &lsn), 0);
        assert_int_equal(lsn, cases[i].want);
    }
}

static void test_history__nothing_in_common(void **state)
{
    struct pfs_terms own = HISTORY({1, 10}), leader = HISTORY({2, 10}), none = {0}, odd;
    pfs_lsn lsn;

    (void)state;
    assert_int_equal(pfs_terms_divergence(&own, 50, &leader, &lsn), PFS_ENOENT);
    assert_int_equal(pfs_terms_divergence(&none, 50, &leader, &lsn), PFS_ENOENT);
    assert_int_equal(pfs_terms_divergence(&own, 9, &own, &lsn), PFS_ENOENT);
    odd = HISTORY({1, 20});
    assert_int_equal(pfs_terms_divergence(&own, 50, &odd, &lsn), PFS_ECORRUPT);
}

/* --- quorums ---------------------------------------------------------------------------------- */

/* A node of id n says values[n]. */
static uint64_t say(const void *ctx, struct pfs_peer_id node)
{
    return ((const uint64_t *)ctx)[node.id];
}

static struct pfs_members members(unsigned n, unsigned first)
{
    struct pfs_members m = {.n = n};

    for (unsigned i = 0; i < n; i++)
        m.at[i].node = (struct pfs_peer_id){first + i, 1};
    return m;
}

static void test_config__a_quorum_is_more_than_half(void **state)
{
    uint64_t values[] = {0, 30, 10, 20, 50, 40};
    static const uint64_t want[] = {0, 30, 10, 20, 20, 30};

    (void)state;
    for (unsigned n = 0; n <= 5; n++) {
        struct pfs_members m = members(n, 1);

        assert_int_equal(pfs_members_agreed(&m, say, values), want[n]);
    }
}

static void test_config__both_sets_of_a_joint_one_agree(void **state)
{
    uint64_t values[] = {0, 30, 30, 0, 5, 20, 30};
    struct pfs_config config = {.generation = 1, .now = members(3, 1)};

    (void)state;
    assert_int_equal(pfs_config_agreed(&config, say, values), 30);
    config.next = members(3, 4);
    assert_int_equal(pfs_config_agreed(&config, say, values), 20);
    config.next = members(1, 3);
    assert_int_equal(pfs_config_agreed(&config, say, values), 0);
}

static void test_config__what_is_invalid(void **state)
{
    struct pfs_config config = {.generation = 1, .now = members(3, 1)};

    (void)state;
    assert_true(pfs_config_valid(&config));
    config.now.at[2].node = (struct pfs_peer_id){1, 2}; /* one node twice, with another disk */
    assert_false(pfs_config_valid(&config));
    config.now.at[2].node = (struct pfs_peer_id){3, 0};
    assert_false(pfs_config_valid(&config));
    config.now = members(0, 0);
    assert_false(pfs_config_valid(&config));
    config.generation = 0;
    assert_true(pfs_config_valid(&config));
    config.term = 1;
    assert_false(pfs_config_valid(&config));
    config = (struct pfs_config){.generation = PFS_TERM_MAX + 1, .now = members(3, 1)};
    assert_false(pfs_config_valid(&config));
    config = (struct pfs_config){.generation = 1, .now = members(1, 1)};
    memset(config.now.at[0].address, 'x', PFS_ADDRESS_MAX);
    assert_false(pfs_config_valid(&config));
}

static void test_config__the_newer_one(void **state)
{
    (void)state;
    assert_true(pfs_config_cmp(2, 1, 1, 9) > 0); /* term first */
    assert_true(pfs_config_cmp(2, 1, 2, 2) < 0);
    assert_int_equal(pfs_config_cmp(2, 2, 2, 2), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_history__term_at),
        cmocka_unit_test(test_history__a_term_without_a_byte_leaves_no_entry),
        cmocka_unit_test(test_history__is_bounded),
        cmocka_unit_test(test_history__what_is_invalid),
        cmocka_unit_test(test_history__divergence),
        cmocka_unit_test(test_history__nothing_in_common),
        cmocka_unit_test(test_config__a_quorum_is_more_than_half),
        cmocka_unit_test(test_config__both_sets_of_a_joint_one_agree),
        cmocka_unit_test(test_config__what_is_invalid),
        cmocka_unit_test(test_config__the_newer_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
