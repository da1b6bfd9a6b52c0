/* Work that is called off: by the thread that was asked for it, and by those that help it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/parallel.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_base_cancel__ends_all_threads),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
