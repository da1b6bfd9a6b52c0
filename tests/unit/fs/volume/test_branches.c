/* Branches: what is in them, deleting in every wrong order, reset, restore, promote, snapshots. */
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
#include "fs/volume/branch/branch_impl.h"
#include "tests/lib/history_fixture.h"
#include "tests/lib/sparse.h"

static const char *at_lsn(const char *branch, pfs_lsn lsn)
{
    static char text[4][64];
    static unsigned next;
    char *out = text[next++ % 4];

    snprintf(out, sizeof(text[0]), "%s@%s", branch, pfs_lsn_print(lsn).s);
    return out;
}

static const struct pfs_catalog *catalog(struct hist *x)
{
    const struct pfs_catalog *c = pfs_volume_catalog(x->volume);

    pfs_volume_catalog_put(x->volume, c); /* nobody changes it meanwhile */
    return c;
}

static const struct pfs_branch_ref *branch(struct hist *x, const char *name)
{
    return pfs_catalog_find_branch(catalog(x), name);
}

/* --- what is in them -------------------------------------------------------------------------- */

static void test_branches__go_their_own_ways(void **state)
{
    struct hist *x = *state;
    pfs_lsn before;

    hist_write(x, 1, 3, 10);
    before = hist_head(x, 1);
    hist_write(x, 1, 3, 11);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    assert_int_equal(hist_create(x, "old", at_lsn("main", before)), 0);
    hist_write(x, 1, 3, 12);
    for (unsigned i = 0; i < 2; i++) {
        hist_check(x, 1, 3, 12);
        hist_check(x, 2, 3, i ? 20 : 11);
        hist_check(x, 3, 3, i ? 30 : 10);
        hist_write(x, 2, 3, 20);
        hist_write(x, 3, 3, 30);
        hist_check(x, 1, 3, 12);
        hist_check(x, 2, 3, 20);
        hist_check(x, 3, 3, 30);
        hist_reopen(x);
    }
    assert_true(hist_has_dir(x, 2) && branch(x, "dev")->made);
}

/* Below its fork a branch shows its ancestors'. */
static void test_branches__history_before_the_fork(void **state)
{
    struct hist *x = *state;
    struct pfs_point p;
    pfs_lsn early, fork, late;

    hist_write(x, 1, 3, 10);
    early = hist_head(x, 1);
    hist_write(x, 1, 3, 11);
    fork = hist_head(x, 1);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    hist_write(x, 1, 3, 12);
    hist_write(x, 2, 3, 20);
    late = hist_head(x, 2);
    hist_write(x, 2, 3, 21);
    hist_check_at(x, 2, early, 3, 10);
    hist_check_at(x, 2, fork, 3, 11);
    hist_check_at(x, 2, fork + 8, 3, 11); /* of nobody: shows the fork */
    hist_check_at(x, 2, late, 3, 20);
    hist_check_at(x, 2, PFS_LSN_MAX, 3, 21);
    assert_int_equal(pfs_point_resolve(x->volume, at_lsn("dev", early), &p), 0);
    assert_true(p.branch == 2 && p.lsn == early && p.exact);
    assert_int_equal(pfs_point_resolve(x->volume, at_lsn("dev", fork + 8), &p), 0);
    assert_true(p.branch == 2 && p.lsn == fork && !p.exact);
    assert_int_equal(pfs_point_resolve(x->volume, at_lsn("dev", late - 1), &p), 0);
    assert_true(p.lsn < late - 1 && !p.exact);
    /* A branch of such a point stands on main itself. */
    assert_int_equal(hist_create(x, "early", at_lsn("dev", early)), 0);
    assert_int_equal(branch(x, "early")->parent, 1);
    hist_check(x, hist_id(x, "early"), 3, 10);
    assert_int_equal(hist_create(x, "late", at_lsn("dev", late)), 0);
    assert_int_equal(branch(x, "late")->parent, 2);
    hist_check(x, hist_id(x, "late"), 3, 20);
    assert_int_equal(hist_create(x, "edge", at_lsn("dev", fork)), 0);
    assert_int_equal(branch(x, "edge")->parent, 2);
    hist_check(x, hist_id(x, "edge"), 3, 11);
}

