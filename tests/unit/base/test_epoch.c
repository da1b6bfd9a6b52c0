/* Requests and epochs: what has to be over before something is freed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <pthread.h>

#include "base/epoch.h"

static void test_epoch__passes_with_the_requests_in_it(void **state)
{
    uint64_t before, within;

    (void)state;
    before = pfs_epoch_close();
    pfs_epoch_begin();
    assert_true(pfs_epoch_passed(before));
    within = pfs_epoch_close();
    pfs_epoch_begin();
    pfs_epoch_end(); /* the outer one goes on */
    assert_false(pfs_epoch_passed(within));
    assert_true(pfs_epoch_is_within(within));
    pfs_epoch_pause();
    pfs_epoch_wait(within);
    pfs_epoch_resume();
    assert_true(pfs_epoch_passed(within)); /* it has begun anew */
    assert_false(pfs_epoch_is_within(within));
    pfs_epoch_end();
}

static void *one_request(void *arg)
{
    pfs_epoch_begin();
    pfs_epoch_end();
    return arg;
}

/* Nobody looks into the memory of a thread that has ended. */
static void test_epoch__threads_come_and_go(void **state)
{
    pthread_t threads[8];

    (void)state;
    for (unsigned round = 0; round < 4; round++) {
        for (unsigned i = 0; i < 8; i++)
            assert_int_equal(pthread_create(&threads[i], NULL, one_request, NULL), 0);
        for (unsigned i = 0; i < 8; i++)
            pthread_join(threads[i], NULL);
        assert_true(pfs_epoch_passed(pfs_epoch_close()));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_epoch__passes_with_the_requests_in_it),
        cmocka_unit_test(test_epoch__threads_come_and_go),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
