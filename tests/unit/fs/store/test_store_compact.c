/* Merging and collecting: what is to be kept reads the same before and after, the rest is gone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/failpoint.h"
#include "base/log.h"
#include "fs/store/store_impl.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/memio.h"
#include "tests/lib/sparse.h"
#include "tests/lib/store_model.h"

#define DIR "branches/1"

static int setup(void **state)
{
    struct history *h = malloc(sizeof(*h));
    struct pfs_io *io = memio_create();

    if (!h || io->ops->mkdir(io, "branches") || io->ops->mkdir(io, DIR))
        return -1;
    history_init(h, io, 11);
    h->config.layer_bytes = 3000;   /* several in a run */
    h->config.mark_ns = UINT64_MAX; /* the model knows no marks */
    history_close(h);
    history_open(h);
    *state = h;
    return 0;
}

static int teardown(void **state)
{
    struct history *h = *state;
    struct pfs_io *io = h->io;

    pfs_failpoint_set(NULL, 0, 0);
    memio_fail_at(io, 0, 0, false);
    history_release(h);
    io->ops->destroy(io);
    free(h);
    return 0;
}

static uint64_t below(struct history *h, uint64_t n)
{
    return model_random(&h->random) % n;
}

/* --- the rule, from its definition ------------------------------------------------------------ */

static bool retained(const struct pfs_retain *r, pfs_lsn lsn)
{
    for (size_t i = 0; i < r->n_pins; i++)
        if (r->pins[i] == lsn)
            return true;
    return lsn >= r->horizon;
}

static pfs_lsn next_newer(const struct history *h, size_t i)
{
    for (size_t k = i + 1; k < h->n; k++)
        if (h->v[k].lsn > h->v[i].lsn && pfs_key_cmp(&h->v[k].key, &h->v[i].key) == 0)
            return h->v[k].lsn;
    return PFS_LSN_MAX;
}

/* Which of the versions made by this branch must be there. */
static bool *must_be_there(const struct history *h, const struct pfs_retain *r, bool bottom)
{
    bool *keep = calloc(h->n + 1, sizeof(*keep));

    assert_non_null(keep);
    for (size_t i = 0; i < h->n; i++) {
        bool older = !bottom;

        keep[i] = pfs_retain_needs(r, h->v[i].lsn, next_newer(h, i));
        for (size_t k = 0; k < i && !older; k++)
            older = keep[k] && pfs_key_cmp(&h->v[k].key, &h->v[i].key) == 0;
        if (h->v[i].kind == PFS_KIND_DELETE && !older && h->v[i].lsn <= r->horizon)
            keep[i] = false;
    }
    return keep;
}

/* Each version in the layers, of those that this branch made, is one that must be there, and none
 * of those is missing. */
static void check_exact(struct history *h, const struct pfs_retain *r, pfs_lsn start, bool bottom)
{
    bool *keep = must_be_there(h, r, bottom);
    struct pfs_source_set *sources = pfs_store_sources(h->store);

    for (unsigned i = 0; i < sources->n_runs; i++) {
        struct pfs_run_cursor cur;
        struct pfs_key first = {0};

        pfs_run_cursor_init(&cur, sources->runs[i], true);
        assert_int_equal(pfs_run_cursor_seek(&cur, &first, PFS_LSN_MAX), 0);
        while (pfs_run_cursor_valid(&cur)) {
            size_t k = 0;

            if (cur.in.at.key.type == PFS_KEY_MARK) { /* record_ends.h: the store's own */
                assert_int_equal(pfs_run_cursor_next(&cur), 0);
                continue;
            }
            while (k < h->n &&
                   (h->v[k].lsn != cur.in.at.lsn || pfs_key_cmp(&h->v[k].key, &cur.in.at.key) != 0))
                k++;
            assert_in_range(k, 0, h->n - 1);
            if (!keep[k])
                fail_msg("a version of type %u at LSN %s should have gone", h->v[k].key.type,
                         pfs_lsn_print(h->v[k].lsn).s);
            keep[k] = false;
            assert_int_equal(pfs_run_cursor_next(&cur), 0);
        }
        pfs_run_cursor_release(&cur);
    }
    for (size_t k = 0; k < h->n; k++)
        if (keep[k] && h->v[k].lsn > start)
            fail_msg("a version of type %u at LSN %s is missing", h->v[k].key.type,
                     pfs_lsn_print(h->v[k].lsn).s);
    pfs_source_set_put(sources);
    free(keep);
}

