/* A damaged block costs only the page versions that depend on it, before and after merges. Random
 * histories are compared with a model; SEEDS says how many, and without TIER=full they are few. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/store/layer/layer_impl.h"
#include "fs/store/merge/store_merge.h"
#include "tests/lib/memio.h"
#include "tests/lib/page_history.h"
#include "tests/lib/reclaiming.h"

static bool is_short(void)
{
    const char *tier = getenv("TIER");

    return !tier || strcmp(tier, "full") != 0;
}

/* Returns whether pages were lost. */
static bool run_seed(uint64_t seed)
{
    struct past *p = past_begin(seed);
    const uint64_t pin_at = 1 + rng_below(&p->rng, 120);
    uint64_t lost_now, lost_then;

    for (unsigned i = 1; i <= 120; i++) {
        past_change(p);
        if (i == pin_at) {
            p->pinned = p->now;
            p->pinned.lsn = pfs_store_head(p->store);
        }
        if (i % 40 == 0)
            assert_int_equal(pfs_store_flush(p->store), 0);
    }
    past_damage(p, (unsigned)(seed % 4), rng_next(&p->rng));
    if (seed % 3 == 0)
        past_damage(p, (unsigned)((seed + 1) % 4), rng_next(&p->rng));
    lost_now = past_unreadable(p, &p->now);
    lost_then = past_unreadable(p, &p->pinned);
    for (unsigned i = 0; i < 2; i++) {
        if (i > 0 || rng_one_in(&p->rng, 2))
            past_keep_only(p, p->pinned.lsn);
        if (rng_one_in(&p->rng, 2))
            assert_int_equal(collect_in_place(p->store), 0);
        past_merge_all(p);
        if (past_unreadable(p, &p->now) & ~lost_now || past_unreadable(p, &p->pinned) & ~lost_then)
            fail_msg("seed %u: a merge has spread the damage", (unsigned)seed);
    }
    past_overwrite_all(p);
    assert_int_equal(past_unreadable(p, &p->now), 0);
    past_keep_only(p, 0);
    past_merge_all(p);
    assert_int_equal(past_unreadable(p, &p->now), 0);
    past_end(p);
    return lost_now || lost_then;
}

static void test_lost_pages__are_never_wrong_and_never_spread(void **state)
{
    const char *given = getenv("SEEDS");
    const uint64_t seeds = given ? strtoull(given, NULL, 10) : is_short() ? 4 : 24;
    uint64_t with_loss = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= seeds; seed++)
        with_loss += run_seed(seed);
    assert_true(with_loss >= seeds / 4);
}

/* Four runs that are due for a merge; the newest has a damaged block of four pages. */
static struct past *begin_damaged(unsigned char **flipped)
{
    struct past *p = past_begin(1);

    for (unsigned i = 0; i < 3; i++)
        past_overwrite_all(p);
    p->pinned = p->now;
    p->pinned.lsn = pfs_store_head(p->store);
    *flipped = past_damage(p, 0, 1);
    return p;
}

static int merge_due(struct past *p)
{
    bool more;

    return pfs_store_compact_one(p->store, &more);
}

static void let_hours_pass(struct past *p, uint64_t hours)
{
    p->store->damage.tried_ns -= hours * 3600 * PFS_NS_PER_S;
}

static void test_lost_pages__background_merges_wait_for_a_repair(void **state)
{
    (void)state;
    for (int repaired = 0; repaired < 2; repaired++) {
        unsigned char *flipped;
        struct past *p = begin_damaged(&flipped);

        assert_int_equal(merge_due(p), PFS_ECORRUPT);
        for (unsigned i = 0; i < 4; i++)
            past_overwrite_all(p);
        assert_int_equal(merge_due(p), 0);
        assert_int_equal(p->store->n_runs, 5);
        let_hours_pass(p, 6);
        assert_int_equal(merge_due(p), PFS_ECORRUPT);
        *flipped ^= (unsigned char)repaired;
        let_hours_pass(p, 18);
        assert_int_equal(merge_due(p), repaired ? 0 : PFS_ECORRUPT);
        assert_int_equal(p->store->n_runs, repaired ? 2 : 5);
        assert_int_equal(p->store->damage.to == 0, repaired);
        if (!repaired) /* a repair still works */
            *flipped ^= 1;
        assert_int_equal(past_unreadable(p, &p->pinned), 0);
        past_end(p);
    }
}