/* A fork on the first byte of a segment is where the child's own journal begins. */
static void test_branches__fork_on_a_boundary(void **state)
{
    static unsigned char zeros[1 << 15];
    struct hist *x = *state;
    struct pfs_store *store;
    struct pfs_point p;
    pfs_lsn lsn;

    assert_int_equal(pfs_volume_branch(x->volume, 1, &store), 0);
    for (uint64_t i = 0; (pfs_store_head(store) & 0xffff) != 0; i++) {
        uint64_t left = 0x10000 - (pfs_store_head(store) & 0xffff);
        uint32_t len = left > 4096 ? 1000 : left < 80 + 48 ? 0 : (uint32_t)left - 80;
        struct pfs_entry entry = {
            .key = pfs_key(PFS_KEY_XATTR, 7, i), .kind = PFS_KIND_VALUE, .len = len, .data = zeros};

        assert_int_equal(pfs_store_commit(store, PFS_OP_WRITE, &entry, 1, &lsn), 0);
        assert_true(i < 1000);
    }
    pfs_volume_put(x->volume, store);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    assert_true(branch(x, "dev")->fork == branch(x, "dev")->start);
    assert_int_equal(hist_create(x, "deeper", "dev"), 0);
    assert_int_equal(hist_snapshot(x, "s", "dev"), 0);
    assert_int_equal(pfs_point_resolve(x->volume, at_lsn("dev", branch(x, "dev")->start), &p), 0);
    hist_check_at(x, 2, PFS_LSN_MAX, 3, 0);
    assert_false(hist_has_dir(x, 2));
    hist_write(x, 2, 3, 5);
    hist_check(x, 3, 3, 0);
    hist_check(x, 2, 3, 5);
}

/* Branches of branches that nobody has ever opened. */
static void test_branches__of_unopened_ones(void **state)
{
    struct hist *x = *state;
    struct pfs_point p;

    hist_write(x, 1, 3, 10);
    assert_int_equal(hist_create(x, "a", "main"), 0);
    hist_write(x, 1, 3, 11);
    assert_int_equal(hist_create(x, "b", "a"), 0);
    assert_int_equal(hist_create(x, "c", "b"), 0);
    assert_int_equal(branch(x, "c")->parent, 3);
    hist_check(x, 4, 3, 10);
    assert_false(hist_has_dir(x, 2)); /* it has nothing that c could read */
    assert_false(hist_has_dir(x, 3));
    assert_true(hist_has_dir(x, 4));
    assert_int_equal(pfs_point_resolve(x->volume, "a@0/FFFFFF0", &p), PFS_ERANGE);
    hist_said("branch a has not been written up to LSN 0/FFFFFF0 yet");
    assert_int_equal(pfs_point_resolve(x->volume, "main@0/FFFFFF0", &p), PFS_ERANGE);
    hist_said("the head is");
    hist_write(x, 2, 3, 20);
    hist_write(x, 3, 3, 30);
    hist_check(x, 4, 3, 10);
    hist_check(x, 3, 3, 30);
    hist_close(x);
    x->readonly = true;
    hist_open(x);
    hist_check(x, 2, 3, 20);
    hist_check(x, 4, 3, 10);
}

static void test_branches__unopened_read_only(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;

    hist_write(x, 1, 3, 10);
    assert_int_equal(hist_create(x, "a", "main"), 0);
    hist_write(x, 1, 3, 11);
    hist_close(x);
    x->readonly = true;
    hist_open(x);
    hist_check(x, 2, 3, 10);
    assert_int_equal(pfs_volume_branch(x->volume, 2, &store), 0);
    assert_int_equal(pfs_store_role(store), PFS_STORE_READER);
    pfs_volume_put(x->volume, store);
    assert_false(hist_has_dir(x, 2));
}

