/* Repairs by key and LSN, of random histories that are compared with a model. The donors are copies
 * of the volume's disk. SEEDS says how many histories. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/remote/repair.h"
#include "fs/store/store_merge.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/lost_pages.h"
#include "tests/lib/memio.h"
#include "tests/lib/page_history.h"

#define COPIES_MAX 8
#define STATES_MAX 8
#define DIR        "branches/1"

struct world {
    struct past *p;
    struct pfs_io *copies[COPIES_MAX + 1]; /* newest first */
    struct contents states[STATES_MAX];    /* the first has a snapshot, if there is one */
    unsigned n_states;
    pfs_lsn pin, second_pin, horizon;
    unsigned n_put, n_new; /* layers that a repair has stored; those that were new */
    char why[1024];
};

/* Time marks and file times change the lengths of records, so each call takes the same time. */
static _Atomic uint64_t clock_ns;

int __wrap_clock_gettime(clockid_t id, struct timespec *out);
int __wrap_clock_gettime(clockid_t id, struct timespec *out)
{
    (void)id;
    *out = pfs_timespec_of_ns(clock_ns += 10);
    return 0;
}

/* --- the volume ------------------------------------------------------------------------------- */

static void close_volume(struct world *w)
{
    pfs_tree_close(w->p->c->tree);
    assert_int_equal(pfs_store_close(w->p->store), 0);
}

static void keep(struct world *w, pfs_lsn horizon)
{
    pfs_lsn pins[] = {w->pin, w->second_pin};
    const struct pfs_retain rule = {
        .horizon = horizon, .pins = pins, .n_pins = (w->pin != 0) + (w->second_pin != 0)};

    w->horizon = horizon;
    assert_int_equal(pfs_store_set_retain(w->p->store, &rule), 0);
}

static void open_volume(struct world *w)
{
    struct calls *c = w->p->c;

    fixture_open_store(c->x);
    w->p->store = c->x->store;
    c->tree = fixture_open_tree(c->x);
    keep(w, pfs_store_horizon(w->p->store));
}

static void set_snapshot(struct world *w, pfs_lsn lsn)
{
    const struct pfs_snapshot_ref snapshot = {.name = "s", .branch = 1, .lsn = lsn};
    const struct pfs_snapshot_ref second = {.name = "t", .branch = 1, .lsn = w->second_pin};
    struct pfs_catalog c;

    w->pin = lsn;
    assert_int_equal(pfs_catalog_init(&c, 1), 0);
    c.sliced_layers = true;
    if (lsn)
        assert_int_equal(pfs_catalog_add_snapshot(&c, &snapshot), 0);
    if (second.lsn)
        assert_int_equal(pfs_catalog_add_snapshot(&c, &second), 0);
    assert_int_equal(pfs_catalog_write(w->p->c->x->io, &c), 0);
    pfs_catalog_release(&c);
}

/* With an odd seed, only a writer's first record has a time mark. */
static struct world *begin(uint64_t seed)
{
    struct world *w = calloc(1, sizeof(*w));

    clock_ns = 1700000000 * PFS_NS_PER_S;
    fixture_mark_ns = seed % 2 ? 3600 * PFS_NS_PER_S : 1;
    w->p = past_begin(seed);
    set_snapshot(w, 0);
    return w;
}

static void end(struct world *w)
{
    past_overwrite_all(w->p);
    past_keep_only(w->p, 0);
    past_merge_all(w->p);
    past_end(w->p);
    for (unsigned i = 0; w->copies[i]; i++)
        w->copies[i]->ops->destroy(w->copies[i]);
    free(w);
}

static void back_up(struct world *w)
{
    assert_null(w->copies[COPIES_MAX - 1]);
    close_volume(w);
    open_volume(w);
    memmove(w->copies + 1, w->copies, COPIES_MAX * sizeof(struct pfs_io *));
    w->copies[0] = memio_copy(w->p->c->x->io);
}

static void note_state(struct world *w)
{
    assert_true(w->n_states < STATES_MAX);
    w->states[w->n_states] = w->p->now;
    w->states[w->n_states++].lsn = pfs_store_head(w->p->store);
}

static void flush(struct world *w)
{
    assert_int_equal(pfs_store_flush(w->p->store), 0);
}

/* Change a few bytes of a page, and write all of it. */
static void update(struct world *w, unsigned file, unsigned block)
{
    struct past *p = w->p;
    unsigned char *page = p->now.bytes[file] + (size_t)block * PAGE;
    struct pfs_handle *h = calls_open(p->c, p->ino[file]);

    page[rng_below(&p->rng, 4)] ^= 1; /* so that a later update often takes it back */
    calls_write(p->c, h, page, PAGE, (uint64_t)block * PAGE);
    pfs_tree_release(p->c->tree, h);
    p->now.size[file] = pfs_max64(p->now.size[file], (block + UINT64_C(1)) * PAGE);
}