/* The head and n LSNs of the past, of those that are to be kept, and all pins. */
static void check_retained(struct history *h, const struct pfs_retain *r, unsigned n)
{
    history_check(h, PFS_LSN_MAX);
    for (size_t i = 0; i < r->n_pins; i++)
        history_check(h, r->pins[i]);
    for (unsigned i = 0; i < 20 * n && n > 0; i++) {
        pfs_lsn lsn = h->v[below(h, h->n)].lsn - below(h, 2);

        if (!retained(r, lsn))
            continue;
        history_check(h, lsn);
        n--;
    }
    if (r->horizon)
        history_check(h, r->horizon);
}

/* Let the horizon grow to somewhere, and pin some LSNs that can still be read. */
static void move_on(struct history *h, struct pfs_retain *r)
{
    struct pfs_retain next = {0};
    pfs_lsn to = h->v[below(h, h->n)].lsn + below(h, 3) - 1;

    next.horizon = to > r->horizon ? to : r->horizon;
    if (next.horizon > pfs_store_head(h->store))
        next.horizon = pfs_store_head(h->store);
    for (unsigned i = 0; i < 4; i++) {
        pfs_lsn pin = h->v[below(h, h->n)].lsn - below(h, 2);

        if (retained(r, pin))
            assert_int_equal(pfs_retain_pin(&next, pin), 0);
    }
    for (size_t i = 0; i < r->n_pins; i++)
        if (below(h, 2))
            assert_int_equal(pfs_retain_pin(&next, r->pins[i]), 0);
    pfs_retain_release(r);
    *r = next;
    assert_int_equal(pfs_store_set_retain(h->store, r), 0);
    assert_int_equal(pfs_store_horizon(h->store), r->horizon);
}

/* --- tests ------------------------------------------------------------------------------------ */

static void commits_and_flush(struct history *h, unsigned n)
{
    history_commits(h, n);
    assert_int_equal(pfs_store_flush(h->store), 0);
}

static void compact(struct history *h, enum pfs_compact_mode mode)
{
    if (pfs_store_compact(h->store, mode, NULL, NULL))
        fail_msg("compact: %s", pfs_err_message());
}

static unsigned files_in(struct pfs_io *io, const char *dir);

static int count_file(void *ctx, const char *name)
{
    (void)name;
    ++*(unsigned *)ctx;
    return 0;
}

static unsigned files_in(struct pfs_io *io, const char *dir)
{
    unsigned n = 0;

    assert_int_equal(io->ops->list(io, dir, count_file, &n), 0);
    return n;
}

static void test_store_compact__everything_is_kept_at_first(void **state)
{
    struct history *h = *state;
    struct pfs_retain all = {0};
    struct pfs_store_stats stats;

    for (unsigned i = 0; i < 6; i++)
        commits_and_flush(h, 15);
    compact(h, PFS_COMPACT_FULL);
    pfs_store_stats(h->store, &stats);
    assert_int_equal(stats.runs, 1);
    assert_in_range(stats.layers, 2, 100);
    assert_int_equal(stats.merges, 1);
    assert_int_equal(files_in(h->io, DIR "/layers"), stats.layers);
    history_check_all(h, 40);
    check_exact(h, &all, 0, true);
    compact(h, PFS_COMPACT_FULL); /* nothing is left to do */
    pfs_store_stats(h->store, &stats);
    assert_int_equal(stats.merges, 1);
    history_close(h);
    history_open(h);
    history_check_all(h, 10);
}

static void test_store_compact__keeps_what_must_be_kept_and_no_more(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};

    for (unsigned round = 0; round < 60; round++) {
        uint64_t what = below(h, 10);

        history_commits(h, 1 + (unsigned)below(h, 20));
        if (what < 6)
            assert_int_equal(pfs_store_flush(h->store), 0);
        if (what == 6 || what == 7)
            compact(h, PFS_COMPACT_NORMAL);
        if (what >= 8) {
            move_on(h, &r);
            compact(h, PFS_COMPACT_FULL);
            check_exact(h, &r, 0, true);
        }
        if (round % 7 == 0) {
            history_close(h);
            history_open(h);
            assert_int_equal(pfs_store_horizon(h->store),
                             r.horizon ? r.horizon : h->store->config.start);
            assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
        }
        check_retained(h, &r, 3);
    }
    pfs_retain_release(&r);
}

