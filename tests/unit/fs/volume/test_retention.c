/* How much history is kept: windows, what snapshots, branches and readers need below them, and
 * what collecting leaves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/history_fixture.h"

#define N 200 /* inodes that are written each time */

/* What gc said of a branch. */
struct said {
    uint32_t branch;
    unsigned n;
    struct pfs_gc_branch of;
};

static void note(void *ctx, const struct pfs_gc_branch *of)
{
    struct said *s = ctx;

    if (of->branch == s->branch) {
        s->of = *of;
        s->n++;
    }
}

static struct pfs_gc_branch gc(struct hist *x, uint32_t branch, bool dry_run)
{
    struct said s = {.branch = branch};

    if (pfs_volume_gc(x->volume, dry_run, note, &s))
        fail_msg("gc: %s", pfs_err_message());
    assert_int_equal(s.n, 1);
    return s.of;
}

static void why(const struct pfs_gc_branch *of, const char *words)
{
    if (!strstr(of->why, words))
        fail_msg("no \"%s\" in: %s", words, of->why);
}

/* Can't be had any more; the message tells from where on. */
static void gone(struct hist *x, uint32_t branch, pfs_lsn lsn)
{
    struct pfs_store *store;

    assert_int_equal(pfs_volume_at(x->volume, branch, lsn, &store), PFS_ERANGE);
    hist_said("is no longer kept: history can be read from LSN");
}

static void keep(struct hist *x, uint64_t ns, uint64_t bytes)
{
    assert_int_equal(pfs_volume_set_retention(x->volume, ns, bytes), 0);
}

/* Values 1 to n, each to all inodes and to layers of its own; heads[i] is where they are i. */
static void write_values(struct hist *x, uint32_t branch, unsigned n, pfs_lsn *heads)
{
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(x->volume, branch, &store), 0);
    for (unsigned i = 1; i <= n; i++) {
        hist_write(x, branch, N, i);
        assert_int_equal(pfs_store_flush(store), 0);
        heads[i] = pfs_store_head(store);
    }
    pfs_volume_put(x->volume, store);
}

/* A branch of what its parent has from its own. */
static void test_retention__readable_through_two_forks(void **state)
{
    struct hist *x = *state;
    char text[64];
    pfs_lsn lsn;

    hist_write(x, 1, N, 1);
    assert_int_equal(hist_create(x, "a", "main"), 0);
    snprintf(text, sizeof(text), "a@%s", pfs_lsn_print(hist_head(x, 1)).s);
    hist_write(x, hist_id(x, "a"), N, 2);
    assert_int_equal(hist_create(x, "b", text), 0);
    hist_write(x, hist_id(x, "b"), N, 3);
    assert_int_equal(pfs_volume_horizon(x->volume, 1, &lsn), 0);
    for (const char *name = "a"; name; name = *name == 'a' ? "b" : NULL) {
        pfs_lsn from;

        assert_int_equal(pfs_volume_horizon(x->volume, hist_id(x, name), &from), 0);
        assert_true(from == lsn);
    }
}

static void test_retention__all_is_kept_in_the_window(void **state)
{
    struct hist *x = *state;
    struct pfs_gc_branch of;
    pfs_lsn heads[6];

    write_values(x, 1, 5, heads);
    for (unsigned i = 0; i < 2; i++) {
        of = gc(x, 1, i == 0);
        assert_true(of.horizon_after == of.horizon_before);
        assert_int_equal(of.n_pins, 0);
        why(&of, "window of 7d of main");
    }
    for (unsigned i = 1; i <= 5; i++)
        hist_check_at(x, 1, heads[i], N, i);
}

