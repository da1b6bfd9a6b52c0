/* From the server's answers to a transaction's locks. The database has one table, with an index. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "apps/rehearse/lock_tracker.h"

enum { TABLE = 20000, INDEX, CONNECTION = 1 };

static struct pfs_rehearsal r;
static struct pfs_existing_table table, *tables[] = {&table};
static struct pfs_statement_facts first, second;
static struct pfs_lock_tracker t;

static int set_up(void **state)
{
    size_t *index;

    (void)state;
    r = (struct pfs_rehearsal){.tables = tables, .n_tables = 1, .tables_tail = &r.facts.tables};
    table = (struct pfs_existing_table){.facts.oid = TABLE};
    first = (struct pfs_statement_facts){.number = 1};
    second = (struct pfs_statement_facts){.number = 2};
    t = (struct pfs_lock_tracker){.r = &r};
    return pfs_oid_map_put(&r.index_by_oid, TABLE, sizeof(*index), &index);
}

static int tear_down(void **state)
{
    (void)state;
    pfs_lock_tracker_release(&t);
    pfs_oid_map_release(&r.index_by_oid, free);
    pfs_rehearsal_facts_release(&r.facts);
    return 0;
}

static void sample(uint32_t oid, enum pfs_lock_level level, uint64_t now_ns)
{
    const struct pfs_lock_reading lock = {oid, oid == INDEX ? TABLE : 0, level};

    pfs_lock_tracker_sample(&t, &lock, 1, now_ns);
}

static void expect_at_100(uint64_t statement, uint64_t writes_ns, uint64_t reads_ns)
{
    const struct pfs_lock_facts *lock = pfs_lock_tracker_finish(&t, 100);

    assert_non_null(lock);
    assert_ptr_equal(lock->table, r.facts.tables);
    assert_int_equal(lock->statement, statement);
    assert_int_equal(lock->blocks_writes_ns, writes_ns);
    assert_int_equal(lock->blocks_reads_ns, reads_ns);
}

static void test_lock_tracker__counts_from_the_last_sample_without_the_lock(void **state)
{
    (void)state;
    pfs_lock_tracker_begin(&t, &first, false, 0);
    sample(TABLE, PFS_LEVEL_ROW_EXCLUSIVE, 10);
    pfs_lock_tracker_begin(&t, &second, false, 20);
    sample(TABLE, PFS_LEVEL_ROW_EXCLUSIVE, 30);
    assert_false(t.locked.first->is_new);
    sample(TABLE, PFS_LEVEL_SHARE, 40);
    assert_true(t.locked.first->is_new);
    assert_true(table.was_written);
    expect_at_100(2, 70, 0);
}

static void test_lock_tracker__an_index_blocks_its_table_unless_concurrently(void **state)
{
    (void)state;
    pfs_lock_tracker_begin(&t, &first, true, 0);
    sample(INDEX, PFS_LEVEL_ACCESS_EXCLUSIVE, 10);
    assert_null(pfs_lock_tracker_finish(&t, 10));
    pfs_lock_tracker_begin(&t, &second, false, 20);
    sample(INDEX, PFS_LEVEL_ACCESS_EXCLUSIVE, 30);
    expect_at_100(2, 80, 80);
}

static void test_lock_tracker__a_rewrite_implies_a_lock_that_no_sample_had(void **state)
{
    (void)state;
    pfs_lock_tracker_begin(&t, &first, false, 0);
    pfs_lock_tracker_sample(&t, NULL, 0, 12);
    pfs_lock_tracker_sample(&t, NULL, 0, 15);
    table.changed_by = CONNECTION;
    pfs_lock_tracker_infer(&t, CONNECTION);
    expect_at_100(1, 12, 12);
}

static void test_lock_tracker__a_missing_field_is_an_error(void **state)
{
    static const char good[] = "{\"wal\": 1, \"xact\": null, \"waits\": false, \"locks\": null}";
    static const char bad[] = "{\"wal\": 1, \"xact\": null, \"waits\": false}";
    struct pfs_lock_sample s;

    (void)state;
    assert_int_equal(pfs_lock_sample_decode(good, &s), 0);
    assert_int_equal(pfs_lock_sample_decode(bad, &s), PFS_EIO);
    assert_int_equal(pfs_lock_sample_decode("", &s), PFS_EIO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            test_lock_tracker__counts_from_the_last_sample_without_the_lock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            test_lock_tracker__an_index_blocks_its_table_unless_concurrently, set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            test_lock_tracker__a_rewrite_implies_a_lock_that_no_sample_had, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_lock_tracker__a_missing_field_is_an_error, set_up,
                                        tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