static void test_branches__a_chain_of_100(void **state)
{
    struct hist *x = *state;
    char name[32], from[32] = "main";

    hist_write(x, 1, 3, 1);
    for (uint32_t i = 2; i <= 101; i++) {
        snprintf(name, sizeof(name), "b%u", i);
        assert_int_equal(hist_create(x, name, from), 0);
        if (i % 10)
            hist_write(x, i, 1, i);
        snprintf(from, sizeof(from), "%s", name);
    }
    hist_check(x, 101, 1, 101);
    hist_reopen(x);
    hist_check(x, 101, 1, 101);
    hist_check(x, 100, 1, 99);
    hist_check(x, 50, 1, 49);
    hist_check(x, 2, 1, 2);
    hist_check_at(x, 101, branch(x, "b3")->fork, 1, 2);
    assert_int_equal(pfs_branch_delete(x->volume, "b50"), PFS_EBUSY);
    hist_said("has children, delete them first: b51");
    for (uint32_t i = 101; i >= 2; i--) {
        snprintf(name, sizeof(name), "b%u", i);
        assert_int_equal(pfs_branch_delete(x->volume, name), 0);
        assert_false(hist_has_dir(x, i));
    }
    assert_int_equal(catalog(x)->n_branches, 1);
    hist_check(x, 1, 1, 1);
}

static void test_branches__a_thousand(void **state)
{
    const uint32_t n = 1000 / SPARSE;
    struct hist *x = *state;
    char name[32];

    hist_write(x, 1, 3, 1);
    for (uint32_t i = 0; i < n; i++) {
        snprintf(name, sizeof(name), "b%u", i);
        assert_int_equal(hist_create(x, name, "main"), 0);
    }
    hist_write(x, 1, 3, 2);
    hist_reopen(x);
    assert_int_equal(catalog(x)->n_branches, n + 1);
    for (uint32_t i = 2; i <= n + 1; i += n / 10) {
        hist_check(x, i, 3, 1);
        hist_write(x, i, 3, i);
        hist_check(x, i, 3, i);
    }
    assert_int_equal(pfs_branch_delete(x->volume, "b8"), 0);
    assert_int_equal(pfs_branch_rename(x->volume, "b7", "b8"), 0);
    hist_check(x, 9, 3, 1);
    assert_int_equal(hist_create(x, "again", "main"), 0);
    assert_int_equal(hist_id(x, "again"), n + 2); /* no number is used again */
}

/* --- deleting --------------------------------------------------------------------------------- */

static void test_branches__delete_in_every_wrong_order(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;

    hist_write(x, 1, 3, 1);
    assert_int_equal(hist_create(x, "a", "main"), 0);
    hist_write(x, 2, 3, 2);
    assert_int_equal(hist_create(x, "aa", "a"), 0);
    assert_int_equal(hist_create(x, "ab", "a"), 0);
    assert_int_equal(hist_snapshot(x, "s", "ab"), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "main"), PFS_EBUSY);
    hist_said("'main' is the volume's default branch");
    assert_int_equal(pfs_branch_delete(x->volume, "a"), PFS_EBUSY);
    hist_said("'a' has children, delete them first: aa, ab");
    assert_int_equal(pfs_branch_delete(x->volume, "ab"), PFS_EBUSY);
    hist_said("'ab' has snapshots, delete them first: s");
    assert_int_equal(pfs_branch_delete(x->volume, "s"), PFS_ENOENT);
    assert_int_equal(pfs_snapshot_delete(x->volume, "ab"), PFS_ENOENT);
    assert_int_equal(pfs_snapshot_hold(x->volume, "s", "audit"), 0);
    assert_int_equal(pfs_snapshot_hold(x->volume, "s", "audit"), PFS_EEXIST);
    assert_int_equal(pfs_snapshot_hold(x->volume, "s", ""), PFS_EINVAL);
    assert_int_equal(pfs_snapshot_hold(x->volume, "s", "backup"), 0);
    assert_int_equal(pfs_snapshot_delete(x->volume, "s"), PFS_EBUSY);
    hist_said("'s' is held by: audit, backup");
    assert_int_equal(pfs_snapshot_unhold(x->volume, "s", "x"), PFS_ENOENT);
    assert_int_equal(pfs_snapshot_unhold(x->volume, "s", "audit"), 0);
    hist_reopen(x);
    assert_int_equal(pfs_snapshot_delete(x->volume, "s"), PFS_EBUSY);
    hist_said("'s' is held by: backup");
    assert_int_equal(pfs_snapshot_unhold(x->volume, "s", "backup"), 0);
    assert_int_equal(pfs_snapshot_delete(x->volume, "s"), 0);
    assert_int_equal(pfs_snapshot_delete(x->volume, "s"), PFS_ENOENT);
    assert_int_equal(pfs_volume_branch(x->volume, hist_id(x, "ab"), &store), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "ab"), PFS_EBUSY);
    hist_said("'ab' is in use");
    pfs_volume_put(x->volume, store);
    assert_int_equal(pfs_volume_at(x->volume, hist_id(x, "ab"), PFS_LSN_MAX, &store), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "ab"), PFS_EBUSY);
    pfs_volume_put(x->volume, store);
    assert_int_equal(pfs_branch_delete(x->volume, "ab"), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "ab"), PFS_ENOENT);
    assert_int_equal(pfs_volume_branch(x->volume, 4, &store), PFS_ENOENT);
    assert_int_equal(pfs_branch_delete(x->volume, "a"), PFS_EBUSY);
    assert_int_equal(pfs_branch_delete(x->volume, "aa"), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "a"), 0);
    assert_false(hist_has_dir(x, 2) || hist_has_dir(x, 3) || hist_has_dir(x, 4));
    hist_check(x, 1, 3, 1);
}