static void test_retention__below_the_window_only_what_is_needed(void **state)
{
    struct hist *x = *state;
    struct pfs_gc_branch dry, of;
    struct pfs_store *view;
    struct pfs_point p;
    pfs_lsn heads[9], lsn;
    char text[64];

    write_values(x, 1, 8, heads);
    p = (struct pfs_point){.branch = 1, .lsn = heads[2], .exact = true};
    assert_int_equal(pfs_snapshot_create(x->volume, "two", &p, 0), 0);
    p.lsn = heads[4];
    assert_int_equal(pfs_branch_create(x->volume, "four", &p, NULL), 0);
    assert_int_equal(pfs_volume_at(x->volume, 1, heads[6], &view), 0);
    keep(x, 0, 0);
    dry = gc(x, 1, true);
    assert_true(dry.horizon_after > dry.horizon_before);
    hist_check_at(x, 1, heads[1], N, 1); /* nothing has happened */
    of = gc(x, 1, false);
    assert_true(of.horizon_after == dry.horizon_after);
    assert_true(of.horizon_after == heads[8]);
    assert_int_equal(of.n_pins, 3);
    why(&of, "no window");
    why(&of, ", snapshot two, branch four, 1 open for reading");
    assert_string_equal(dry.why, of.why);
    assert_true(of.reclaimed_bytes > 0 && dry.reclaimed_bytes > 0);
    for (unsigned i = 1; i < 8; i++)
        if (i != 2 && i != 4 && i != 6)
            gone(x, 1, heads[i]);
    hist_check_at(x, 1, heads[8], N, 8);
    hist_check_at(x, 1, heads[2], N, 2);
    hist_check_at(x, 1, heads[4], N, 4);
    hist_check(x, 2, N, 4);
    hist_expect(view, N, 6);
    hist_check_at(x, 1, heads[6], N, 6); /* one more reader of what a reader holds */
    snprintf(text, sizeof(text), "main@%s", pfs_lsn_print(heads[3]).s);
    assert_int_equal(pfs_point_resolve(x->volume, text, &p), PFS_ERANGE);
    assert_int_equal(hist_create(x, "three", text), PFS_ERANGE);
    assert_int_equal(hist_snapshot(x, "three", text), PFS_ERANGE);
    assert_int_equal(pfs_volume_horizon(x->volume, 1, &lsn), 0);
    assert_true(lsn == heads[8]);
    pfs_volume_put(x->volume, view);
    assert_int_equal(pfs_snapshot_delete(x->volume, "two"), 0);
    hist_reopen(x);
    hist_check_at(x, 1, heads[4], N, 4);
    gone(x, 1, heads[6]);
    gone(x, 1, heads[2]);
    of = gc(x, 1, false);
    assert_int_equal(of.n_pins, 1);
    assert_true(of.reclaimed_bytes > 0);
    hist_check(x, 2, N, 4);
    hist_check(x, 1, N, 8);
    assert_int_equal(pfs_branch_delete(x->volume, "four"), 0);
    of = gc(x, 1, false);
    assert_int_equal(of.n_pins, 0);
    hist_check(x, 1, N, 8);
}

static void test_retention__a_window_of_bytes(void **state)
{
    struct hist *x = *state;
    struct pfs_gc_branch of;
    pfs_lsn heads[9];

    write_values(x, 1, 8, heads);
    keep(x, 0, heads[8] - heads[5]);
    of = gc(x, 1, false);
    assert_true(of.horizon_after == heads[5]);
    why(&of, "bytes of main");
    for (unsigned i = 1; i <= 8; i++) {
        if (i < 5)
            gone(x, 1, heads[i]);
        else
            hist_check_at(x, 1, heads[i], N, i);
    }
    keep(x, PFS_RETENTION_NS_DEFAULT, 0); /* what is gone doesn't come back */
    of = gc(x, 1, false);
    assert_true(of.horizon_after == heads[5]);
    gone(x, 1, heads[4]);
}

static void test_retention__a_window_of_time(void **state)
{
    struct hist *x = *state;
    struct pfs_branch_ref own = {.retention_ns = UINT64_C(3600) * PFS_NS_PER_S};
    struct pfs_gc_branch of;
    pfs_lsn heads[4];
    uint64_t until;

    write_values(x, 1, 3, heads);
    until = pfs_wall_ns() + 400000000;
    while (pfs_wall_ns() < until)
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    hist_write(x, 1, N, 4);
    keep(x, 200000000, 0);
    assert_int_equal(pfs_branch_set(x->volume, "main", PFS_BRANCH_SET_RETENTION, &own), 0);
    of = gc(x, 1, false);
    assert_true(of.horizon_after <= heads[1]); /* its own window counts */
    why(&of, "window of 1h of main");
    own.retention_ns = 0;
    assert_int_equal(pfs_branch_set(x->volume, "main", PFS_BRANCH_SET_RETENTION, &own), 0);
    of = gc(x, 1, false);
    assert_in_range(of.horizon_after, heads[3], hist_head(x, 1));
    gone(x, 1, heads[2]);
    hist_check(x, 1, N, 4);
}

