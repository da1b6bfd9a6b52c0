/* Repairs by key and LSN, of random histories that are compared with a model. The donors are copies
 * of the volume's disk. SEEDS says how many histories. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/store/layer/layer.h"
#include "fs/store/layer/layer_impl.h"
#include "fs/store/merge/store_merge.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/lost_pages.h"
#include "tests/lib/memio.h"
#include "tests/lib/reclaiming.h"
#include "tests/lib/repair_world.h"

/* Time marks and file times change the lengths of records, so each call takes the same time. */
static _Atomic uint64_t clock_ns;

int __wrap_clock_gettime(clockid_t id, struct timespec *out);
int __wrap_clock_gettime(clockid_t id, struct timespec *out)
{
    (void)id;
    *out = pfs_timespec_of_ns(atomic_fetch_add(&clock_ns, 10) + 10);
    return 0;
}

/* With an odd seed, only a writer's first record has a time mark. */
static struct world *begin(uint64_t seed)
{
    struct world *w = calloc(1, sizeof(*w));

    clock_ns = 1700000000 * PFS_NS_PER_S;
    fixture_mark_ns = seed % 2 ? 3600 * PFS_NS_PER_S : 1;
    w->p = past_begin(seed);
    world_set_snapshot(w, 0);
    return w;
}

/* --- random histories ------------------------------------------------------------------------- */

static void live_a_while(struct world *w)
{
    struct past *p = w->p;

    for (unsigned i = 0; i < 30; i++) {
        if (rng_one_in(&p->rng, 2))
            past_change(p);
        else
            world_update(w, (unsigned)rng_below(&p->rng, FILES), (unsigned)rng_below(&p->rng, 4));
        if (i == 15)
            world_note_state(w);
        if (rng_one_in(&p->rng, 15))
            world_flush(w);
    }
}

static void tidy(struct world *w)
{
    struct rng *rng = &w->p->rng;

    if (rng_one_in(rng, 3))
        world_keep(w, pfs_max64(w->horizon, w->states[rng_below(rng, w->n_states)].lsn));
    if (rng_one_in(rng, 3))
        assert_int_equal(collect_in_place(w->p->store), 0);
    if (rng_one_in(rng, 4))
        past_merge_all(w->p);
    else
        assert_int_equal(pfs_store_compact(w->p->store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
}

/* A run that has blocks of pages. */
static unsigned choose_run(struct world *w)
{
    struct pfs_store *s = w->p->store;
    unsigned run = (unsigned)rng_below(&w->p->rng, s->n_runs);

    while (s->runs[run]->raw_bytes < 20 * PAGE)
        run = (run + 1) % s->n_runs;
    return run;
}

/* Returns whether it took a new layer. The last backup has everything. */
static bool run_seed(uint64_t seed)
{
    struct world *w = begin(seed);
    struct past *p = w->p;
    bool is_new;

    for (unsigned day = 0; day < 3; day++) {
        live_a_while(w);
        if (day == 0 && rng_one_in(&p->rng, 2))
            world_set_snapshot(w, w->states[0].lsn);
        tidy(w);
        world_back_up_trimmed(w);
    }
    world_flush(w);
    tidy(w);
    if (seed % 3 == 0) {
        world_remove_layer(w, choose_run(w));
    } else {
        const unsigned run = choose_run(w);

        world_update_all(w);
        world_note_state(w);
        /* Without the time marks at its end, lost versions can't be shown to be the backup's. */
        past_damage(p, run, seed % 3 == 1 ? rng_below(&p->rng, 2) : rng_next(&p->rng));
        if (seed % 3 == 1)
            past_merge_all(p);
    }
    world_repair(w);
    if (world_unreadable(w))
        fail_msg("seed %u: pages stay lost: %s", (unsigned)seed, w->why);
    past_merge_all(p);
    assert_int_equal(world_unreadable(w), 0);
    is_new = w->n_new > 0;
    world_end(w);
    return is_new;
}

static uint64_t seeds(void)
{
    const char *given = getenv("SEEDS");

    return given ? strtoull(given, NULL, 10) : 6;
}

static void test_repair__brings_back_all_that_a_copy_has(void **state)
{
    uint64_t with_new_layer = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= seeds(); seed++)
        with_new_layer += run_seed(seed);
    assert_in_range(with_new_layer, seeds() / 6, seeds() - seeds() / 6);
}

/* The volume goes back to its first copy, and its records then have the LSNs of other ones. */
static void roll_back(struct world *w, const struct world *then, const struct contents *contents)
{
    struct fixture *x = w->p->c->x;

    world_close_volume(w);
    x->io->ops->destroy(x->io);
    x->io = memio_copy(then->copies[0]);
    w->p->now = *contents;
    w->n_states = then->n_states;
    w->pin = then->pin;
    world_open_volume(w);
}

/* Whatever the copies are, no page is ever wrong. */
static void run_hostile_seed(uint64_t seed)
{
    struct world *w = begin(seed), *then = malloc(sizeof(*then));
    struct contents *contents = malloc(sizeof(*contents));
    struct past *p = w->p;
    uint64_t before;

    live_a_while(w);
    world_set_snapshot(w, w->states[0].lsn);
    world_back_up(w);
    *then = *w;
    *contents = p->now;
    live_a_while(w);
    if (rng_one_in(&p->rng, 2))
        world_set_snapshot(w, 0);
    tidy(w);
    world_back_up_trimmed(w);
    if (seed % 3)
        roll_back(w, then, contents);
    world_trim_journal(then->copies[0]);
    if (seed % 3 != 1)
        live_a_while(w);
    world_flush(w);
    tidy(w);
    past_damage(p, choose_run(w), rng_next(&p->rng));
    if (rng_one_in(&p->rng, 2)) {
        world_update(w, 0, 0);
        past_merge_all(p);
    }
    before = world_unreadable(w);
    world_repair(w);
    assert_int_equal(world_unreadable(w) & ~before, 0);
    world_end(w);
    free(contents);
    free(then);
}

static void test_repair__with_old_and_diverged_copies_is_never_wrong(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= seeds(); seed++)
        run_hostile_seed(seed);
}

