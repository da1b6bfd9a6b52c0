/* When a replica is due, and whether commits may wait for it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "pg/replica/renewal_due.h"
#include "pg/replica/renewal_ready.h"

#define MIB  (UINT64_C(1) << 20)
#define HOUR (3600 * PFS_NS_PER_S)

static void test_renewal__is_due_by_size_or_by_its_base(void **state)
{
    static const struct {
        struct pfs_pg_replica_cost cost;
        uint64_t after_ns;
        bool is_due;
    } rows[] = {
        {{HOUR, 50 * MIB, 1000 * MIB, false}, HOUR, false},
        {{HOUR, 51 * MIB, 1000 * MIB, false}, HOUR, true},
        {{HOUR - 1, 900 * MIB, 1000 * MIB, true}, HOUR, false},
        {{HOUR, 3 * MIB, 3 * MIB, false}, HOUR, false},
        {{HOUR, 4 * MIB, 4 * MIB, false}, HOUR, true},
        {{HOUR, 0, 1000 * MIB, true}, HOUR, true},
        {{9000 * HOUR, 900 * MIB, 1000 * MIB, true}, PFS_PG_RENEW_NEVER, false},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
        if ((pfs_pg_renewal_reason(&rows[i].cost, rows[i].after_ns) != NULL) != rows[i].is_due)
            fail_msg("row %zu", i);
}

static void test_renewal__finds_synchronous_standbys(void **state)
{
    static const struct {
        const char *names, *ours;
        bool is_named;
    } rows[] = {
        {"", "a", false},
        {"*", "a", true},
        {"ANY 2 (\"*\")", "a", true},
        {"A", "a", true},
        {"ab, ba", "a", false},
        {"FIRST 1 (b,a)", "a", true},
        {"\"main-replica-2\"", "main-replica", false},
        {"x,\"main-replica\"", "main-replica", true},
        {"\"a b\"", "a", false},
        {"\"a b\"", "a b", true},
        {"\"", "a", false},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
        if (pfs_pg_standby_is_named(rows[i].names, rows[i].ours) != rows[i].is_named)
            fail_msg("%s in %s", rows[i].ours, rows[i].names);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_renewal__is_due_by_size_or_by_its_base),
        cmocka_unit_test(test_renewal__finds_synchronous_standbys),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
