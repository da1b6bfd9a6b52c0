/* Work that is called off: by the thread that was asked for it, and by those that help it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/parallel.h"
#include "base/thread.h"

static atomic_bool flag;
static atomic_uint begun;

/* The third of them sets the flag; each ends when it sees that. */
static int one(void *ctx, unsigned i)
{
    (void)ctx;
    (void)i;
    if (atomic_fetch_add(&begun, 1) == 2)
        flag = true;
    while (!pfs_canceled())
        continue;
    return PFS_ECANCELED;
}

static void test_base_cancel__ends_all_threads(void **state)
{
    (void)state;
    assert_int_equal(pfs_canceled(), 0);
    pfs_cancel_by(&flag);
    assert_int_equal(pfs_canceled(), 0);
    assert_int_equal(pfs_parallel(3, 100, one, NULL), PFS_ECANCELED);
    assert_int_equal(begun, 3);
    assert_int_equal(pfs_canceled(), PFS_ECANCELED);
    pfs_cancel_by(NULL);
    assert_int_equal(pfs_canceled(), 0);
}

static void *check_in_background(void *result)
{
    *(int *)result = pfs_canceled();
    return NULL;
}

/* Each task waits for the other, so that they run on two threads. */
static int count_canceled(void *count, unsigned i)
{
    (void)i;
    begun++;
    while (begun < 2)
        continue;
    *(atomic_uint *)count += pfs_is_canceled();
    return 0;
}

static void test_base_cancel__a_signal_spares_background_threads(void **state)
{
    atomic_uint count = 0;
    pthread_t thread;
    int result = -1;

    (void)state;
    pfs_cancel_on_signals();
    assert_int_equal(pfs_canceled(), 0);
    raise(SIGTERM);
    assert_int_equal(pfs_canceled(), PFS_ECANCELED);
    assert_string_equal(pfs_err_message(), "interrupted");
    assert_int_equal(pfs_cancel_last_signal(), SIGTERM);

    assert_int_equal(pfs_thread_start(&thread, "background", check_in_background, &result), 0);
    pthread_join(thread, NULL);
    assert_int_equal(result, 0);
    begun = 0;
    assert_int_equal(pfs_parallel(2, 2, count_canceled, &count), 0);
    assert_int_equal(count, 2);

    pfs_cancel_forget_signal();
    assert_int_equal(pfs_canceled(), 0);
}

static void test_base_cancel__an_ignored_source_counts_afterwards(void **state)
{
    unsigned outer, inner;

    (void)state;
    pfs_cancel_on_signals();
    outer = pfs_cancel_ignore(PFS_CANCEL_SIGNALS);
    inner = pfs_cancel_ignore(PFS_CANCEL_DEADLINE);
    raise(SIGTERM);
    pfs_cancel_at(1);
    assert_false(pfs_is_canceled());
    pfs_cancel_restore(inner);
    assert_int_equal(pfs_canceled(), PFS_ECANCELED);
    pfs_cancel_at(0);
    assert_false(pfs_is_canceled());
    pfs_cancel_restore(outer);
    assert_true(pfs_is_canceled());
    assert_string_equal(pfs_err_message(), "no answer in time"); /* of the earlier check */
    pfs_cancel_forget_signal();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_base_cancel__ends_all_threads),
        cmocka_unit_test(test_base_cancel__a_signal_spares_background_threads),
        cmocka_unit_test(test_base_cancel__an_ignored_source_counts_afterwards),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