struct slow_reader {
    struct pfs_volume *volume;
    struct pfs_pin *pin;
    unsigned revoked;
};

static void revoke_late(void *ctx, uint32_t branch)
{
    struct slow_reader *reader = ctx;

    (void)branch;
    if (++reader->revoked == 2)
        pfs_pin_drop(reader->volume, reader->pin);
}

/* Its call has taken a pin, but not yet opened the view that can be revoked. */
static void test_branches__delete_waits_for_a_reader(void **state)
{
    struct hist *x = *state;
    struct slow_reader reader = {.volume = x->volume};

    assert_int_equal(hist_create(x, "leaf", "main"), 0);
    hist_write(x, hist_id(x, "leaf"), 3, 1);
    assert_int_equal(pfs_pin_acquire(x->volume, hist_id(x, "leaf"), PFS_LSN_MAX, &reader.pin), 0);
    pfs_volume_serves(x->volume, 0, revoke_late, &reader);
    assert_int_equal(pfs_branch_delete(x->volume, "leaf"), 0);
    assert_int_equal(reader.revoked, 2);
    pfs_volume_serves(x->volume, 0, NULL, NULL);
}

static void test_branches__protect(void **state)
{
    struct hist *x = *state;
    struct pfs_branch_ref in = {.protect = true};

    assert_int_equal(hist_create(x, "a", "main"), 0);
    assert_int_equal(pfs_branch_set(x->volume, "b", PFS_BRANCH_SET_PROTECT, &in), PFS_ENOENT);
    assert_int_equal(pfs_branch_set(x->volume, "a", PFS_BRANCH_SET_PROTECT, &in), 0);
    assert_int_equal(pfs_branch_set(x->volume, "main", PFS_BRANCH_SET_PROTECT, &in), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "a"), PFS_EBUSY);
    hist_said("'a' is protected");
    assert_int_equal(hist_reset(x, "a", "main", "kept"), PFS_EBUSY);
    hist_said("'a' is protected");
    assert_int_equal(pfs_branch_promote(x->volume, "a", "kept", NULL), PFS_EBUSY);
    hist_said("'main' is protected");
    in.protect = false;
    assert_int_equal(pfs_branch_set(x->volume, "a", PFS_BRANCH_SET_PROTECT, &in), 0);
    in.expires_ns = 1;
    assert_int_equal(pfs_branch_set(x->volume, "a", PFS_BRANCH_SET_EXPIRES, &in), PFS_EINVAL);
    hist_said("has already passed");
    in.expires_ns = pfs_wall_ns() * 2;
    assert_int_equal(pfs_branch_set(x->volume, "main", PFS_BRANCH_SET_EXPIRES, &in), PFS_EINVAL);
    hist_said("can't expire");
    assert_int_equal(pfs_branch_delete(x->volume, "a"), 0);
}

/* --- in another's place ----------------------------------------------------------------------- */

