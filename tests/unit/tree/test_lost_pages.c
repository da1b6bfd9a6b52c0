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
#include "fs/store/layer_impl.h"
#include "fs/store/store_merge.h"
#include "tests/lib/memio.h"
#include "tests/lib/tree_calls.h"
#include "tests/sim/rng.h"

#define PAGE  8192
#define FILES 3
#define PAGES 16

struct contents {
    pfs_lsn lsn;
    uint64_t size[FILES];
    unsigned char bytes[FILES][PAGES * PAGE];
};

struct past {
    struct calls *c;
    struct pfs_store *store;
    uint64_t seed;
    struct rng rng;
    uint64_t ino[FILES];
    struct contents now, pinned;
};

static bool is_short(void)
{
    const char *tier = getenv("TIER");

    return !tier || strcmp(tier, "full") != 0;
}

/* With an odd seed, a third of it is constant, so that blocks are compressed and sliced. */
static void write_noise(struct past *p, unsigned file, uint64_t offset, size_t len)
{
    struct pfs_handle *h = calls_open(p->c, p->ino[file]);
    unsigned char *bytes = p->now.bytes[file] + offset;

    for (size_t i = 0; i < len; i += 8)
        memcpy(bytes + i, &(uint64_t){rng_next(&p->rng)}, pfs_min64(8, len - i));
    memset(bytes, 'x', p->seed % 2 ? len / 3 : 0);
    calls_write(p->c, h, bytes, len, offset);
    pfs_tree_release(p->c->tree, h);
    p->now.size[file] = pfs_max64(p->now.size[file], offset + len);
}

static void change(struct past *p)
{
    const unsigned file = (unsigned)rng_below(&p->rng, FILES);
    const uint64_t offset = rng_below(&p->rng, PAGES) * PAGE;

    if (rng_one_in(&p->rng, 12)) {
        calls_truncate(p->c, p->ino[file], offset);
        memset(p->now.bytes[file] + offset, 0, PAGES * PAGE - offset);
        p->now.size[file] = offset;
    } else {
        write_noise(p, file, offset, rng_one_in(&p->rng, 2) ? PAGE : 100);
    }
}

static void overwrite_all(struct past *p)
{
    for (unsigned i = 0; i < FILES * PAGES; i++)
        write_noise(p, i / PAGES, (uint64_t)i % PAGES * PAGE, PAGE);
    assert_int_equal(pfs_store_flush(p->store), 0);
}

static struct past *begin_empty(uint64_t seed)
{
    struct past *p = calloc(1, sizeof(*p));
    void *state;

    assert_int_equal(calls_setup(&state), 0);
    p->c = state;
    p->store = p->c->x->store;
    p->seed = seed;
    p->rng = rng_make(seed);
    for (unsigned i = 0; i < FILES; i++)
        p->ino[i] = calls_file(p->c, PFS_ROOT_INO, (char[]){(char)('a' + i), 0});
    return p;
}

static struct past *begin(uint64_t seed)
{
    struct past *p = begin_empty(seed);

    overwrite_all(p);
    return p;
}

/* This checks the tree, too. */
static void end(struct past *p)
{
    assert_int_equal(calls_teardown(&(void *){p->c}), 0);
    free(p);
}

#define INODES UINT64_MAX

/* Flip a bit of a block of pages, or of the first block, which has the INODES. */
static unsigned char *damage(struct past *p, unsigned run, uint64_t which)
{
    struct pfs_layer *layer = p->store->runs[run]->layers[0].layer;
    unsigned char *at;
    size_t len;

    assert_int_equal(pfs_layer_load(layer), 0);
    assert_true(layer->footer.blocks > 1);
    at = memio_bytes(p->c->x->io, layer->name, &len) +
         layer->index[which == INODES ? 0 : 1 + which % (layer->footer.blocks - 1)].offset + 9;
    *at ^= 1;
    pfs_block_cache_drop(layer->cache, layer->owner);
    return at;
}

