/* What the shared versions keep within their budget, and who waits for whom. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "fs/postgres/redo/page_versions.h"

/* With room for so many, and none kept. */
static void begin(unsigned n_versions)
{
    assert_false(pfs_page_versions_trim(0));
    pfs_page_versions_set_budget(n_versions * (PFS_REDO_PAGE + 256));
}

/* A version has its LSN as its digest and in its first byte. */
static void put(uint32_t block, pfs_lsn last, bool is_hot)
{
    const unsigned char page[PFS_REDO_PAGE] = {(unsigned char)last};

    pfs_page_versions_put(&(struct pfs_version_key){.page.block = block},
                          (struct pfs_version_name){last, last}, is_hot, page);
}

static pfs_lsn get(uint32_t block, pfs_lsn last)
{
    unsigned char page[PFS_REDO_PAGE] = {0};
    const struct pfs_version_name found =
        pfs_page_versions_get(&(struct pfs_version_key){.page.block = block},
                              (struct pfs_version_name){last, last}, page);

    assert_int_equal(page[0], found.last);
    return found.last;
}

static void test_page_versions__the_wanted_one_or_the_newest_before_it(void **state)
{
    unsigned char page[PFS_REDO_PAGE];

    (void)state;
    begin(10);
    put(1, 30, false);
    put(1, 10, false);
    put(1, 20, false);
    put(1, 10, false);
    assert_int_equal(pfs_page_versions_stats().bytes / PFS_REDO_PAGE, 3);
    assert_int_equal(get(1, 29), 20);
    assert_int_equal(get(1, 30), 30);
    assert_int_equal(get(1, 9), 0);
    assert_int_equal(get(2, 30), 0);
    assert_int_equal(pfs_page_versions_get(&(struct pfs_version_key){.page.block = 1},
                                           (struct pfs_version_name){30, 31}, page)
                         .last,
                     20);
    put(1, 40, false);
    put(1, 50, false);
    assert_int_equal(get(1, 10), 0); /* a page has at most four */
    assert_int_equal(get(1, 20), 20);
}

static void test_page_versions__the_budget_holds_and_hot_ones_go_last(void **state)
{
    (void)state;
    begin(3);
    put(1, 1, true);
    put(2, 1, false);
    put(3, 1, false);
    assert_int_equal(get(2, 1), 1);
    put(4, 1, false);
    assert_true(get(1, 1) && get(2, 1) && !get(3, 1) && get(4, 1));
    put(5, 1, true);
    put(6, 1, true);
    put(7, 1, false);
    assert_true(!get(7, 1) && get(1, 1) && get(5, 1) && get(6, 1));
    put(8, 1, true);
    assert_true(!get(1, 1) && get(8, 1));
    assert_int_equal(pfs_page_versions_stats().bytes / PFS_REDO_PAGE, 3);
    assert_true(pfs_page_versions_trim(UINT64_MAX));
    assert_false(pfs_page_versions_trim(0));
}

/* --- turns ------------------------------------------------------------------------------------ */

static atomic_bool is_canceled, has_had_turn;

static void *take_turn(void *unused)
{
    struct pfs_version_turn turn = {.first.block = 64};

    pfs_cancel_by(&is_canceled);
    pfs_version_turn_begin(&turn);
    has_had_turn = true;
    pfs_version_turn_end(&turn);
    return unused;
}

/* Returns whether another thread gets the turn within this time, while the holder takes steps. */
static bool is_passed(uint32_t block, bool advances, unsigned within_ms)
{
    struct pfs_version_turn turn = {.first.block = block};
    const uint64_t until_ms = pfs_mono_ms() + within_ms;
    pthread_t other;
    bool was;

    has_had_turn = false;
    pfs_version_turn_begin(&turn);
    assert_int_equal(pthread_create(&other, NULL, take_turn, NULL), 0);
    while (!has_had_turn && pfs_mono_ms() < until_ms) {
        if (advances)
            turn.advanced_ns = pfs_mono_ns();
        (void)poll(NULL, 0, 1);
    }
    was = has_had_turn;
    pfs_version_turn_end(&turn);
    pthread_join(other, NULL);
    return was;
}

static void test_page_versions__a_turn_is_awaited_only_while_it_advances(void **state)
{
    (void)state;
    assert_false(is_passed(64, true, 300));
    assert_true(is_passed(0, true, 20000));
    assert_true(is_passed(64, false, 20000));
    is_canceled = true;
    assert_true(is_passed(64, true, 20000));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_page_versions__the_wanted_one_or_the_newest_before_it),
        cmocka_unit_test(test_page_versions__the_budget_holds_and_hot_ones_go_last),
        cmocka_unit_test(test_page_versions__a_turn_is_awaited_only_while_it_advances),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