static void test_branches__reset_to_the_parent(void **state)
{
    struct hist *x = *state;

    hist_write(x, 1, 3, 1);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    hist_write(x, 2, 3, 2);
    hist_write(x, 1, 3, 3);
    assert_int_equal(hist_create(x, "deeper", "dev"), 0);
    assert_int_equal(hist_reset(x, "dev", "main", "main"), PFS_EEXIST);
    assert_int_equal(hist_reset(x, "dev", "main", "a/b"), PFS_EINVAL);
    assert_int_equal(hist_reset(x, "nope", "main", "kept"), PFS_ENOENT);
    assert_int_equal(hist_reset(x, "dev", "main", NULL), PFS_EBUSY);
    hist_said("'dev' has children, delete them first: deeper");
    assert_int_equal(hist_reset(x, "dev", "main", "kept"), 0);
    assert_int_equal(hist_id(x, "dev"), 4);
    assert_int_equal(hist_id(x, "kept"), 2);
    assert_int_equal(branch(x, "deeper")->parent, 2); /* it stays with what it stands on */
    hist_check(x, 4, 3, 3);
    hist_check(x, 2, 3, 2);
    hist_check(x, 3, 3, 2);
    hist_write(x, 4, 3, 4);
    assert_int_equal(hist_reset(x, "dev", "main", NULL), 0);
    assert_int_equal(hist_id(x, "dev"), 5);
    assert_false(hist_has_dir(x, 4));
    assert_null(pfs_catalog_branch(catalog(x), 4));
    hist_check(x, 5, 3, 3);
    hist_reopen(x);
    hist_check(x, 5, 3, 3);
}

/* main is set back to its own past, twice; the first time what was there is kept. */
static void test_branches__restore(void **state)
{
    struct hist *x = *state;
    pfs_lsn first, second;

    hist_write(x, 1, 3, 1);
    first = hist_head(x, 1);
    hist_write(x, 1, 3, 2);
    second = hist_head(x, 1);
    hist_write(x, 1, 3, 3);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    assert_int_equal(hist_reset(x, "main", at_lsn("main", second), "broken"), 0);
    assert_int_equal(hist_id(x, "broken"), 1);
    assert_int_equal(hist_id(x, "main"), 3);
    assert_int_equal(catalog(x)->default_branch, 3);
    assert_true(branch(x, "main")->succeeds);
    hist_check(x, 3, 3, 2);
    hist_check(x, 1, 3, 3);
    hist_check(x, 2, 3, 3);
    hist_write(x, 3, 3, 4);
    assert_int_equal(pfs_branch_delete(x->volume, "broken"), PFS_EBUSY);
    hist_said("children, delete them first: dev"); /* not main: that took its place */
    assert_int_equal(pfs_branch_delete(x->volume, "dev"), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "broken"), 0);
    assert_non_null(pfs_catalog_branch(catalog(x), 1)); /* main stands on it */
    assert_true(hist_has_dir(x, 1));
    hist_check(x, 3, 3, 4);
    hist_check_at(x, 3, first, 3, 1);
    /* To before its fork: it then stands on the nameless one. */
    assert_int_equal(hist_reset(x, "main", at_lsn("main", first), NULL), 0);
    assert_int_equal(hist_id(x, "main"), 4);
    assert_int_equal(branch(x, "main")->parent, 1);
    assert_true(branch(x, "main")->succeeds);
    assert_null(pfs_catalog_branch(catalog(x), 3));
    assert_false(hist_has_dir(x, 3));
    hist_check(x, 4, 3, 1);
    /* Its own past without keeping: the old one stays, nameless. */
    hist_write(x, 4, 3, 5);
    second = hist_head(x, 4);
    hist_write(x, 4, 3, 6);
    assert_int_equal(hist_reset(x, "main", at_lsn("main", second), NULL), 0);
    assert_int_equal(hist_id(x, "main"), 5);
    assert_int_equal(catalog(x)->n_branches, 3);
    hist_reopen(x);
    hist_check(x, 5, 3, 5);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    assert_int_equal(pfs_branch_promote(x->volume, "dev", "old", NULL), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "old"), 0);
    assert_int_equal(catalog(x)->n_branches, 4); /* 1, 4, 5 carry it */
    hist_check(x, hist_id(x, "main"), 3, 5);
}