static void update_all(struct world *w)
{
    for (unsigned i = 0; i < FILES * PAGES; i++)
        update(w, i / PAGES, i % PAGES);
}

static void remove_layer(struct world *w, unsigned run)
{
    struct pfs_io *io = w->p->c->x->io;

    assert_int_equal(io->ops->unlink(io, pfs_layer_name(w->p->store->runs[run]->layers[0].layer)),
                     0);
}

/* A bit for each page that is unreadable in any state that is kept. None may be wrong. */
static uint64_t unreadable(struct world *w)
{
    uint64_t lost = past_unreadable(w->p, &w->p->now);

    for (const struct contents *s = w->states; s < w->states + w->n_states; s++)
        if (s->lsn >= w->horizon || s->lsn == w->pin || s->lsn == w->second_pin)
            lost |= past_unreadable(w->p, s);
    return lost;
}

/* --- the repair ------------------------------------------------------------------------------- */

static int put(void *ctx, const struct pfs_manifest_layer *l, const void *bytes)
{
    struct world *w = ctx;
    char name[256];

    pfs_manifest_layer_name(name, DIR, l->number);
    memio_put(w->p->c->x->io, name, bytes, l->info.size_bytes);
    w->n_put++;
    return 0;
}

static void failed(void *ctx, const char *text)
{
    struct world *w = ctx;

    snprintf(w->why, sizeof(w->why), "%s", text);
}

static int refuse_name(void *ctx, const char *name)
{
    (void)ctx;
    fail_msg("%s was left in the scratch directory", name);
    return 0;
}

/* The volume's own journal has all of these short histories, so it would always be enough. */
static void repair_closed(struct world *w)
{
    struct pfs_io *io = w->p->c->x->io, *files = memio_copy(io);
    struct pfs_volume_info volume = {.page_size = PAGE};
    struct pfs_manifest m;
    struct pfs_catalog c;
    const struct pfs_repair how = {.volume = &volume,
                                   .catalog = &c,
                                   .files = files,
                                   .sources.disks = w->copies,
                                   .scratch = memio_create(),
                                   .scope = PFS_REPAIR_ALL,
                                   .put = put,
                                   .failed = failed,
                                   .ctx = w};
    uint64_t next_layer;

    assert_int_equal(pfs_io_remove_tree(files, DIR "/journal"), 0);
    assert_int_equal(pfs_catalog_read(io, &c), 0);
    assert_int_equal(pfs_manifest_read(io, DIR, &m), 0);
    memcpy(volume.uuid, m.uuid, sizeof(m.uuid));
    next_layer = m.next_layer;
    if (pfs_repair_branch(&how, &m))
        fail_msg("seed %u: %s", (unsigned)w->p->seed, pfs_err_message());
    w->n_new += (unsigned)(m.next_layer - next_layer);
    assert_int_equal(pfs_manifest_write(io, DIR, &m), 0);
    assert_int_equal(how.scratch->ops->list(how.scratch, ".", refuse_name, NULL), 0);
    how.scratch->ops->destroy(how.scratch);
    files->ops->destroy(files);
    pfs_manifest_release(&m);
    pfs_catalog_release(&c);
}

static void repair(struct world *w)
{
    close_volume(w);
    repair_closed(w);
    open_volume(w);
}

/* Leave a copy only the journal behind its layers, as a backup has. */
static void trim_journal(struct pfs_io *copy)
{
    struct pfs_manifest m;
    size_t len;
    unsigned char *segment = memio_bytes(copy, DIR "/journal/0000000001000000.seg", &len);

    assert_non_null(segment);
    assert_int_equal(pfs_manifest_read(copy, DIR, &m), 0);
    memset(segment + PFS_SEGMENT_HEADER, 0, m.flushed - PFS_LSN_FIRST);
    pfs_manifest_release(&m);
}

static void back_up_trimmed(struct world *w)
{
    back_up(w);
    trim_journal(w->copies[0]);
}

/* --- random histories ------------------------------------------------------------------------- */

static void live_a_while(struct world *w)
{
    struct past *p = w->p;

    for (unsigned i = 0; i < 30; i++) {
        if (rng_one_in(&p->rng, 2))
            past_change(p);
        else
            update(w, (unsigned)rng_below(&p->rng, FILES), (unsigned)rng_below(&p->rng, 4));
        if (i == 15)
            note_state(w);
        if (rng_one_in(&p->rng, 15))
            flush(w);
    }
}