/* Before a rule is told again after an open, all that is there stays. */
static void test_store_compact__forgets_no_pin_at_open(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};

    for (unsigned i = 0; i < 6; i++)
        commits_and_flush(h, 15);
    r.horizon = pfs_store_head(h->store);
    assert_int_equal(pfs_retain_pin(&r, h->v[h->n / 3].lsn), 0);
    assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
    compact(h, PFS_COMPACT_FULL);
    history_close(h);
    history_open(h);
    assert_int_equal(pfs_store_horizon(h->store), r.horizon);
    for (unsigned i = 0; i < 3; i++)
        commits_and_flush(h, 5);
    compact(h, PFS_COMPACT_FULL);
    check_retained(h, &r, 3);
    pfs_retain_release(&r);
}

static void test_store_compact__horizon_only_grows(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};

    commits_and_flush(h, 20);
    r.horizon = pfs_store_head(h->store) + 1;
    assert_int_equal(pfs_store_set_retain(h->store, &r), PFS_EINVAL);
    assert_int_equal(pfs_store_horizon(h->store), h->store->config.start);
    r.horizon = h->v[20].lsn;
    assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
    r.horizon = h->v[10].lsn;
    assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
    assert_int_equal(pfs_store_horizon(h->store), h->v[20].lsn);
    r.horizon = h->v[30].lsn;
    memio_fail_at(h->io, 1, PFS_ENOSPC, true);
    assert_int_equal(pfs_store_set_retain(h->store, &r), PFS_ENOSPC);
    memio_fail_at(h->io, 0, 0, false);
    assert_int_equal(pfs_store_horizon(h->store), h->v[20].lsn);
    assert_int_equal(h->store->retain.horizon, h->v[20].lsn);
}

/* A reader that began before the merge reads on in what was merged away. */
static void test_store_compact__readers_keep_their_layers(void **state)
{
    struct history *h = *state;
    struct pfs_key from = {0}, to = pfs_key(PFS_KEY_PAGE, UINT64_MAX, UINT64_MAX);
    struct pfs_store_stats stats;
    struct pfs_scan *scan;
    struct pfs_version v;
    unsigned n = 0, again = 0, files, before;

    for (unsigned i = 0; i < 5; i++)
        commits_and_flush(h, 15);
    before = files_in(h->io, DIR "/layers");
    assert_int_equal(pfs_scan_begin(h->store, &from, &to, PFS_LSN_MAX, &scan), 0);
    compact(h, PFS_COMPACT_FULL);
    pfs_store_stats(h->store, &stats);
    files = files_in(h->io, DIR "/layers");
    assert_int_equal(stats.doomed_layers, before);
    assert_int_equal(files, stats.layers + before);
    while (pfs_scan_next(scan, &v) == 0)
        n++;
    pfs_scan_end(scan);
    assert_int_equal(pfs_scan_begin(h->store, &from, &to, PFS_LSN_MAX, &scan), 0);
    while (pfs_scan_next(scan, &v) == 0)
        again++;
    pfs_scan_end(scan);
    assert_int_equal(n, again);
    compact(h, PFS_COMPACT_NORMAL);
    pfs_store_stats(h->store, &stats);
    assert_int_equal(stats.doomed_layers, 0);
    assert_int_equal(files_in(h->io, DIR "/layers"), stats.layers);
}

/* A child holds its own versions only; deletes stay, since the parent may have what they hide. */
static void test_store_compact__child_on_a_parent(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0}, child_r = {0};
    struct history child;
    pfs_lsn fork;

    for (unsigned i = 0; i < 4; i++)
        commits_and_flush(h, 15);
    fork = pfs_store_head(h->store);
    history_fork(&child, h, fork, 2);
    child.store->config.layer_bytes = 3000;
    child.store->config.mark_ns = UINT64_MAX;
    for (unsigned i = 0; i < 5; i++) {
        commits_and_flush(&child, 12);
        commits_and_flush(h, 12);
    }
    r.horizon = pfs_store_head(h->store);
    assert_int_equal(pfs_retain_pin(&r, fork), 0);
    assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
    compact(h, PFS_COMPACT_FULL);
    check_retained(h, &r, 2);
    check_exact(h, &r, 0, true);
    for (unsigned round = 0; round < 8; round++) {
        commits_and_flush(&child, 12);
        child_r.horizon = child_r.horizon > child.store->config.start ? child_r.horizon
                                                                      : child.store->config.start;
        if (round % 2)
            child_r.horizon = pfs_store_head(child.store);
        assert_int_equal(pfs_store_set_retain(child.store, &child_r), 0);
        compact(&child, round % 3 ? PFS_COMPACT_FULL : PFS_COMPACT_NORMAL);
        history_check(&child, PFS_LSN_MAX);
        history_check(&child, child_r.horizon);
    }
    compact(&child, PFS_COMPACT_FULL);
    check_exact(&child, &child_r, child.store->config.start, false);
    pfs_retain_release(&r);
    history_release(&child);
}