/* With the last that stands on them, the nameless go. */
static void go_with_the_last(struct hist *x, bool reopened)
{
    struct pfs_store *view = NULL;
    char text[64];

    hist_write(x, 1, 3, 1);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    for (unsigned i = 0; i < 5; i++) {
        uint32_t id = hist_id(x, "dev");

        hist_write(x, id, 3, i);
        snprintf(text, sizeof(text), "%s", at_lsn("dev", hist_head(x, id)));
        hist_write(x, id, 3, 100 + i);
        assert_int_equal(hist_reset(x, "dev", text, NULL), 0);
    }
    hist_check(x, hist_id(x, "dev"), 3, 4);
    assert_int_equal(catalog(x)->n_branches, 7);
    if (reopened)
        hist_reopen(x);
    else /* a view of one of them keeps them all */
        assert_int_equal(pfs_volume_at(x->volume, 4, PFS_LSN_MAX, &view), 0);
    if (view) {
        assert_int_equal(pfs_branch_delete(x->volume, "dev"), PFS_EBUSY);
        hist_said("in use");
        hist_check(x, hist_id(x, "dev"), 3, 4);
        pfs_volume_put(x->volume, view);
    }
    assert_int_equal(pfs_branch_delete(x->volume, "dev"), 0);
    assert_int_equal(catalog(x)->n_branches, 1);
    for (uint32_t id = 2; id <= 7; id++)
        assert_false(hist_has_dir(x, id));
}

static void test_branches__nameless_ones_go_with_the_last(void **state)
{
    go_with_the_last(*state, true);
}

static void test_branches__open_nameless_ones_go_with_the_last(void **state)
{
    go_with_the_last(*state, false);
}

static void test_branches__promote(void **state)
{
    struct pfs_branch_ref in = {
        .expires_ns = pfs_wall_ns() * 2, .retention_ns = 77, .retention_bytes = 0};
    struct hist *x = *state;

    hist_write(x, 1, 3, 1);
    assert_int_equal(hist_create(x, "dev", "main"), 0);
    assert_int_equal(hist_create(x, "other", "main"), 0);
    hist_write(x, 2, 3, 2);
    assert_int_equal(pfs_branch_set(x->volume, "dev", PFS_BRANCH_SET_EXPIRES, &in), 0);
    assert_int_equal(pfs_branch_set(x->volume, "main", PFS_BRANCH_SET_RETENTION, &in), 0);
    assert_int_equal(pfs_branch_promote(x->volume, "main", "x", NULL), PFS_EINVAL);
    hist_said("is the default branch");
    assert_int_equal(pfs_branch_promote(x->volume, "dev", "other", NULL), PFS_EEXIST);
    assert_int_equal(pfs_branch_promote(x->volume, "nope", "y", NULL), PFS_ENOENT);
    assert_int_equal(
        pfs_branch_promote(x->volume, "dev", "y", &(struct pfs_promote_plan){99, "main", 0}),
        PFS_ECHANGED);
    assert_int_equal(pfs_branch_promote(x->volume, "dev", "main-old", NULL), 0);
    assert_int_equal(hist_id(x, "main"), 2);
    assert_int_equal(hist_id(x, "main-old"), 1);
    assert_int_equal(catalog(x)->default_branch, 2);
    assert_int_equal(branch(x, "main")->expires_ns, 0);
    assert_int_equal(branch(x, "main")->retention_ns, 77);
    hist_check(x, 2, 3, 2);
    assert_int_equal(pfs_branch_delete(x->volume, "main-old"), PFS_EBUSY);
    hist_said("first: other");
    assert_int_equal(pfs_branch_delete(x->volume, "other"), 0);
    assert_int_equal(pfs_branch_delete(x->volume, "main-old"), 0);
    assert_int_equal(pfs_branch_promote(x->volume, "main", "x", NULL), PFS_EINVAL);
    hist_said("is the default branch");
    hist_reopen(x);
    hist_check(x, 2, 3, 2);
}

/* --- snapshots -------------------------------------------------------------------------------- */