static void test_lost_pages__are_given_up_only_with_consent(void **state)
{
    unsigned char *flipped;
    struct past *p = begin_damaged(&flipped);

    (void)state;
    past_keep_only(p, 0);
    assert_int_equal(merge_without_loss(p->store), PFS_ECORRUPT);
    assert_true(p->store->runs[3]->size_bytes < PAGE); /* the rest is freed anyway */
    past_write(p, 0, 0, PAGE);
    assert_int_equal(pfs_store_flush(p->store), 0);
    assert_int_equal(merge_without_loss(p->store), PFS_ECORRUPT);
    *flipped ^= 1;
    assert_int_equal(past_unreadable(p, &p->now), 0);
    past_end(p);
}

/* Whether one of the layer's blocks begins with a lost version; *which is as for past_damage(). */
static bool find_lost_start(struct past *p, uint64_t *which)
{
    struct pfs_layer *layer = p->store->runs[0]->layers[0].layer;

    assert_int_equal(pfs_layer_load(layer), 0);
    for (*which = 0; *which + 1 < layer->footer.blocks; ++*which)
        if (layer->index[*which + 1].lsn == layer->info.lsn_from + 1)
            return true;
    return false;
}

/* The index has the earliest LSN of a lost version, which is before the truncation here. A block
 * begins with one if the previous block is full, which the short page sees to. */
static void test_lost_pages__stay_lost_after_a_second_damage(void **state)
{
    struct past *p = past_begin_empty(1);
    uint64_t which;

    (void)state;
    past_write(p, 0, 0, 1);
    calls_truncate(p->c, p->ino[0], 0);
    for (uint64_t i = 0; i < PAGES; i++)
        past_write(p, 0, i * PAGE, i == 5 ? 832 : PAGE);
    assert_int_equal(pfs_store_flush(p->store), 0);
    past_damage(p, 0, 1);
    past_merge_all(p);
    assert_true(find_lost_start(p, &which));
    past_damage(p, 0, which);
    past_keep_only(p, 0);
    past_merge_all(p);
    assert_int_not_equal(past_unreadable(p, &p->now), 0);
    past_overwrite_all(p);
    past_end(p);
}

static void damage_end_of_file(struct past *p, unsigned run)
{
    struct pfs_layer *layer = p->store->runs[run]->layers[0].layer;
    uint64_t next = 2;

    assert_int_equal(pfs_layer_load(layer), 0);
    while (layer->index[next].a == p->ino[0])
        next++;
    past_damage(p, run, next - 2);
}

static void test_lost_pages__at_the_end_of_a_file_in_two_layers_stop_no_merge(void **state)
{
    struct past *p = past_begin(1);
    uint64_t lost;

    (void)state;
    past_overwrite_all(p);
    damage_end_of_file(p, 0);
    damage_end_of_file(p, 1);
    lost = past_unreadable(p, &p->now);
    past_merge_all(p);
    assert_int_equal(past_unreadable(p, &p->now), lost);
    past_overwrite_all(p);
    past_end(p);
}