/* Each page is right, or can't be read. Returns a bit for each of the latter. */
static uint64_t unreadable(struct past *p, const struct contents *want)
{
    struct pfs_tree_config config = {.branch_id = 1};
    unsigned char page[PAGE];
    struct pfs_tree *tree;
    uint64_t lost = 0;

    assert_int_equal(pfs_store_view_open(p->store, want->lsn ? want->lsn : pfs_store_head(p->store),
                                         &config.store),
                     0);
    config.name_seed = 42;
    assert_int_equal(pfs_tree_open(&config, &tree), 0);
    for (unsigned i = 0; i < FILES * PAGES; i++) {
        const uint64_t offset = (uint64_t)i % PAGES * PAGE, size = want->size[i / PAGES];
        struct pfs_handle *h;
        size_t len;
        int err;

        assert_int_equal(pfs_tree_open_file(tree, p->ino[i / PAGES], 0, &h), 0);
        err = pfs_file_read(tree, h, page, PAGE, offset, &len);
        pfs_tree_release(tree, h);
        if (err == PFS_ECORRUPT)
            lost |= UINT64_C(1) << i;
        else if (err || len != pfs_min64(PAGE, size - pfs_min64(size, offset)) ||
                 memcmp(page, want->bytes[i / PAGES] + offset, len) != 0)
            fail_msg("seed %u: page %u is wrong", (unsigned)p->seed, i);
    }
    pfs_tree_close(tree);
    assert_int_equal(pfs_store_close(config.store), 0);
    return lost;
}

static void keep_only(struct past *p, pfs_lsn pin)
{
    const struct pfs_retain r = {
        .horizon = pfs_store_head(p->store), .pins = &pin, .n_pins = pin != 0};

    assert_int_equal(pfs_store_set_retain(p->store, &r), 0);
}

static void merge_all(struct past *p)
{
    if (pfs_store_compact(p->store, PFS_COMPACT_FULL, NULL, NULL))
        fail_msg("seed %u: %s", (unsigned)p->seed, pfs_err_message());
    assert_int_equal(pfs_store_verify(p->store, NULL, NULL), 0);
}

/* Returns whether pages were lost. */
static bool run_seed(uint64_t seed)
{
    struct past *p = begin(seed);
    const uint64_t pin_at = 1 + rng_below(&p->rng, 120);
    uint64_t lost_now, lost_then;

    for (unsigned i = 1; i <= 120; i++) {
        change(p);
        if (i == pin_at) {
            p->pinned = p->now;
            p->pinned.lsn = pfs_store_head(p->store);
        }
        if (i % 40 == 0)
            assert_int_equal(pfs_store_flush(p->store), 0);
    }
    damage(p, (unsigned)(seed % 4), rng_next(&p->rng));
    if (seed % 3 == 0)
        damage(p, (unsigned)((seed + 1) % 4), rng_next(&p->rng));
    lost_now = unreadable(p, &p->now);
    lost_then = unreadable(p, &p->pinned);
    for (unsigned i = 0; i < 2; i++) {
        if (i > 0 || rng_one_in(&p->rng, 2))
            keep_only(p, p->pinned.lsn);
        if (rng_one_in(&p->rng, 2))
            assert_int_equal(pfs_store_collect(p->store), 0);
        merge_all(p);
        if (unreadable(p, &p->now) & ~lost_now || unreadable(p, &p->pinned) & ~lost_then)
            fail_msg("seed %u: a merge has spread the damage", (unsigned)seed);
    }
    overwrite_all(p);
    assert_int_equal(unreadable(p, &p->now), 0);
    keep_only(p, 0);
    merge_all(p);
    assert_int_equal(unreadable(p, &p->now), 0);
    end(p);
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
    struct past *p = begin(1);

    for (unsigned i = 0; i < 3; i++)
        overwrite_all(p);
    p->pinned = p->now;
    p->pinned.lsn = pfs_store_head(p->store);
    *flipped = damage(p, 0, 1);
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
    p->store->damage.found_ns -= hours * 3600 * PFS_NS_PER_S;
}

