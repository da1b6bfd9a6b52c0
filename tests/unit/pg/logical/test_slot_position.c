/* Which slots a follower may go on with, and the file that it decides by. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/json_fields.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/logical/slot_position.h"

#define COUNT(all) (sizeof(all) / sizeof(*(all)))

static const struct pfs_slot_position stored = {1, 200, 100, "2026-01-31 12:00:00.5+00"};

static void test_slot_position__a_slot_must_continue_where_the_follower_is(void **state)
{
    static const struct {
        const char *name;
        pfs_lsn applied;
        struct pfs_slot_facts slot;
        int result;
    } cases[] = {
        {"as it was left", 100, {300, true, 200, 1, 0}, 0},
        {"not saved before a crash", 100, {300, true, 50, 1, 0}, 0},
        {"moved forward", 100, {300, true, 201, 1, 0}, PFS_ESTALE},
        {"... to a commit that is applied", 250, {300, true, 250, 1, 0}, 0},
        {"lost", 100, {300, false, 200, 1, 0}, PFS_ESTALE},
        {"the follower has lost a commit", 99, {300, true, 200, 1, 0}, PFS_ESTALE},
        {"the source has", 100, {99, true, 50, 1, 0}, PFS_ECHANGED},
        {"... only WAL without commits", 100, {100, true, 50, 1, 0}, 0},
        {"a failover", 100, {300, true, 150, 2, 150}, 0},
        {"... and a slot that was made after it", 100, {300, true, 151, 2, 150}, PFS_ESTALE},
        {"... that has lost a commit", 100, {300, true, 50, 2, 99}, PFS_ESTALE},
        {"... at an unknown position", 100, {300, true, 50, 2, 0}, PFS_ESTALE},
        {"... and a slot that was moved before it", 100, {300, true, 201, 2, 250}, PFS_ESTALE},
    };

    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++)
        if (pfs_slot_position_check(&stored, cases[i].applied, &cases[i].slot) != cases[i].result)
            fail_msg("%s", cases[i].name);
    /* pagefs 0.5 has stored nothing. */
    assert_int_equal(pfs_slot_position_check(&(struct pfs_slot_position){0}, 100, &cases[2].slot),
                     0);
}

static void test_slot_position__a_damaged_file_matches_no_slot(void **state)
{
    static const struct pfs_slot_facts slot = {300, true, 100, 1, 0};
    struct pfs_pg_cluster c = {.uid = geteuid(), .gid = getegid()};
    struct pfs_slot_position p = stored;

    (void)state;
    PFS_SET_TEXT(c.data, P_tmpdir "/pagefs-position.XXXXXX");
    assert_non_null(mkdtemp(c.data));
    assert_int_equal(pfs_slot_position_load(&c, &p), 0);
    assert_int_equal(p.confirmed, 0);

    assert_int_equal(pfs_slot_position_store(&c, &stored), 0);
    assert_int_equal(pfs_slot_position_load(&c, &p), 0);
    assert_true(p.timeline == 1 && p.confirmed == 200 && p.commit == 100);
    assert_string_equal(p.commit_time, stored.commit_time);
    assert_int_equal(pfs_slot_position_check(&p, 100, &slot), 0);

    assert_int_equal(pfs_pg_replace_as_owner(&c, PFS_PG_POSITION_FILE, "1 C8"), 0);
    assert_int_equal(pfs_slot_position_load(&c, &p), 0);
    assert_int_equal(pfs_slot_position_check(&p, 100, &slot), PFS_ESTALE);
    assert_int_equal(pfs_pg_remove_as_owner(&c, PFS_PG_POSITION_FILE), 0);
    assert_int_equal(rmdir(c.data), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_slot_position__a_slot_must_continue_where_the_follower_is),
        cmocka_unit_test(test_slot_position__a_damaged_file_matches_no_slot),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