/* --- single cases ----------------------------------------------------------------------------- */

static bool has_lost_pages(struct world *w)
{
    bool lost;

    assert_int_equal(pfs_tree_has_lost_pages(w->p->store, PFS_LSN_MAX, &lost), 0);
    return lost;
}

/* After the backup, one file changes, and all is merged. The damage is in the first. */
static struct world *begin_stale(unsigned changed_file)
{
    struct world *w = begin(2);

    world_update_all(w);
    world_flush(w);
    world_note_state(w);
    world_update_all(w);
    world_back_up_trimmed(w);
    for (unsigned i = 0; i < PAGES; i++)
        world_update(w, changed_file, i);
    world_keep(w, w->states[0].lsn);
    past_merge_all(w->p);
    world_keep(w, pfs_store_head(w->p->store));
    past_damage(w->p, 0, 1);
    return w;
}

static void test_repair__an_older_backup_serves_for_pages_that_have_not_changed(void **state)
{
    (void)state;
    /* Only the very same layer will do, even if the volume's settings have changed since. */
    for (unsigned style = 0; style < PFS_LAYER_STYLES; style++) {
        struct world *w;

        fixture_layer_style = style;
        w = begin_stale(2);
        fixture_layer_style = 0;
        assert_int_not_equal(world_unreadable(w), 0);
        world_repair(w);
        assert_int_equal(world_unreadable(w), 0);
        assert_int_equal(w->n_new, 0);
        world_end(w);
    }
}

static void test_repair__an_older_backup_is_refused_for_pages_that_have(void **state)
{
    struct world *w = begin_stale(0);

    (void)state;
    world_repair(w);
    assert_int_equal(w->n_put, 0);
    assert_non_null(strstr(w->why, "may have changed"));
    world_end(w);
}

/* A merge keeps the first file's layer, whose pages have several versions as the flush wrote them.
 * The backup is made after `backup_at` of the 4 flushes, or with 5 after the merge. */
static struct world *begin_with_kept_layer(unsigned backup_at)
{
    static const unsigned char zeros[PAGE], almost_zeros[PAGE] = {[PAGE - 1] = 1};
    struct world *w = calloc(1, sizeof(*w));
    struct pfs_handle *file;
    const struct pfs_run *merged;
    struct pfs_layer *kept;
    size_t len;

