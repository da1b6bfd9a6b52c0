/* Which branches and snapshots expire, and what keeps one that has. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "fs/volume/branch/branch_impl.h"
#include "fs/volume/volume_impl.h"
#include "tests/lib/history_fixture.h"

#define PAST   1
#define FUTURE INT64_MAX

static void set_expiry(struct hist *x, const char *name, uint64_t expires_ns)
{
    const uint32_t id = hist_id(x, name);
    struct pfs_catalog draft;

    assert_int_equal(pfs_volume_edit(x->volume, &draft), 0);
    pfs_catalog_edit_branch(&draft, id)->expires_ns = expires_ns;
    assert_int_equal(pfs_volume_finish(x->volume, &draft, 0), 0);
}

static void add_branch(struct hist *x, const char *name, const char *from, uint64_t expires_ns)
{
    assert_int_equal(hist_create(x, name, from), 0);
    set_expiry(x, name, expires_ns);
}

static void add_snapshot(struct hist *x, const char *name, uint64_t expires_ns)
{
    struct pfs_catalog draft;

    assert_int_equal(hist_snapshot(x, name, "main"), 0);
    assert_int_equal(pfs_volume_edit(x->volume, &draft), 0);
    pfs_catalog_edit_snapshot(&draft, name)->expires_ns = expires_ns;
    assert_int_equal(pfs_volume_finish(x->volume, &draft, 0), 0);
}

static void note(void *ctx, const char *name)
{
    struct pfs_path *names = ctx;

    *names = pfs_path("%s%s%s", names->s, *names->s ? " " : "", name);
}

static void expect_expired(struct hist *x, bool dry_run, const char *wanted)
{
    struct pfs_path names = {""};

    pfs_volume_expire(x->volume, dry_run, note, &names);
    assert_string_equal(names.s, wanted);
}

static void test_expiry__is_at_its_very_time(void **state)
{
    const struct pfs_point head = {.branch = 1, .lsn = PFS_LSN_MAX};
    struct hist *x = *state;

    assert_false(pfs_has_expired(0, UINT64_MAX));
    assert_false(pfs_has_expired(100, 99));
    assert_true(pfs_has_expired(100, 100));
    assert_int_equal(pfs_snapshot_create(x->volume, "late", &head, PAST), PFS_EINVAL);
}

static void test_expiry__takes_only_what_is_due_and_free(void **state)
{
    const struct pfs_branch_ref protected = {.protect = true};
    struct hist *x = *state;

    add_snapshot(x, "old", PAST);
    add_snapshot(x, "young", FUTURE);
    add_snapshot(x, "held", PAST);
    assert_int_equal(pfs_snapshot_hold(x->volume, "held", "tag"), 0);
    add_branch(x, "due", "main", PAST);
    add_branch(x, "renewed", "main", FUTURE);
    add_branch(x, "protected", "main", PAST);
    assert_int_equal(pfs_branch_set(x->volume, "protected", PFS_BRANCH_SET_PROTECT, &protected), 0);

    assert_int_equal(pfs_volume_gc(x->volume, true, NULL, NULL), 0);
    expect_expired(x, true, "old due");
    expect_expired(x, false, "old due");
    expect_expired(x, false, "");

    /* As if they had changed after they were listed. */
    assert_int_equal(pfs_snapshot_expire(x->volume, "young"), PFS_EBUSY);
    assert_int_equal(pfs_snapshot_expire(x->volume, "held"), PFS_EBUSY);
    assert_int_equal(pfs_branch_expire(x->volume, "renewed"), PFS_EBUSY);
    assert_int_equal(pfs_branch_expire(x->volume, "protected"), PFS_EBUSY);
}

static void test_expiry__spares_the_default_branch(void **state)
{
    struct hist *x = *state;

    assert_int_equal(pfs_branch_delete(x->volume, "main"), PFS_EBUSY);
    hist_said("default branch");
}

static void test_expiry__waits_for_children_snapshots_and_users(void **state)
{
    struct hist *x = *state;
    struct pfs_store *store;

    add_branch(x, "parent", "main", PAST);
    add_branch(x, "child", "parent", FUTURE);
    expect_expired(x, false, "");

    assert_int_equal(hist_snapshot(x, "snapshot", "child"), 0);
    set_expiry(x, "child", PAST);
    expect_expired(x, false, "");

    assert_int_equal(pfs_snapshot_delete(x->volume, "snapshot"), 0);
    assert_int_equal(pfs_volume_branch(x->volume, hist_id(x, "child"), &store), 0);
    expect_expired(x, false, "");

    pfs_volume_put(x->volume, store);
    expect_expired(x, false, "child parent");
}

/* What a restore has set aside expires, but the restored branch is made of its past. */
static void test_expiry__keeps_the_past_of_a_successor(void **state)
{
    struct hist *x = *state;

    hist_write(x, 1, 3, 7);
    assert_int_equal(hist_reset(x, "main", "main", "before"), 0);
    set_expiry(x, "before", PAST);
    expect_expired(x, false, "before");
    hist_reopen(x);
    hist_check(x, hist_id(x, "main"), 3, 7);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, hist_setup, hist_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_expiry__is_at_its_very_time),
        TEST(test_expiry__takes_only_what_is_due_and_free),
        TEST(test_expiry__spares_the_default_branch),
        TEST(test_expiry__waits_for_children_snapshots_and_users),
        TEST(test_expiry__keeps_the_past_of_a_successor),
    };

    pfs_log_set_level((enum pfs_log_level) - 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