/* A branch that was set back keeps its past in the one whose place it took. */
static void test_retention__the_past_of_a_successor(void **state)
{
    struct hist *x = *state;
    struct pfs_gc_branch of;
    pfs_lsn heads[9];
    char text[64];

    write_values(x, 1, 8, heads);
    snprintf(text, sizeof(text), "main@%s", pfs_lsn_print(heads[5]).s);
    assert_int_equal(hist_reset(x, "main", text, NULL), 0);
    hist_write(x, 2, N, 50);
    of = gc(x, 1, false);
    why(&of, "window of 7d of main");
    hist_check_at(x, 2, heads[3], N, 3);
    hist_check_at(x, 2, heads[5], N, 5);
    hist_check(x, 2, N, 50);
    hist_reopen(x);
    hist_check_at(x, 2, heads[1], N, 1);
    keep(x, 0, 0);
    of = gc(x, 1, false);
    assert_int_equal(of.n_pins, 1); /* the fork */
    assert_true(of.reclaimed_bytes > 0);
    gone(x, 2, heads[3]);
    hist_check_at(x, 2, heads[5], N, 5);
    hist_check(x, 2, N, 50);
}

/* A large load on main is undone: branch 2 has its name, and goes on from the state 2. */
static pfs_lsn undo_a_load(struct hist *x, pfs_lsn *heads)
{
    char text[64];

    write_values(x, 1, 2, heads);
    hist_write(x, 1, 50 * N, 3);
    snprintf(text, sizeof(text), "main@%s", pfs_lsn_print(heads[2]).s);
    assert_int_equal(hist_reset(x, "main", text, "undone"), 0);
    return hist_head(x, 1);
}

static uint64_t versions_of(struct hist *x, uint32_t branch)
{
    struct pfs_store_stats stats;
    struct pfs_store *store;

    assert_int_equal(pfs_volume_branch(x->volume, branch, &store), 0);
    pfs_store_stats(store, &stats);
    pfs_volume_put(x->volume, store);
    return stats.layer_versions;
}

/* Whoever still asks for the state gets an error, not what is left of it. */
static void refused(struct hist *x, pfs_lsn lsn)
{
    const struct pfs_point point = {.branch = 1, .lsn = lsn, .exact = true};
    const struct pfs_key key = pfs_key(PFS_KEY_INODE, 1, 0);
    struct pfs_store *view;
    struct pfs_scan *scan;
    struct pfs_buf value;

    pfs_buf_init(&value, 64);
    assert_int_equal(pfs_volume_at(x->volume, 1, lsn, &view), 0);
    assert_int_equal(pfs_store_get(view, &key, lsn, &value, NULL), PFS_ESTALE);
    assert_int_equal(pfs_scan_begin(view, &key, &key, lsn, &scan), PFS_ESTALE);
    pfs_volume_put(x->volume, view);
    assert_int_equal(pfs_branch_create(x->volume, "late", &point, NULL), PFS_ENOENT);
}

static void test_retention__a_deleted_parent_ends_at_its_last_fork(void **state)
{
    struct hist *x = *state;
    struct pfs_store *view;
    pfs_lsn heads[3];
    const pfs_lsn end = undo_a_load(x, heads);

    assert_int_equal(pfs_branch_delete(x->volume, "undone"), 0);
    assert_int_equal(pfs_volume_at(x->volume, 1, end, &view), 0);
    (void)gc(x, 1, false);
    hist_expect(view, 50 * N, 3); /* a reader that came in time */
    pfs_volume_put(x->volume, view);
    assert_true(gc(x, 1, true).reclaimed_bytes > 0);
    (void)gc(x, 1, false);
    assert_in_range(versions_of(x, 1), 2 * N, 3 * N);
    for (unsigned i = 0; i < 3; i++) {
        hist_check_at(x, 2, heads[1], N, 1); /* the window of its successor */
        hist_check(x, 2, N, 2);
        refused(x, end);
        hist_close(x);
        x->readonly = i == 1; /* as on a pageserver that stands by */
        hist_open(x);
    }
}

