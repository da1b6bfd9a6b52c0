#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "fs/store/record_ends.h"

#define FIRST 0x1000000

static pfs_lsn find(const uint32_t *ends, size_t n, pfs_lsn lsn)
{
    unsigned char value[64] = {0};
    pfs_lsn out = 0;

    for (size_t i = 0; i < n; i++)
        pfs_put32(value + i * 4, ends[i]);
    if (pfs_record_ends_find(value, n * 4, FIRST, lsn, &out))
        fail_msg("%s", pfs_err_message());
    return out;
}

static void test_ends__the_last_at_or_below(void **state)
{
    const uint32_t ends[] = {10, 11, 100};

    (void)state;
    assert_int_equal(find(ends, 0, FIRST), FIRST);
    assert_int_equal(find(ends, 0, FIRST + 1000), FIRST);
    assert_int_equal(find(ends, 3, FIRST), FIRST);
    assert_int_equal(find(ends, 3, FIRST + 79), FIRST);
    assert_int_equal(find(ends, 3, FIRST + 80), FIRST + 80);
    assert_int_equal(find(ends, 3, FIRST + 799), FIRST + 88);
    assert_int_equal(find(ends, 3, FIRST + 800), FIRST + 800);
    assert_int_equal(find(ends, 3, PFS_LSN_MAX), FIRST + 800);
}

static void test_ends__damage_is_found(void **state)
{
    unsigned char value[8];
    pfs_lsn out;

    (void)state;
    pfs_put32(value, 10);
    pfs_put32(value + 4, 10); /* doesn't rise */
    assert_int_equal(pfs_record_ends_find(value, 8, FIRST, FIRST + 1000, &out), PFS_ECORRUPT);
    pfs_put32(value, 0);
    assert_int_equal(pfs_record_ends_find(value, 4, FIRST, FIRST, &out), PFS_ECORRUPT);
    assert_int_equal(pfs_record_ends_find(value, 7, FIRST, FIRST, &out), PFS_ECORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ends__the_last_at_or_below),
        cmocka_unit_test(test_ends__damage_is_found),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