static void test_lost_pages__background_merges_wait_a_day_for_a_repair(void **state)
{
    (void)state;
    for (int repaired = 0; repaired < 2; repaired++) {
        unsigned char *flipped;
        struct past *p = begin_damaged(&flipped);

        assert_int_equal(merge_due(p), PFS_ECORRUPT);
        for (unsigned i = 0; i < 4; i++)
            overwrite_all(p);
        assert_int_equal(merge_due(p), 0);
        assert_int_equal(p->store->n_runs, 5);
        let_hours_pass(p, 6);
        assert_int_equal(merge_due(p), PFS_ECORRUPT);
        *flipped ^= (unsigned char)repaired;
        let_hours_pass(p, 18);
        assert_int_equal(merge_due(p), 0);
        assert_int_equal(p->store->n_runs, 2);
        assert_int_equal(p->store->damage.to, 0);
        assert_int_equal(__builtin_popcountll(unreadable(p, &p->pinned)), repaired ? 0 : 4);
        end(p);
    }
}

static void test_lost_pages__later_damage_gets_a_day_of_its_own(void **state)
{
    unsigned char *older, *newer;
    struct past *p = begin_damaged(&older);

    (void)state;
    assert_int_equal(merge_due(p), PFS_ECORRUPT);
    p->store->damage.found_ns -= 24 * 3600 * PFS_NS_PER_S; /* as if its retries had failed */
    for (unsigned i = 0; i < 4; i++)
        overwrite_all(p);
    newer = damage(p, 0, 1);
    assert_int_equal(merge_due(p), PFS_ECORRUPT);
    let_hours_pass(p, 6);
    assert_int_equal(merge_due(p), PFS_ECORRUPT);
    *newer ^= 1;
    let_hours_pass(p, 18);
    assert_int_equal(merge_due(p), 0);
    assert_int_equal(unreadable(p, &p->now), 0);
    end(p);
}

static void test_lost_pages__merges_near_a_quota_wait_for_a_repair(void **state)
{
    unsigned char *flipped;
    struct past *p = begin_damaged(&flipped);
    uint64_t found_ns;

    (void)state;
    keep_only(p, 0);
    assert_int_equal(pfs_store_reclaim_layers(p->store), PFS_ECORRUPT);
    assert_true(pfs_run_size_bytes(p->store->runs[3]) < PAGE); /* the rest is freed anyway */
    found_ns = p->store->damage.found_ns;
    write_noise(p, 0, 0, PAGE);
    assert_int_equal(pfs_store_flush(p->store), 0);
    assert_int_equal(pfs_store_reclaim_layers(p->store), PFS_ECORRUPT);
    assert_int_equal(p->store->damage.found_ns, found_ns);
    *flipped ^= 1;
    assert_int_equal(unreadable(p, &p->now), 0);
    end(p);
}

/* Whether one of the layer's blocks begins with a lost version; *which is as for damage(). */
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
    struct past *p = begin_empty(1);
    uint64_t which;

    (void)state;
    write_noise(p, 0, 0, 1);
    calls_truncate(p->c, p->ino[0], 0);
    for (uint64_t i = 0; i < PAGES; i++)
        write_noise(p, 0, i * PAGE, i == 5 ? 832 : PAGE);
    assert_int_equal(pfs_store_flush(p->store), 0);
    damage(p, 0, 1);
    merge_all(p);
    assert_true(find_lost_start(p, &which));
    damage(p, 0, which);
    keep_only(p, 0);
    merge_all(p);
    assert_int_not_equal(unreadable(p, &p->now), 0);
    overwrite_all(p);
    end(p);
}

static void damage_end_of_file(struct past *p, unsigned run)
{
    struct pfs_layer *layer = p->store->runs[run]->layers[0].layer;
    uint64_t next = 2;

    assert_int_equal(pfs_layer_load(layer), 0);
    while (layer->index[next].a == p->ino[0])
        next++;
    damage(p, run, next - 2);
}

