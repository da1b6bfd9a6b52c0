/* When a server that is kept warm makes checkpoints, and which WAL it keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "pg/policy/warm_pace.h"

#define LIMIT       (UINT64_C(256) << 10)
#define CYCLE_BYTES (UINT64_C(64) << 20)
#define CYCLE_MS    300000
#define RECORD      200
#define IMAGE       8000
#define PAGES_MAX   100000

static struct pfs_pg_pace pace;

static struct pfs_pg_pace *begun(void)
{
    memset(&pace, 0, sizeof(pace));
    pace.limit_bytes = LIMIT;
    pace.cycle_ms = CYCLE_MS;
    pace.cycle_bytes = pace.step_bytes = CYCLE_BYTES;
    return &pace;
}

static void test_warm_pace__only_wal_makes_a_checkpoint_due(void **state)
{
    struct pfs_pg_pace *p = begun();

    (void)state;
    pfs_pg_pace_count(p, LIMIT - 1, NULL, 0, 1000);
    assert_false(pfs_pg_pace_take_due(p));
    pfs_pg_pace_count(p, 1, NULL, 0, 9 * CYCLE_MS);
    assert_true(pfs_pg_pace_take_due(p));
    assert_false(pfs_pg_pace_take_due(p));
}

/* Twenty minutes in which a server with full_page_writes changes random pages, a hundred a second.
 * It makes checkpoints of its own, too. p may be NULL. Returns the bytes of its WAL. */
static uint64_t wal_of(struct pfs_pg_pace *p, uint32_t pages, unsigned *checkpoints)
{
    static unsigned imaged_after[PAGES_MAX];
    uint64_t all = 0, then = 0, then_ms = 0, random = 1;

    memset(imaged_after, 0, sizeof(imaged_after));
    *checkpoints = 1;
    for (uint64_t now_ms = 10; now_ms < 4 * CYCLE_MS; now_ms += 10) {
        struct pfs_pg_block_ref page = {0};

        random = random * 6364136223846793005u + 1442695040888963407u;
        page.block = (uint32_t)(random >> 33) % pages;
        page.image_bytes = imaged_after[page.block] == *checkpoints ? 0 : IMAGE;
        imaged_after[page.block] = *checkpoints;
        all += RECORD + page.image_bytes;
        if (p)
            pfs_pg_pace_count(p, RECORD + page.image_bytes, &page, 1, now_ms);
        if ((p && pfs_pg_pace_take_due(p)) || now_ms - then_ms >= CYCLE_MS ||
            all - then >= CYCLE_BYTES) {
            ++*checkpoints;
            then = all;
            then_ms = now_ms;
        }
    }
    return all;
}

static void test_warm_pace__wal_grows_at_most_twofold(void **state)
{
    (void)state;
    for (uint32_t pages = 10; pages <= PAGES_MAX; pages *= 10) {
        unsigned checkpoints;
        const uint64_t alone = wal_of(NULL, pages, &checkpoints);
        const uint64_t warm = wal_of(begun(), pages, &checkpoints);

        assert_in_range(warm, alone, 2 * alone);
        /* Nothing has to wait if few pages change, or nearly each only once. */
        if (pages == 10 || pages == PAGES_MAX)
            assert_in_range(warm / checkpoints, LIMIT * 9 / 10, LIMIT * 11 / 10);
    }
}

static void test_warm_pace__keeps_wal_for_one_step_or_two(void **state)
{
    struct pfs_pg_pace *p = begun();

    (void)state;
    assert_int_equal(pfs_pg_pace_release(p, 100, 1000), 0);
    assert_int_equal(pfs_pg_pace_release(p, 200, CYCLE_MS), 0);
    assert_int_equal(pfs_pg_pace_release(p, 300, CYCLE_MS + 1000), 100);
    assert_int_equal(pfs_pg_pace_release(p, 400, CYCLE_MS + 2000), 0);
    assert_int_equal(pfs_pg_pace_release(p, 300 + CYCLE_BYTES, CYCLE_MS + 2000), 300);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_warm_pace__only_wal_makes_a_checkpoint_due),
        cmocka_unit_test(test_warm_pace__wal_grows_at_most_twofold),
        cmocka_unit_test(test_warm_pace__keeps_wal_for_one_step_or_two),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