static void test_retention__a_deleted_parent_is_merged_unasked(void **state)
{
    struct hist *x = *state;
    struct pfs_store_stats stats;
    struct pfs_store *store;
    pfs_lsn heads[3];

    (void)undo_a_load(x, heads);
    keep(x, 0, 0);
    assert_int_equal(pfs_branch_delete(x->volume, "undone"), 0);
    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    assert_int_equal(pfs_store_flush(store), 0);
    for (unsigned i = 0; i < 2; i++) { /* what the background threads do */
        pfs_volume_move_horizons(x->volume);
        assert_int_equal(pfs_store_compact(store, PFS_COMPACT_NORMAL, NULL, NULL), 0);
    }
    pfs_store_stats(store, &stats);
    pfs_volume_put(x->volume, store);
    assert_int_equal(stats.merges, 1);
    assert_in_range(stats.layer_versions, N, 2 * N - 1);
    hist_check(x, 2, N, 2);
}

/* Any call fails, for good; then the process ends. Nothing that is needed is lost. */
static void test_retention__whatever_fails(void **state)
{
    unsigned failures = 0;
    bool failed;

    (void)state;
    for (unsigned nth = 1;; nth += nth < 40 ? 1 : 17) {
        struct hist *x;
        struct pfs_point p = {.branch = 1, .exact = true};
        pfs_lsn heads[6];
        int err;

        assert_int_equal(hist_setup((void **)&x), 0);
        write_values(x, 1, 5, heads);
        p.lsn = heads[2];
        assert_int_equal(pfs_snapshot_create(x->volume, "two", &p, 0), 0);
        p.lsn = heads[3];
        assert_int_equal(pfs_branch_create(x->volume, "three", &p, NULL), 0);
        hist_write(x, 2, N, 33);
        keep(x, 0, 0);
        memio_fail_at(x->io, nth, PFS_EIO, true);
        err = pfs_volume_gc(x->volume, false, NULL, NULL);
        failed = memio_failed(x->io);
        memio_fail_at(x->io, 0, 0, false);
        /* Who only asks how much room there is does without an answer. */
        assert_true(err == 0 || (failed && err == PFS_EIO));
        failures += err != 0;
        for (unsigned i = 0; i < 2; i++) {
            hist_abandon(x);
            hist_open(x);
            hist_check_at(x, 1, heads[2], N, 2);
            hist_check_at(x, 1, heads[3], N, 3);
            hist_check(x, 1, N, 5);
            hist_check(x, 2, N, 33);
            assert_int_equal(pfs_volume_gc(x->volume, false, NULL, NULL), 0);
        }
        hist_teardown((void **)&x);
        if (!failed)
            break;
    }
    assert_in_range(failures, 20, 200);
}

static void test_retention__read_only(void **state)
{
    struct hist *x = *state;
    struct pfs_gc_branch of;
    pfs_lsn heads[6];

    write_values(x, 1, 5, heads);
    keep(x, 0, 0);
    hist_close(x);
    x->readonly = true;
    hist_open(x);
    assert_int_equal(pfs_volume_gc(x->volume, false, NULL, NULL), PFS_EROFS);
    of = gc(x, 1, true);
    assert_true(of.horizon_after == heads[5]);
    hist_check_at(x, 1, heads[1], N, 1);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_retention__readable_through_two_forks),
        TEST(test_retention__all_is_kept_in_the_window),
        TEST(test_retention__below_the_window_only_what_is_needed),
        TEST(test_retention__a_window_of_bytes),
        TEST(test_retention__a_window_of_time),
        TEST(test_retention__the_past_of_a_successor),
        TEST(test_retention__a_deleted_parent_ends_at_its_last_fork),
        TEST(test_retention__a_deleted_parent_is_merged_unasked),
        cmocka_unit_test(test_retention__whatever_fails),
        TEST(test_retention__read_only),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
