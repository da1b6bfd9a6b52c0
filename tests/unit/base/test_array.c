/* Arrays that grow at their end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/array.h"

/* Whatever is added and taken away, one by one or many: what is there stays, and there is room. */
static void test_array__grows(void **state)
{
    uint32_t *v = NULL;
    size_t n = 0;

    (void)state;
    assert_int_equal(pfs_array_grow(&v, 0, 0, sizeof(*v)), 0);
    assert_null(v);
    for (unsigned round = 0; round < 300; round++) {
        const size_t more = round * 7 % 40;

        assert_int_equal(pfs_array_grow(&v, n, more, sizeof(*v)), 0);
        for (size_t i = 0; i < more; i++, n++)
            v[n] = (uint32_t)n;
        for (size_t i = 0; i < n; i++)
            assert_int_equal(v[i], i);
        n = round % 50 == 49 ? 0 : n - n / 9;
    }
    free(v);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_array__grows),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