static void test_store_compact__estimate_is_about_what_is_freed(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};
    struct pfs_store_stats before, after;
    uint64_t estimate;

    for (unsigned i = 0; i < 10; i++)
        commits_and_flush(h, 40);
    compact(h, PFS_COMPACT_FULL);
    pfs_store_stats(h->store, &before);
    r.horizon = h->v[h->n * 3 / 4].lsn;
    assert_int_equal(pfs_store_gc_estimate(h->store, &r, false, NULL, NULL, &estimate), 0);
    assert_int_equal(pfs_store_horizon(h->store), h->store->config.start);
    assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
    compact(h, PFS_COMPACT_FULL);
    pfs_store_stats(h->store, &after);
    assert_in_range(after.layer_bytes, 1, before.layer_bytes * 3 / 4);
    assert_in_range(estimate, (before.layer_bytes - after.layer_bytes) / 2,
                    (before.layer_bytes - after.layer_bytes) * 2);
    assert_int_equal(pfs_store_gc_estimate(h->store, &r, false, NULL, NULL, &estimate), 0);
    assert_in_range(estimate, 0, after.layer_bytes / 20);
}

/* What stays must fit on a full disk, and no more: what is in memory waits until the layers have
 * given back what nothing needs. */
static void test_store_compact__a_full_disk_is_freed(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};

    for (unsigned i = 0; i < 10; i++) /* 110 KB of layers, of which 9 stay */
        commits_and_flush(h, 40);
    history_commits(h, 80);
    r.horizon = pfs_store_head(h->store);
    assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
    memio_leave(h->io, 14000);
    assert_int_equal(pfs_store_flush(h->store), PFS_ENOSPC);
    compact(h, PFS_COMPACT_FULL);
    check_retained(h, &r, 1);
    check_exact(h, &r, 0, true);
    memio_leave(h->io, UINT64_MAX);
}

/* --- faults ----------------------------------------------------------------------------------- */

/* Each call of a merge fails in its turn, once or from then on; then it is done again in this life
 * or the next. Nothing is lost and nothing stays behind. */
static void merge_fails(struct history *h, int error, bool lasting, bool killed)
{
    struct pfs_retain r = {0};
    unsigned nth = 0;
    bool met;

    do {
        struct pfs_store_stats stats;
        int err;

        commits_and_flush(h, 6);
        if (nth % 5 == 0)
            move_on(h, &r);
        memio_fail_at(h->io, nth += SPARSE, error, lasting);
        err = pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL);
        met = memio_failed(h->io);
        memio_fail_at(h->io, 0, 0, false);
        if (err && err != error)
            fail_msg("%u: %s", nth, pfs_err_message());
        check_retained(h, &r, 1);
        if (killed) {
            history_abandon(h);
            history_open(h);
            assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
            check_retained(h, &r, 1);
        }
        compact(h, PFS_COMPACT_FULL);
        check_retained(h, &r, 1);
        check_exact(h, &r, 0, true);
        pfs_store_stats(h->store, &stats);
        assert_true(!killed || files_in(h->io, DIR "/layers") == stats.layers);
    } while (met);
    assert_in_range(nth, 20, 2000);
    pfs_retain_release(&r);
}

static void test_store_compact__full_disk(void **state)
{
    merge_fails(*state, PFS_ENOSPC, true, false);
}

static void test_store_compact__failing_disk(void **state)
{
    merge_fails(*state, PFS_EIO, false, false);
}

static void test_store_compact__killed(void **state)
{
    merge_fails(*state, PFS_EIO, true, true);
}

