#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apps/mistakes/bisect_search.h"

#define START UINT64_C(0x1000000)

/* Commits 0 to n - 1, with a long stretch without any before commit `gap_at`. */
struct history {
    uint64_t n, gap_at, gap_bytes;
    uint64_t changed_at; /* the first commit with the change */
    uint64_t period;     /* if not 0, the change comes and goes after so many commits */
    unsigned servers, fails_at;
    uint64_t last_changed;
};

static pfs_lsn lsn_of(const struct history *h, uint64_t i)
{
    return START + i * 200 + (i >= h->gap_at ? h->gap_bytes : 0);
}

static bool has_change(const struct history *h, uint64_t i)
{
    return i >= h->changed_at && (!h->period || (h->n - 1 - i) / h->period % 2 == 0);
}

static int list(void *ctx, pfs_lsn from, pfs_lsn to, struct pfs_bisect_commit *out, size_t max,
                size_t *n)
{
    const struct history *h = ctx;
    uint64_t i = 0;

    assert_in_range(max, 1, PFS_BISECT_PAGE);
    for (uint64_t step = UINT64_C(1) << 32; step; step /= 2)
        if (lsn_of(h, i + step - 1) < from)
            i += step;
    for (*n = 0; *n < max && i < h->n && lsn_of(h, i) < to; i++)
        out[(*n)++] = (struct pfs_bisect_commit){i, lsn_of(h, i)};
    return 0;
}

static int is_changed(void *ctx, const struct pfs_bisect_commit *commit, uint64_t left, bool *out)
{
    struct history *h = ctx;

    assert_true(left > 0);
    if (++h->servers == h->fails_at)
        return pfs_fail(PFS_EIO, "the server is lost");
    *out = has_change(h, commit->xid);
    if (*out)
        h->last_changed = commit->xid;
    return 0;
}

static int search(struct history *h, struct pfs_bisect_commit *out)
{
    return pfs_bisect_search(&(struct pfs_bisect_source){list, is_changed, h}, lsn_of(h, h->n),
                             out);
}

static void must_find(struct history h, unsigned most_servers)
{
    struct pfs_bisect_commit found;

    assert_int_equal(search(&h, &found), 0);
    assert_int_equal(found.lsn, lsn_of(&h, found.xid));
    assert_int_equal(found.xid, h.last_changed);
    assert_true(has_change(&h, found.xid));
    assert_true(found.xid == 0 || !has_change(&h, found.xid - 1));
    assert_in_range(h.servers, 1, most_servers);
}

static void test_bisect_search__finds_each_commit(void **state)
{
    (void)state;
    for (uint64_t n = 1; n < 16; n++)
        for (uint64_t at = 0; at < n; at++)
            must_find((struct history){.n = n, .changed_at = at}, 4);
    for (uint64_t at = 0; at < 2001; at++)
        must_find((struct history){.n = 2001, .changed_at = at}, 12);
}

static void test_bisect_search__a_hundred_million_commits_take_28_servers(void **state)
{
    const uint64_t n = 100000000;

    (void)state;
    for (uint64_t at = 0; at < n; at += n / 9)
        must_find((struct history){.n = n, .changed_at = at}, 28);
}

static void test_bisect_search__wal_without_commits_costs_few_servers(void **state)
{
    (void)state;
    for (uint64_t at = 0; at < 100000; at += 12500)
        must_find((struct history){100000, 50000, UINT64_C(1) << 40, .changed_at = at}, 19);
}

static void test_bisect_search__finds_one_of_several_changes(void **state)
{
    (void)state;
    for (uint64_t period = 1; period < 50000; period *= 3)
        must_find((struct history){.n = 50000, .changed_at = 1, .period = period}, 17);
}

static void test_bisect_search__names_nothing_without_an_answer(void **state)
{
    struct pfs_bisect_commit found;

    (void)state;
    for (uint64_t n = 0; n <= 5000; n += 500) {
        assert_int_equal(search(&(struct history){.n = n, .changed_at = n}, &found), 0);
        assert_int_equal(found.lsn, 0);
    }
    for (unsigned at = 1; at <= 10; at++)
        assert_int_equal(search(&(struct history){.n = 5000, .fails_at = at}, &found), PFS_EIO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bisect_search__finds_each_commit),
        cmocka_unit_test(test_bisect_search__a_hundred_million_commits_take_28_servers),
        cmocka_unit_test(test_bisect_search__wal_without_commits_costs_few_servers),
        cmocka_unit_test(test_bisect_search__finds_one_of_several_changes),
        cmocka_unit_test(test_bisect_search__names_nothing_without_an_answer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