    w->p = past_begin_empty(1);
    world_set_snapshot(w, 0);
    file = calls_open(w->p->c, w->p->ino[0]);
    for (uint64_t block = 0; block < PAGES; block++)
        calls_write(w->p->c, file, zeros, PAGE, block * PAGE);
    pfs_tree_release(w->p->c->tree, file);
    calls_reopen(w->p->c); /* so the next write has no base, but a merge would make it a delta */
    file = calls_open(w->p->c, w->p->ino[0]);
    calls_write(w->p->c, file, almost_zeros, PAGE, (uint64_t)5 * PAGE);
    pfs_tree_release(w->p->c->tree, file);
    for (unsigned step = 1; step <= 5; step++) {
        w->p->store->config.layer_bytes = (uint64_t)2 * PAGES * PAGE;
        for (uint64_t block = 0; block < PAGES && step < 5; block++)
            past_write(w->p, step == 1 ? 0 : 2, block * PAGE, PAGE);
        world_flush(w);
        if (step == 5)
            assert_int_equal(pfs_store_compact(w->p->store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
        if (step == backup_at)
            world_back_up_trimmed(w);
    }
    merged = w->p->store->runs[w->p->store->n_runs - 1];
    kept = pfs_run_find(merged, &(struct pfs_key){.type = PFS_KEY_PAGE, .a = w->p->ino[0], .b = 5});
    assert_true(kept->info.lsn_to < merged->to);
    assert_int_equal(pfs_layer_load(kept), 0);
    memio_bytes(w->p->c->x->io, kept->name, &len)[kept->index[1].offset + 9] ^= 1;
    pfs_block_cache_drop(kept->cache, kept->owner, kept->footer.blocks);
    assert_int_not_equal(world_unreadable(w), 0);
    return w;
}

static void test_repair__a_kept_layer_comes_back_from_any_backup_that_has_it(void **state)
{
    (void)state;
    for (unsigned backup_at = 1; backup_at <= 5; backup_at++) {
        struct world *w = begin_with_kept_layer(backup_at);

        world_repair(w);
        assert_int_equal(world_unreadable(w), 0);
        assert_int_equal(w->n_new, 0);
        world_end(w);
    }
}

static void test_repair__so_do_its_pages_after_they_were_given_up(void **state)
{
    (void)state;
    for (unsigned backup_at = 4; backup_at <= 5; backup_at++) {
        struct world *w = begin_with_kept_layer(backup_at);

        past_merge_all(w->p);
        world_repair(w);
        if (world_unreadable(w))
            fail_msg("backup %u: pages stay lost: %s", backup_at, w->why);
        world_end(w);
    }
}

/* Both lines have records of the same lengths, and so layers that end at the same LSNs. */
static void test_repair__a_copy_with_another_history_is_refused(void **state)
{
    struct world *w = begin(2), *then = malloc(sizeof(*then));
    struct contents *contents = malloc(sizeof(*contents));

    (void)state;
    world_back_up(w);
    *then = *w;
    *contents = w->p->now;
    world_close_volume(w);
    world_open_volume(w);
    past_overwrite_all(w->p);
    world_back_up_trimmed(w);
    roll_back(w, then, contents);
    past_overwrite_all(w->p);
    past_damage(w->p, 0, 1);
    world_repair(w);
    assert_non_null(strstr(w->why, "isn't known to be the same"));
    assert_int_not_equal(world_unreadable(w), 0);
    world_end(w);
    free(contents);
    free(then);
}

/* The copy has the same records, but has collected what the volume's snapshot shows. */
static void test_repair__a_copy_that_keeps_less_is_refused(void **state)
{
    struct world *w = begin(2), *then = malloc(sizeof(*then));

    (void)state;
    world_note_state(w);
    world_set_snapshot(w, w->states[0].lsn);
    past_overwrite_all(w->p);
    calls_reopen(w->p->c);
    world_keep(w, pfs_store_head(w->p->store));
    past_merge_all(w->p);
    world_back_up(w);
    *then = *w;
    world_set_snapshot(w, 0);
    world_keep(w, w->horizon);
    past_merge_all(w->p);
    world_back_up_trimmed(w);
    roll_back(w, then, &w->p->now);
    w->copies[1]->ops->destroy(w->copies[1]);
    w->copies[1] = NULL;
    past_damage(w->p, 0, 1);
    world_repair(w);
    assert_non_null(strstr(w->why, "dropped states"));
    assert_int_not_equal(world_unreadable(w), 0);
    world_end(w);
    free(then);
}

/* No time mark of the backup is left to show that the history is the same. */
static void test_repair__the_layer_that_was_given_up_serves_for_ever(void **state)
{
    struct world *w = begin(2);

    (void)state;
    world_back_up_trimmed(w);
    world_update_all(w);
    past_damage(w->p, 0, 1);
    assert_false(has_lost_pages(w));
    for (unsigned i = 0; i < 2; i++) {
        world_update(w, 2, 0);
        world_keep(w, pfs_store_head(w->p->store));
        past_merge_all(w->p);
    }
    assert_true(has_lost_pages(w));
    world_repair(w);
    assert_int_equal(world_unreadable(w), 0);
    assert_false(has_lost_pages(w));
    world_end(w);
}

/* One page fills several blocks. A merge rebases its last update on an intact version, and drops
 * the one in between, which the copy has. */
static void test_repair__intact_versions_of_a_lost_page_stay(void **state)
{
    struct world *w = begin(2);
    struct past *p = w->p;

    (void)state;
    world_note_state(w);
    for (unsigned i = 0; i < 8; i++)
        past_write(p, 0, 0, PAGE);
    world_note_state(w);
    w->second_pin = w->states[1].lsn;
    world_set_snapshot(w, w->states[0].lsn);
    world_keep(w, 0);
    p->now.bytes[0][100] ^= 1;
    world_update(w, 0, 0);
    past_merge_all(p);
    world_back_up_trimmed(w);
    p->now.bytes[0][100] ^= 1;
    world_update(w, 0, 0);
    world_update(w, 0, 0);
    past_damage(p, 0, 1);
    world_keep(w, pfs_store_head(p->store));
    past_merge_all(p);
    assert_true(past_unreadable(p, &w->states[0]) & 1);
    assert_false(past_unreadable(p, &w->states[1]) & 1);
    world_repair(w);
    assert_int_equal(world_unreadable(w), 0);
    world_end(w);
}

static int grow_and_cut(struct past *p, uint64_t pages)
{
    struct pfs_attr attr = {.size = pages * PAGE};

    calls_truncate(p->c, p->ino[0], 100 * PAGE);
    return pfs_tree_setattr(p->c->tree, p->ino[0], PFS_SET_SIZE, &attr, &attr);
}

/* Pages were cut off within the layer that is given up. Too many truncations follow to keep
 * that. */
static void test_repair__brings_back_nothing_that_was_truncated(void **state)
{
    struct world *w = begin(2);
    struct past *p = w->p;
    int err;

    (void)state;
    world_note_state(w);
    world_set_snapshot(w, w->states[0].lsn);
    world_keep(w, 0);
    calls_truncate(p->c, p->ino[0], 0);
    world_update(w, 1, 0);
    past_merge_all(p);
    world_back_up_trimmed(w);
    world_update(w, 1, 0);
    past_damage(p, 0, 0);
    past_merge_all(p);
    for (uint64_t i = 0; i + 1 < PFS_TRUNCATIONS_MAX; i++)
        assert_int_equal(grow_and_cut(p, PAGES + i), 0);
    err = grow_and_cut(p, 99);
    world_repair(w);
    memset(p->now.bytes[0], 0, sizeof(p->now.bytes[0]));
    assert_int_equal(world_unreadable(w), 0);
    assert_int_equal(err, PFS_ECORRUPT);
    assert_int_equal(grow_and_cut(p, 99), 0);
    calls_truncate(p->c, p->ino[0], PAGES * PAGE);
    assert_int_equal(world_unreadable(w), 0);
    world_end(w);
}

static void test_repair__pages_are_no_longer_lost_once_they_are_replaced(void **state)
{
    (void)state;
    for (int truncates = 0; truncates < 2; truncates++) {
        struct world *w = begin(2);

        past_damage(w->p, 0, 1);
        past_merge_all(w->p);
        assert_true(has_lost_pages(w));
        calls_truncate(w->p->c, w->p->ino[0], truncates ? 0 : PAGES * PAGE);
        calls_truncate(w->p->c, w->p->ino[0], PAGES * PAGE);
        assert_true(has_lost_pages(w) != truncates);
        past_overwrite_all(w->p);
        assert_false(has_lost_pages(w));
        world_end(w);
    }
}

/* The file has a hole, and ends within a page. */
static void test_repair__each_damaged_page_can_be_overwritten(void **state)
{
    struct world *w = begin(2);
    struct past *p = w->p;

    (void)state;
    calls_truncate(p->c, p->ino[0], 0);
    memset(p->now.bytes[0], 0, sizeof(p->now.bytes[0]));
    p->now.size[0] = 0;
    past_write(p, 0, PAGE, 9 * PAGE + 100);
    world_flush(w);
    past_damage(p, 0, 0);
    past_damage(p, 0, 1);
    calls_reopen(p->c);
    assert_true(world_unreadable(w) >> 10 & 1);
    past_write(p, 0, PAGE, 9 * PAGE + 100);
    assert_int_equal(world_unreadable(w), 0);
    world_end(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repair__brings_back_all_that_a_copy_has),
        cmocka_unit_test(test_repair__with_old_and_diverged_copies_is_never_wrong),
        cmocka_unit_test(test_repair__an_older_backup_serves_for_pages_that_have_not_changed),
        cmocka_unit_test(test_repair__an_older_backup_is_refused_for_pages_that_have),
        cmocka_unit_test(test_repair__a_kept_layer_comes_back_from_any_backup_that_has_it),
        cmocka_unit_test(test_repair__so_do_its_pages_after_they_were_given_up),
        cmocka_unit_test(test_repair__a_copy_with_another_history_is_refused),
        cmocka_unit_test(test_repair__a_copy_that_keeps_less_is_refused),
        cmocka_unit_test(test_repair__the_layer_that_was_given_up_serves_for_ever),
        cmocka_unit_test(test_repair__intact_versions_of_a_lost_page_stay),
        cmocka_unit_test(test_repair__brings_back_nothing_that_was_truncated),
        cmocka_unit_test(test_repair__pages_are_no_longer_lost_once_they_are_replaced),
        cmocka_unit_test(test_repair__each_damaged_page_can_be_overwritten),
    };

    return cmocka_run_group_tests_name("repair", tests, NULL, NULL);
}