static void test_lost_pages__at_the_end_of_a_file_in_two_layers_stop_no_merge(void **state)
{
    struct past *p = begin(1);
    uint64_t lost;

    (void)state;
    overwrite_all(p);
    damage_end_of_file(p, 0);
    damage_end_of_file(p, 1);
    lost = unreadable(p, &p->now);
    merge_all(p);
    assert_int_equal(unreadable(p, &p->now), lost);
    overwrite_all(p);
    end(p);
}

static void test_lost_pages__merges_go_around_damaged_inodes(void **state)
{
    struct past *p = begin(1);
    unsigned char *older, *newer;

    (void)state;
    for (unsigned i = 1; i < 8; i++) {
        calls_file(p->c, PFS_ROOT_INO, (char[]){(char)('0' + i), 0});
        for (unsigned k = 0; k < FILES; k++)
            calls_truncate(p->c, p->ino[k], 0);
        overwrite_all(p);
    }
    newer = damage(p, 2, INODES);
    older = damage(p, 5, INODES);
    keep_only(p, 0);
    assert_int_equal(pfs_store_compact(p->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_int_equal(p->store->n_runs, 5);
    assert_int_not_equal(p->store->damage.to, 0);
    assert_int_equal(unreadable(p, &p->now), 0);
    assert_int_equal(pfs_tree_reap_orphans(p->c->tree), 0);
    *older ^= 1;
    *newer ^= 1;
    merge_all(p);
    assert_int_equal(p->store->damage.to, 0);
    assert_int_equal(unreadable(p, &p->now), 0);
    end(p);
}

/* A pageserver collects a closed volume only after an estimate has succeeded. */
static void test_lost_pages__an_estimate_fails_if_a_collection_would_lose_them(void **state)
{
    unsigned char *flipped;
    struct past *p = begin_damaged(&flipped);
    struct pfs_retain rule = {.horizon = pfs_store_head(p->store)};
    uint64_t bytes;

    (void)state;
    assert_int_equal(pfs_store_gc_estimate(p->store, &rule, &bytes), PFS_ECORRUPT);
    overwrite_all(p);
    rule.horizon = pfs_store_head(p->store);
    assert_int_equal(pfs_store_gc_estimate(p->store, &rule, &bytes), 0);
    *flipped ^= 1;
    end(p);
}

static void test_lost_pages__that_have_expired_delay_no_merge(void **state)
{
    unsigned char *flipped;
    struct past *p = begin_damaged(&flipped);

    (void)state;
    overwrite_all(p);
    keep_only(p, 0);
    assert_int_equal(merge_due(p), 0);
    assert_int_equal(pfs_store_verify(p->store, NULL, NULL), 0);
    end(p);
}

static void test_lost_pages__an_error_that_passes_marks_nothing(void **state)
{
    (void)state;
    for (unsigned i = 2; i < 30; i += is_short() ? 5 : 1) {
        struct past *p = begin(1);

        memio_fail_at(p->c->x->io, i / 2, i % 2 ? PFS_EIO : PFS_ECORRUPT, false);
        (void)!pfs_store_compact_layers(p->store, NULL, NULL);
        assert_true(memio_failed(p->c->x->io));
        merge_all(p);
        assert_int_equal(unreadable(p, &p->now), 0);
        end(p);
    }
}

/* All pages are newer than the state that is scanned, so a scan that ran on would reach the
 * block. */
static void test_lost_pages__a_scan_ends_at_its_last_key(void **state)
{
    struct past *p = begin(1);
    const struct pfs_key key = pfs_key(PFS_KEY_PAGE, p->ino[0], 0);
    unsigned char *flipped = damage(p, 0, 5);
    struct pfs_scan *scan;

    (void)state;
    assert_int_equal(pfs_scan_begin(p->store, &key, &key, p->store->runs[0]->from + 1, &scan), 0);
    pfs_scan_end(scan);
    *flipped ^= 1;
    end(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lost_pages__are_never_wrong_and_never_spread),
        cmocka_unit_test(test_lost_pages__background_merges_wait_a_day_for_a_repair),
        cmocka_unit_test(test_lost_pages__later_damage_gets_a_day_of_its_own),
        cmocka_unit_test(test_lost_pages__merges_near_a_quota_wait_for_a_repair),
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