static void test_lost_pages__merges_go_around_damaged_inodes(void **state)
{
    struct past *p = past_begin(1);
    unsigned char *older, *newer;

    (void)state;
    for (unsigned i = 1; i < 8; i++) {
        calls_file(p->c, PFS_ROOT_INO, (char[]){(char)('0' + i), 0});
        for (unsigned k = 0; k < FILES; k++)
            calls_truncate(p->c, p->ino[k], 0);
        past_overwrite_all(p);
    }
    newer = past_damage(p, 2, INODES);
    older = past_damage(p, 5, INODES);
    past_keep_only(p, 0);
    assert_int_equal(pfs_store_compact(p->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_int_equal(p->store->n_runs, 5);
    assert_int_not_equal(p->store->damage.to, 0);
    assert_int_equal(past_unreadable(p, &p->now), 0);
    assert_int_equal(pfs_tree_reap_orphans(p->c->tree), 0);
    *older ^= 1;
    *newer ^= 1;
    past_merge_all(p);
    assert_int_equal(p->store->damage.to, 0);
    assert_int_equal(past_unreadable(p, &p->now), 0);
    past_end(p);
}

/* A pageserver collects a closed volume only after an estimate has succeeded. */
static void test_lost_pages__an_estimate_fails_if_a_collection_would_lose_them(void **state)
{
    unsigned char *flipped;
    struct past *p = begin_damaged(&flipped);
    struct pfs_retain rule = {.horizon = pfs_store_head(p->store)};
    uint64_t bytes;

    (void)state;
    assert_int_equal(pfs_store_gc_estimate(p->store, &rule, false, NULL, NULL, &bytes),
                     PFS_ECORRUPT);
    past_overwrite_all(p);
    rule.horizon = pfs_store_head(p->store);
    assert_int_equal(pfs_store_gc_estimate(p->store, &rule, false, NULL, NULL, &bytes), 0);
    *flipped ^= 1;
    past_end(p);
}

static void test_lost_pages__that_have_expired_delay_no_merge(void **state)
{
    unsigned char *flipped;
    struct past *p = begin_damaged(&flipped);

    (void)state;
    past_overwrite_all(p);
    past_keep_only(p, 0);
    assert_int_equal(merge_due(p), 0);
    assert_int_equal(pfs_store_verify(p->store, NULL, NULL), 0);
    past_end(p);
}

static void test_lost_pages__an_error_that_passes_marks_nothing(void **state)
{
    (void)state;
    for (unsigned i = 2; i < 30; i += is_short() ? 5 : 1) {
        struct past *p = past_begin(1);

        memio_fail_at(p->c->x->io, i / 2, i % 2 ? PFS_EIO : PFS_ECORRUPT, false);
        (void)!merge_with_loss(p->store, NULL, NULL);
        assert_true(memio_failed(p->c->x->io));
        past_merge_all(p);
        assert_int_equal(past_unreadable(p, &p->now), 0);
        past_end(p);
    }
}

/* All pages are newer than the state that is scanned, so a scan that ran on would reach the
 * block. */
static void test_lost_pages__a_scan_ends_at_its_last_key(void **state)
{
    struct past *p = past_begin(1);
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, p->ino[0], 0);
    unsigned char *flipped = past_damage(p, 0, 5);
    struct pfs_scan *scan;

    (void)state;
    assert_int_equal(pfs_scan_begin(p->store, &key, &key, p->store->runs[0]->from + 1, &scan), 0);
    pfs_scan_end(scan);
    *flipped ^= 1;
    past_end(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lost_pages__are_never_wrong_and_never_spread),
        cmocka_unit_test(test_lost_pages__background_merges_wait_for_a_repair),
        cmocka_unit_test(test_lost_pages__are_given_up_only_with_consent),
        cmocka_unit_test(test_lost_pages__stay_lost_after_a_second_damage),
        cmocka_unit_test(test_lost_pages__at_the_end_of_a_file_in_two_layers_stop_no_merge),
        cmocka_unit_test(test_lost_pages__merges_go_around_damaged_inodes),
        cmocka_unit_test(test_lost_pages__an_estimate_fails_if_a_collection_would_lose_them),
        cmocka_unit_test(test_lost_pages__that_have_expired_delay_no_merge),
        cmocka_unit_test(test_lost_pages__an_error_that_passes_marks_nothing),
        cmocka_unit_test(test_lost_pages__a_scan_ends_at_its_last_key),
    };

    if (is_short())
        puts("# shortened: 4 histories of 24, and a fifth of the faults; TIER=full runs all");
    return cmocka_run_group_tests_name("lost pages", tests, NULL, NULL);
}