static void tidy(struct world *w)
{
    struct rng *rng = &w->p->rng;

    if (rng_one_in(rng, 3))
        keep(w, pfs_max64(w->horizon, w->states[rng_below(rng, w->n_states)].lsn));
    if (rng_one_in(rng, 3))
        assert_int_equal(pfs_store_collect(w->p->store), 0);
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

    while (pfs_run_raw_bytes(s->runs[run]) < 20 * PAGE)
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
            set_snapshot(w, w->states[0].lsn);
        tidy(w);
        back_up_trimmed(w);
    }
    flush(w);
    tidy(w);
    if (seed % 3 == 0) {
        remove_layer(w, choose_run(w));
    } else {
        const unsigned run = choose_run(w);

        update_all(w);
        note_state(w);
        /* Without the time marks at its end, lost versions can't be shown to be the backup's. */
        past_damage(p, run, seed % 3 == 1 ? rng_below(&p->rng, 2) : rng_next(&p->rng));
        if (seed % 3 == 1)
            past_merge_all(p);
    }
    repair(w);
    if (unreadable(w))
        fail_msg("seed %u: pages stay lost: %s", (unsigned)seed, w->why);
    past_merge_all(p);
    assert_int_equal(unreadable(w), 0);
    is_new = w->n_new > 0;
    end(w);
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

    close_volume(w);
    x->io->ops->destroy(x->io);
    x->io = memio_copy(then->copies[0]);
    w->p->now = *contents;
    w->n_states = then->n_states;
    w->pin = then->pin;
    open_volume(w);
}

/* Whatever the copies are, no page is ever wrong. */
static void run_hostile_seed(uint64_t seed)
{
    struct world *w = begin(seed), *then = malloc(sizeof(*then));
    struct contents *contents = malloc(sizeof(*contents));
    struct past *p = w->p;
    uint64_t before;

    live_a_while(w);
    set_snapshot(w, w->states[0].lsn);
    back_up(w);
    *then = *w;
    *contents = p->now;
    live_a_while(w);
    if (rng_one_in(&p->rng, 2))
        set_snapshot(w, 0);
    tidy(w);
    back_up_trimmed(w);
    if (seed % 3)
        roll_back(w, then, contents);
    trim_journal(then->copies[0]);
    if (seed % 3 != 1)
        live_a_while(w);
    flush(w);
    tidy(w);
    past_damage(p, choose_run(w), rng_next(&p->rng));
    if (rng_one_in(&p->rng, 2)) {
        update(w, 0, 0);
        past_merge_all(p);
    }
    before = unreadable(w);
    repair(w);
    assert_int_equal(unreadable(w) & ~before, 0);
    end(w);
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

    update_all(w);
    flush(w);
    note_state(w);
    update_all(w);
    back_up_trimmed(w);
    for (unsigned i = 0; i < PAGES; i++)
        update(w, changed_file, i);
    keep(w, w->states[0].lsn);
    past_merge_all(w->p);
    keep(w, pfs_store_head(w->p->store));
    past_damage(w->p, 0, 1);
    return w;
}

static void test_repair__an_older_backup_serves_for_pages_that_have_not_changed(void **state)
{
    struct world *w = begin_stale(2);

    (void)state;
    assert_int_not_equal(unreadable(w), 0);
    repair(w);
    assert_int_equal(unreadable(w), 0);
    assert_int_equal(w->n_new, 0);
    end(w);
}

static void test_repair__an_older_backup_is_refused_for_pages_that_have(void **state)
{
    struct world *w = begin_stale(0);

    (void)state;
    repair(w);
    assert_int_equal(w->n_put, 0);
    assert_non_null(strstr(w->why, "may have changed"));
    end(w);
}

/* Both lines have records of the same lengths, and so layers that end at the same LSNs. */
static void test_repair__a_copy_with_another_history_is_refused(void **state)
{
    struct world *w = begin(2), *then = malloc(sizeof(*then));
    struct contents *contents = malloc(sizeof(*contents));

    (void)state;
    back_up(w);
    *then = *w;
    *contents = w->p->now;
    close_volume(w);
    open_volume(w);
    past_overwrite_all(w->p);
    back_up_trimmed(w);
    roll_back(w, then, contents);
    past_overwrite_all(w->p);
    past_damage(w->p, 0, 1);
    repair(w);
    assert_non_null(strstr(w->why, "isn't known to be the same"));
    assert_int_not_equal(unreadable(w), 0);
    end(w);
    free(contents);
    free(then);
}