static void test_branches__snapshots(void **state)
{
    struct hist *x = *state;
    struct pfs_point p;
    pfs_lsn lsn;

    hist_write(x, 1, 3, 1);
    lsn = hist_head(x, 1);
    assert_int_equal(hist_snapshot(x, "s", "main"), 0);
    hist_write(x, 1, 3, 2);
    assert_int_equal(hist_snapshot(x, "s", "main"), PFS_EEXIST);
    assert_int_equal(hist_snapshot(x, "main", "main"), PFS_EEXIST);
    assert_int_equal(hist_create(x, "s", "main"), PFS_EEXIST);
    assert_int_equal(hist_snapshot(x, "a:b", "main"), PFS_EINVAL);
    p = (struct pfs_point){.branch = 9, .lsn = PFS_LSN_MAX};
    assert_int_equal(pfs_snapshot_create(x->volume, "t", &p, 0), PFS_ENOENT);
    p = (struct pfs_point){.branch = 1, .lsn = PFS_LSN_MAX};
    assert_int_equal(pfs_snapshot_create(x->volume, "t", &p, 5), PFS_EINVAL);
    assert_int_equal(hist_create(x, "of-s", "s"), 0);
    assert_true(branch(x, "of-s")->fork == lsn);
    hist_check(x, hist_id(x, "of-s"), 3, 1);
    assert_int_equal(hist_snapshot(x, "of-unopened", "of-s"), 0);
    assert_int_equal(pfs_snapshot_rename(x->volume, "s", "of-s"), PFS_EEXIST);
    assert_int_equal(pfs_snapshot_rename(x->volume, "s", "a@"), PFS_EINVAL);
    assert_int_equal(pfs_snapshot_rename(x->volume, "q", "r"), PFS_ENOENT);
    assert_int_equal(pfs_snapshot_rename(x->volume, "s", "zz"), 0);
    hist_reopen(x);
    assert_int_equal(pfs_point_resolve(x->volume, "zz", &p), 0);
    hist_check_at(x, p.branch, p.lsn, 3, 1);
    assert_int_equal(hist_snapshot(x, "again", "zz"), 0); /* a snapshot of a snapshot */
}

static void test_branches__holds_are_bounded(void **state)
{
    struct hist *x = *state;
    char tag[PFS_HOLD_NAME_MAX + 2];

    assert_int_equal(hist_snapshot(x, "s", "main"), 0);
    for (unsigned i = 0; i < PFS_HOLDS_MAX; i++) {
        snprintf(tag, sizeof(tag), "t%u", i);
        assert_int_equal(pfs_snapshot_hold(x->volume, "s", tag), 0);
    }
    assert_int_equal(pfs_snapshot_hold(x->volume, "s", "one more"), PFS_ENOSPC);
    memset(tag, 't', sizeof(tag));
    tag[sizeof(tag) - 1] = '\0';
    assert_int_equal(pfs_snapshot_hold(x->volume, "s", tag), PFS_ENAMETOOLONG);
    for (unsigned i = 0; i < PFS_HOLDS_MAX; i++) {
        snprintf(tag, sizeof(tag), "t%u", i);
        assert_int_equal(pfs_snapshot_unhold(x->volume, "s", tag), 0);
    }
    assert_int_equal(pfs_snapshot_delete(x->volume, "s"), 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_branches__go_their_own_ways),
        TEST(test_branches__history_before_the_fork),
        TEST(test_branches__fork_on_a_boundary),
        TEST(test_branches__of_unopened_ones),
        TEST(test_branches__unopened_read_only),
        TEST(test_branches__a_chain_of_100),
        TEST(test_branches__a_thousand),
        TEST(test_branches__delete_in_every_wrong_order),
        TEST(test_branches__delete_waits_for_a_reader),
        TEST(test_branches__protect),
        TEST(test_branches__reset_to_the_parent),
        TEST(test_branches__restore),
        TEST(test_branches__nameless_ones_go_with_the_last),
        TEST(test_branches__open_nameless_ones_go_with_the_last),
        TEST(test_branches__promote),
        TEST(test_branches__snapshots),
        TEST(test_branches__holds_are_bounded),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
