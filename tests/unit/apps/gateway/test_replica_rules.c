/* The lag of a gateway's replicas, and which of them is started, drained or ended. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "apps/gateway/replica/replica_rules.h"

static void test_replica_rules__lag(void **state)
{
    static struct pfs_pg_wal_samples s;
    const uint64_t span = 50000, end = 4 * span;

    (void)state;
    assert_int_equal(pfs_pg_wal_samples_time_of(&s, 7), 0);
    for (uint64_t t = 1; t <= end; t++) /* a byte at each tick */
        pfs_pg_wal_samples_add(&s, (struct pfs_pg_wal_sample){t, t}, span);
    assert_int_equal(pfs_pg_wal_samples_time_of(&s, end), end);
    assert_in_range(pfs_pg_wal_samples_time_of(&s, end - span), end - span - span / 100,
                    end - span);
    assert_int_equal(pfs_pg_wal_samples_time_of(&s, 7), 0);
    pfs_pg_wal_samples_add(&s, (struct pfs_pg_wal_sample){9 * end, end},
                           span); /* it has been quiet */
    assert_int_equal(pfs_pg_wal_samples_time_of(&s, end), 9 * end);
}

static void test_replica_rules__end_of_record(void **state)
{
    const struct pfs_pg_wal_shape c = {.segment_bytes = 16384, .page_bytes = 8192};

    (void)state;
    assert_int_equal(pfs_pg_wal_record_end(&c, 8000, 192), 8192);
    assert_int_equal(pfs_pg_wal_record_end(&c, 8000, 193), 8192 + 24 + 1);
    assert_int_equal(pfs_pg_wal_record_end(&c, 8000, 9000), 17000 + 24 + 40);
}

/* A replica is three characters: starting, Serving, Draining or Ending; sound (-), due, lagging for
 * good, or obsolete; and its sessions. */
static const struct {
    const char *replicas;
    unsigned wanted;
    struct pfs_db_replica_step step;
} steps[] = {
    {"", 1, {PFS_STEP_ADD, 0}},
    {"s-0", 2, {PFS_STEP_ADD, 0}},
    {"s-0 S-0", 2, {PFS_STEP_NONE, 0}},
    {"E-1", 1, {PFS_STEP_ADD, 0}},
    {"S-3 S-1", 1, {PFS_STEP_DRAIN, 1}},
    /* a renewal */
    {"Sd0", 1, {PFS_STEP_ADD, 0}},
    {"Sd0 Sd0 s-0", 2, {PFS_STEP_NONE, 0}},
    {"S-0 Sd5", 1, {PFS_STEP_DRAIN, 1}},
    {"S-0 Dd5", 1, {PFS_STEP_NONE, 0}},
    {"S-0 Dd0", 1, {PFS_STEP_END, 1}},
    {"Dd1 Dd1 Sd1", 1, {PFS_STEP_NONE, 0}},
    /* trouble */
    {"Sl0", 1, {PFS_STEP_END, 0}},
    {"Sl1", 1, {PFS_STEP_ADD, 0}},
    {"Sd0 Sl1 S-0", 2, {PFS_STEP_DRAIN, 1}},
    {"So1", 1, {PFS_STEP_DRAIN, 0}},
    {"so0", 1, {PFS_STEP_END, 0}},
    {"Do1 Do1 Do1", 1, {PFS_STEP_ADD, 0}},
};

static unsigned index_in(const char *letters, char letter)
{
    return (unsigned)(strchr(letters, letter) - letters);
}

static void test_replica_rules__next_step(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(steps) / sizeof(*steps); i++) {
        const char *text = steps[i].replicas;
        struct pfs_db_replica_state all[4] = {0};
        unsigned n = 0;

        for (size_t at = 0; at < strlen(text); at += 4)
            all[n++] = (struct pfs_db_replica_state){index_in("sSDE", text[at]),
                                                     index_in("-dlo", text[at + 1]),
                                                     (unsigned)(text[at + 2] - '0')};
        const struct pfs_db_replica_step got = pfs_db_replica_next_step(all, n, steps[i].wanted);

        if (got.action != steps[i].step.action || got.index != steps[i].step.index)
            fail_msg("'%s': action %d on %u", text, (int)got.action, got.index);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replica_rules__lag),
        cmocka_unit_test(test_replica_rules__end_of_record),
        cmocka_unit_test(test_replica_rules__next_step),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
