/* When a server that is kept warm makes checkpoints, and which WAL it keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "pg/server/warm_pace.h"

#define LIMIT   (UINT64_C(256) << 10)
#define SEGMENT (UINT64_C(16) << 20)
#define STEP_MS 300000

/* After its first checkpoint, at one second. */
static struct pfs_pg_pace begun(void)
{
    struct pfs_pg_pace p = {.limit_bytes = LIMIT,
                            .segment_bytes = SEGMENT,
                            .step_ms = STEP_MS,
                            .step_bytes = 32 * SEGMENT};

    assert_true(pfs_pg_pace_is_due(&p, SEGMENT + 8, 1000));
    assert_int_equal(pfs_pg_pace_release(&p, 1000), 0);
    pfs_pg_pace_done(&p, 5000, 1000);
    return p;
}

static void test_warm_pace__only_wal_makes_a_checkpoint_due(void **state)
{
    struct pfs_pg_pace p = begun();

    (void)state;
    assert_false(pfs_pg_pace_is_due(&p, SEGMENT + LIMIT, 9 * STEP_MS));
    assert_false(pfs_pg_pace_is_due(&p, 2 * SEGMENT, 9 * STEP_MS)); /* a switch */
    assert_true(pfs_pg_pace_is_due(&p, 2 * SEGMENT + 8, 9 * STEP_MS));
}

/* An hour of 1 MB/s, in which each checkpoint makes the server log so many pages again. */
static unsigned checkpoints_in_an_hour(struct pfs_pg_pace *p, uint64_t *now_ms, uint64_t pages)
{
    uint64_t images = p->images, again = 0;
    unsigned n = 0;

    for (unsigned i = 0; i < 36000; i++) {
        const bool is_due = pfs_pg_pace_is_due(p, p->end + 100000 + again * 8192, *now_ms += 100);

        images += again;
        again = is_due ? pages : 0;
        if (is_due)
            pfs_pg_pace_done(p, images, *now_ms);
        n += is_due;
    }
    return n;
}

static void test_warm_pace__whole_pages_stay_a_part_of_the_wal(void **state)
{
    struct pfs_pg_pace p = begun();
    uint64_t now_ms = 1000;

    (void)state;
    assert_in_range(checkpoints_in_an_hour(&p, &now_ms, 1000) * UINT64_C(8192000), 1, 1800000000);
    assert_in_range(checkpoints_in_an_hour(&p, &now_ms, 0), 11000, 12000);
}

static void test_warm_pace__keeps_wal_for_one_step_or_two(void **state)
{
    struct pfs_pg_pace p = begun();
    pfs_lsn second;

    (void)state;
    assert_true(pfs_pg_pace_is_due(&p, 9 * SEGMENT + 8, 2000));
    assert_int_equal(pfs_pg_pace_release(&p, STEP_MS), 0);
    assert_int_equal(pfs_pg_pace_release(&p, STEP_MS + 1000), SEGMENT + 8);
    second = p.end;
    assert_int_equal(pfs_pg_pace_release(&p, STEP_MS + 2000), 0);
    assert_true(pfs_pg_pace_is_due(&p, second + p.step_bytes, STEP_MS + 2000));
    assert_int_equal(pfs_pg_pace_release(&p, STEP_MS + 2000), second);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_warm_pace__only_wal_makes_a_checkpoint_due),
        cmocka_unit_test(test_warm_pace__whole_pages_stay_a_part_of_the_wal),
        cmocka_unit_test(test_warm_pace__keeps_wal_for_one_step_or_two),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