/* The copy has the same records, but has collected what the volume's snapshot shows. */
static void test_repair__a_copy_that_keeps_less_is_refused(void **state)
{
    struct world *w = begin(2), *then = malloc(sizeof(*then));

    (void)state;
    note_state(w);
    set_snapshot(w, w->states[0].lsn);
    past_overwrite_all(w->p);
    calls_reopen(w->p->c);
    keep(w, pfs_store_head(w->p->store));
    past_merge_all(w->p);
    back_up(w);
    *then = *w;
    set_snapshot(w, 0);
    keep(w, w->horizon);
    past_merge_all(w->p);
    back_up_trimmed(w);
    roll_back(w, then, &w->p->now);
    w->copies[1]->ops->destroy(w->copies[1]);
    w->copies[1] = NULL;
    past_damage(w->p, 0, 1);
    repair(w);
    assert_non_null(strstr(w->why, "dropped states"));
    assert_int_not_equal(unreadable(w), 0);
    end(w);
    free(then);
}

/* No time mark of the backup is left to show that the history is the same. */
static void test_repair__the_layer_that_was_given_up_serves_for_ever(void **state)
{
    struct world *w = begin(2);

    (void)state;
    back_up_trimmed(w);
    update_all(w);
    past_damage(w->p, 0, 1);
    assert_false(has_lost_pages(w));
    for (unsigned i = 0; i < 2; i++) {
        update(w, 2, 0);
        keep(w, pfs_store_head(w->p->store));
        past_merge_all(w->p);
    }
    assert_true(has_lost_pages(w));
    repair(w);
    assert_int_equal(unreadable(w), 0);
    assert_false(has_lost_pages(w));
    end(w);
}

/* One page fills several blocks. A merge rebases its last update on an intact version, and drops the
 * one in between, which the copy has. */
static void test_repair__intact_versions_of_a_lost_page_stay(void **state)
{
    struct world *w = begin(2);
    struct past *p = w->p;

    (void)state;
    note_state(w);
    for (unsigned i = 0; i < 8; i++)
        past_write(p, 0, 0, PAGE);
    note_state(w);
    w->second_pin = w->states[1].lsn;
    set_snapshot(w, w->states[0].lsn);
    keep(w, 0);
    p->now.bytes[0][100] ^= 1;
    update(w, 0, 0);
    past_merge_all(p);
    back_up_trimmed(w);
    p->now.bytes[0][100] ^= 1;
    update(w, 0, 0);
    update(w, 0, 0);
    past_damage(p, 0, 1);
    keep(w, pfs_store_head(p->store));
    past_merge_all(p);
    assert_true(past_unreadable(p, &w->states[0]) & 1);
    assert_false(past_unreadable(p, &w->states[1]) & 1);
    repair(w);
    assert_int_equal(unreadable(w), 0);
    end(w);
}

static int grow_and_cut(struct past *p, uint64_t pages)
{
    struct pfs_attr attr = {.size = pages * PAGE};

    calls_truncate(p->c, p->ino[0], 100 * PAGE);
    return pfs_tree_setattr(p->c->tree, p->ino[0], PFS_SET_SIZE, &attr, &attr);
}

/* Pages were cut off within the layer that is given up. Too many truncations follow to keep that. */
static void test_repair__brings_back_nothing_that_was_truncated(void **state)
{
    struct world *w = begin(2);
    struct past *p = w->p;
    int err;

    (void)state;
    note_state(w);
    set_snapshot(w, w->states[0].lsn);
    keep(w, 0);
    calls_truncate(p->c, p->ino[0], 0);
    update(w, 1, 0);
    past_merge_all(p);
    back_up_trimmed(w);
    update(w, 1, 0);
    past_damage(p, 0, 0);
    past_merge_all(p);
    for (uint64_t i = 0; i + 1 < PFS_TRUNCATIONS_MAX; i++)
        assert_int_equal(grow_and_cut(p, PAGES + i), 0);
    err = grow_and_cut(p, 99);
    repair(w);
    memset(p->now.bytes[0], 0, sizeof(p->now.bytes[0]));
    assert_int_equal(unreadable(w), 0);
    assert_int_equal(err, PFS_ECORRUPT);
    assert_int_equal(grow_and_cut(p, 99), 0);
    calls_truncate(p->c, p->ino[0], PAGES * PAGE);
    assert_int_equal(unreadable(w), 0);
    end(w);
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
        end(w);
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
    flush(w);
    past_damage(p, 0, 0);
    past_damage(p, 0, 1);
    calls_reopen(p->c);
    assert_true(unreadable(w) >> 10 & 1);
    past_write(p, 0, PAGE, 9 * PAGE + 100);
    assert_int_equal(unreadable(w), 0);
    end(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repair__brings_back_all_that_a_copy_has),
        cmocka_unit_test(test_repair__with_old_and_diverged_copies_is_never_wrong),
        cmocka_unit_test(test_repair__an_older_backup_serves_for_pages_that_have_not_changed),
        cmocka_unit_test(test_repair__an_older_backup_is_refused_for_pages_that_have),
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
