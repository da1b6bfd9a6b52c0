#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "pg/policy/production.h"

enum { RECORDED = 1, ITS_PORT = 2, SUCCESSOR = 4 };

#define ROW(has, runs, state, record)                                                              \
    {                                                                                              \
        has, PFS_RUNS_##runs,                                                                      \
        {                                                                                          \
            PFS_PRODUCTION_##state, PFS_RECORD_##record                                            \
        }                                                                                          \
    }

static void test_production__verdicts(void **state)
{
    static const struct {
        unsigned has;
        enum pfs_production_server runs;
        struct pfs_production_verdict want;
    } rows[] = {
        ROW(0, NOTHING, NONE, KEEP),
        ROW(0, COPY, NONE, KEEP),
        ROW(0, STANDBY, NONE, KEEP),
        ROW(0, ON_REQUEST, NONE, KEEP),
        ROW(0, ORIGINAL, OK, WRITE),
        ROW(0, SEVERAL, UNKNOWN, KEEP),
        ROW(SUCCESSOR, NOTHING, ELSEWHERE, KEEP),
        ROW(SUCCESSOR, ORIGINAL, ELSEWHERE, KEEP),
        ROW(RECORDED, NOTHING, ABSENT, KEEP),
        ROW(RECORDED, ORIGINAL, OK, WRITE),
        ROW(RECORDED, ON_REQUEST, NONE, REMOVE),
        ROW(RECORDED | ITS_PORT, ORIGINAL, OK, KEEP),
        ROW(RECORDED | ITS_PORT, STANDBY, OK, KEEP),
        ROW(RECORDED | ITS_PORT, COPY, ABSENT, KEEP),
        ROW(RECORDED | SUCCESSOR, NOTHING, ELSEWHERE, KEEP),
        ROW(RECORDED | SUCCESSOR, ORIGINAL, ELSEWHERE, KEEP),
        ROW(RECORDED | SUCCESSOR | ITS_PORT, ORIGINAL, OK, KEEP),
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        const struct pfs_production_facts facts = {.is_recorded = rows[i].has & RECORDED,
                                                   .runs = rows[i].runs,
                                                   .has_its_port = rows[i].has & ITS_PORT,
                                                   .has_successor = rows[i].has & SUCCESSOR};
        const struct pfs_production_verdict got = pfs_production_judge(&facts);

        if (got.state != rows[i].want.state || got.record != rows[i].want.record)
            fail_msg("row %zu: state %d, record %d", i, got.state, got.record);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_production__verdicts)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
