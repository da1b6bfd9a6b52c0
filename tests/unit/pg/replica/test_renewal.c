/* When a replica is due to be renewed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "pg/replica/renewal_due.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_renewal__is_due_by_size_or_by_its_base),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