/* What was done of a merge is not done again after a kill. */
static void test_store_compact__goes_on_after_a_kill(void **state)
{
    struct history *h = *state;
    struct pfs_manifest_run *merge;
    uint64_t first_number;
    unsigned had;

    for (unsigned i = 0; i < 6; i++)
        commits_and_flush(h, 15);
    pfs_failpoint_set("merge-layer-entered", 3, PFS_EIO);
    assert_int_equal(pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL), PFS_EIO);
    pfs_failpoint_set(NULL, 0, 0);
    history_abandon(h);
    history_open(h);
    merge = h->store->manifest.merge;
    assert_non_null(merge);
    had = merge->n_layers;
    assert_int_equal(had, 3);
    first_number = merge->layers[0].number;
    history_check_all(h, 5);
    commits_and_flush(h, 5); /* a run more, which is none of the merge's */
    history_abandon(h);
    history_open(h);
    compact(h, PFS_COMPACT_NORMAL);
    assert_null(h->store->manifest.merge);
    assert_int_equal(h->store->manifest.n_runs, 2);
    assert_int_equal(h->store->manifest.runs[0].layers[0].number, first_number);
    assert_in_range(h->store->manifest.runs[0].n_layers, had + 1, 100);
    history_check_all(h, 20);
    compact(h, PFS_COMPACT_FULL);
    history_check_all(h, 20);
}

static void test_store_compact__every_failpoint(void **state)
{
    static const char *const steps[] = {
        "merge-begins",     "layer-written",    "layer-synced",       "merge-layer-made",
        "manifest-written", "manifest-renamed", "merge-layer-entered"};
    struct history *h = *state;
    struct pfs_retain r = {0};

    for (size_t i = 0; i < 4 * sizeof(steps) / sizeof(steps[0]); i++) {
        commits_and_flush(h, 12);
        if (i % 3 == 0)
            move_on(h, &r);
        pfs_failpoint_set(steps[i / 4], 1 + i % 2, i % 4 < 2 ? PFS_EIO : PFS_ENOSPC);
        (void)!pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL);
        pfs_failpoint_set(NULL, 0, 0);
        check_retained(h, &r, 1);
        if (i % 4 > 1) {
            history_abandon(h);
            history_open(h);
            assert_int_equal(pfs_store_set_retain(h->store, &r), 0);
        }
        check_retained(h, &r, 2);
    }
    compact(h, PFS_COMPACT_FULL);
    check_exact(h, &r, 0, true);
    pfs_retain_release(&r);
}

/* The runs on either side are merged; nothing is replaced by what can't be read. */
static void test_store_compact__damaged_layer(void **state)
{
    struct history *h = *state;
    struct pfs_store_stats before, after;
    unsigned char *bytes;
    char name[256];
    size_t len;

    for (unsigned i = 0; i < 4; i++)
        commits_and_flush(h, 15);
    pfs_store_stats(h->store, &before);
    pfs_manifest_layer_name(name, DIR, h->store->manifest.runs[1].layers[0].number);
    bytes = memio_bytes(h->io, name, &len);
    bytes[len / 2] ^= 1;
    assert_int_equal(pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL), 0);
    assert_true(memio_has(h->io, name));
    assert_int_equal(h->store->damage.to, h->store->manifest.runs[1].to);
    pfs_store_stats(h->store, &after);
    assert_int_equal(after.runs, before.runs - 1);
    bytes[len / 2] ^= 1;
    compact(h, PFS_COMPACT_FULL);
    history_check_all(h, 10);
}

static void test_store_compact__read_only(void **state)
{
    struct history *h = *state;
    struct pfs_retain r = {0};

    commits_and_flush(h, 10);
    history_close(h);
    h->config.role = PFS_STORE_READER;
    history_open(h);
    assert_int_equal(pfs_store_compact(h->store, PFS_COMPACT_FULL, NULL, NULL), PFS_EROFS);
    assert_int_equal(pfs_store_set_retain(h->store, &r), PFS_EROFS);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_store_compact__everything_is_kept_at_first),
        TEST(test_store_compact__keeps_what_must_be_kept_and_no_more),
        TEST(test_store_compact__forgets_no_pin_at_open),
        TEST(test_store_compact__horizon_only_grows),
        TEST(test_store_compact__readers_keep_their_layers),
        TEST(test_store_compact__child_on_a_parent),
        TEST(test_store_compact__estimate_is_about_what_is_freed),
        TEST(test_store_compact__a_full_disk_is_freed),
        TEST(test_store_compact__full_disk),
        TEST(test_store_compact__failing_disk),
        TEST(test_store_compact__killed),
        TEST(test_store_compact__goes_on_after_a_kill),
        TEST(test_store_compact__every_failpoint),
        TEST(test_store_compact__damaged_layer),
        TEST(test_store_compact__read_only),
    };

    pfs_log_set_level((enum pfs_log_level)(-1));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
