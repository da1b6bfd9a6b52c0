/* The rule of what history must keep, against its definition. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/store/merge/retain.h"
#include "tests/lib/layer_model.h"

static struct pfs_retain with_pins(pfs_lsn horizon, const pfs_lsn *pins, size_t n)
{
    struct pfs_retain r = {.horizon = horizon};

    for (size_t i = 0; i < n; i++)
        assert_int_equal(pfs_retain_pin(&r, pins[i]), 0);
    return r;
}

static void test_retain__pins_stand_in_order_and_once(void **state)
{
    static const pfs_lsn pins[] = {50, 10, 30, 10, 50, 40};
    struct pfs_retain r = with_pins(60, pins, 6), copy;

    (void)state;
    assert_int_equal(r.n_pins, 4);
    for (size_t i = 1; i < r.n_pins; i++)
        assert_true(r.pins[i - 1] < r.pins[i]);
    assert_int_equal(pfs_retain_copy(&r, &copy), 0);
    assert_int_equal(copy.horizon, 60);
    assert_int_equal(copy.n_pins, 4);
    assert_memory_equal(copy.pins, r.pins, 4 * sizeof(pfs_lsn));
    assert_ptr_not_equal(copy.pins, r.pins);
    pfs_retain_release(&copy);
    pfs_retain_release(&r);
    assert_int_equal(r.n_pins, 0);
    assert_int_equal(pfs_retain_copy(&r, &copy), 0);
    assert_null(copy.pins);
}

static void test_retain__edges(void **state)
{
    static const pfs_lsn pins[] = {50};
    struct pfs_retain r = with_pins(100, pins, 1);

    (void)state;
    assert_false(pfs_retain_needs(&r, 40, 50)); /* replaced at 50 */
    assert_true(pfs_retain_needs(&r, 50, 60));  /* made at 50 */
    assert_true(pfs_retain_needs(&r, 40, 51));
    assert_false(pfs_retain_needs(&r, 51, 100)); /* replaced at the horizon */
    assert_true(pfs_retain_needs(&r, 51, 101));  /* the horizon itself sees it */
    assert_true(pfs_retain_needs(&r, 1, PFS_LSN_MAX));
    assert_false(pfs_retain_needs(&r, 50, 50));
    pfs_retain_release(&r);
}

/* Some retained LSN r has from <= r < to. */
static void test_retain__is_what_its_definition_says(void **state)
{
    uint64_t random = 5;

    (void)state;
    for (unsigned round = 0; round < 200; round++) {
        struct pfs_retain r = {.horizon = model_random(&random) % 64};
        bool retained[80] = {false};

        for (unsigned i = 0; i < model_random(&random) % 6; i++) {
            pfs_lsn pin = model_random(&random) % 64;

            assert_int_equal(pfs_retain_pin(&r, pin), 0);
            retained[pin] = true;
        }
        for (pfs_lsn at = r.horizon; at < 80; at++)
            retained[at] = true;
        for (pfs_lsn from = 0; from < 70; from++)
            for (pfs_lsn to = from; to < 80; to++) {
                bool want = false;

                for (pfs_lsn at = from; at < to; at++)
                    want |= retained[at];
                assert_int_equal(pfs_retain_needs(&r, from, to), want);
            }
        pfs_retain_release(&r);
    }
}

static void test_retain__a_ceiling_keeps_itself_and_marks(void **state)
{
    (void)state;
    assert_false(pfs_above_ceiling(0, PFS_KEY_PAGE, 101));
    assert_false(pfs_above_ceiling(100, PFS_KEY_PAGE, 100));
    assert_true(pfs_above_ceiling(100, PFS_KEY_PAGE, 101));
    assert_false(pfs_above_ceiling(100, PFS_KEY_MARK, 101));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_retain__pins_stand_in_order_and_once),
        cmocka_unit_test(test_retain__edges),
        cmocka_unit_test(test_retain__is_what_its_definition_says),
        cmocka_unit_test(test_retain__a_ceiling_keeps_itself_and_marks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
