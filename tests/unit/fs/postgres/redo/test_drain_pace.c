/* When a lazy recovery redoes pages that nobody has asked for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/postgres/redo/drain_pace.h"

#define MS UINT64_C(1000000)

static bool idle(void)
{
    return true;
}

static bool busy(void)
{
    return false;
}

static void test_drain_pace__clients_and_busy_cpus_come_first(void **state)
{
    static const struct {
        uint64_t served_ms, share_ms; /* it is 1000 now */
        bool (*cpus)(void);
        enum pfs_drain_choice choice;
        uint64_t next_ms; /* after PFS_DRAIN_WAIT */
    } rows[] = {{900, 5000, idle, PFS_DRAIN_FREE, 0},    {900, 1000, idle, PFS_DRAIN_FREE, 0},
                {901, 5000, idle, PFS_DRAIN_WAIT, 1001}, {990, 1005, idle, PFS_DRAIN_WAIT, 1005},
                {990, 1000, idle, PFS_DRAIN_CHARGED, 0}, {900, 5000, busy, PFS_DRAIN_WAIT, 1020},
                {900, 1003, busy, PFS_DRAIN_WAIT, 1003}, {900, 1000, busy, PFS_DRAIN_CHARGED, 0}};

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        struct pfs_drain_pace p = {.share_ns = rows[i].share_ms * MS};

        pfs_drain_pace_served(&p, rows[i].served_ms * MS);
        assert_int_equal(pfs_drain_pace_choose(&p, 1000 * MS, rows[i].cpus), rows[i].choice);
        if (rows[i].choice == PFS_DRAIN_WAIT)
            assert_int_equal(pfs_drain_pace_next(&p, 1000 * MS), rows[i].next_ms * MS);
    }
}

/* Run n recoveries for ten seconds, each with a client that never pauses. A step uses 2 ms of CPU
 * time, and takes wall_ms. Counts each one's steps. */
static void simulate(unsigned n, uint64_t wall_ms, unsigned *steps)
{
    _Atomic uint64_t paid_ns = 0;
    struct pfs_drain_pace paces[4];
    uint64_t ends_ms[4] = {0};

    for (unsigned i = 0; i < n; i++)
        paces[i] = (struct pfs_drain_pace){.paid_ns = &paid_ns};
    for (uint64_t ms = 0; ms < 10000; ms++) {
        for (unsigned i = 0; i < n; i++) {
            pfs_drain_pace_served(&paces[i], ms * MS);
            if (ms < ends_ms[i] ||
                pfs_drain_pace_choose(&paces[i], ms * MS, idle) == PFS_DRAIN_WAIT)
                continue;
            pfs_drain_pace_charge(&paces[i], ms * MS, 2 * MS);
            ends_ms[i] = ms + wall_ms;
            steps[i]++;
        }
    }
}

static void test_drain_pace__waiting_for_a_cpu_costs_none_of_the_share(void **state)
{
    (void)state;
    for (uint64_t wall_ms = 2; wall_ms <= 10; wall_ms += 4) {
        unsigned steps = 0;

        simulate(1, wall_ms, &steps);
        assert_int_equal(steps, 1000);
    }
}

static void test_drain_pace__recoveries_divide_one_share_evenly(void **state)
{
    unsigned steps[4] = {0};

    (void)state;
    simulate(4, 3, steps);
    for (unsigned i = 0; i < 4; i++)
        assert_in_range(steps[i], 249, 251);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_drain_pace__clients_and_busy_cpus_come_first),
        cmocka_unit_test(test_drain_pace__waiting_for_a_cpu_costs_none_of_the_share),
        cmocka_unit_test(test_drain_pace__recoveries_divide_one_share_evenly),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
