/* A queue of bytes against a plain model, and what it keeps when it is empty. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "net/conn_buf.h"

static void test_buf__keeps_order(void **state)
{
    struct pfs_conn_buf b = {0};
    unsigned char piece[3000];
    unsigned in = 0, out = 0, seed = 1;

    (void)state;
    for (int i = 0; i < 20000; i++) {
        size_t n = (seed = seed * 1103515245 + 12345) / 65536 % sizeof(piece);

        if (seed & 0x40000000) {
            for (size_t k = 0; k < n; k++)
                piece[k] = (unsigned char)in++;
            assert_true(pfs_conn_buf_put(&b, piece, n));
        } else {
            if (n > pfs_conn_buf_len(&b))
                n = pfs_conn_buf_len(&b);
            for (size_t k = 0; k < n; k++)
                assert_int_equal(b.data[b.begin + k], (unsigned char)out++);
            pfs_conn_buf_drop(&b, n);
        }
        assert_int_equal(pfs_conn_buf_len(&b), in - out);
        assert_true(b.cap <= 4096 || b.cap < 4 * (b.peak + sizeof(piece)));
    }
    pfs_conn_buf_free(&b);
}

static void test_buf__gives_back(void **state)
{
    const size_t large = 8 * PFS_CONN_BUF_KEEP;
    struct pfs_conn_buf b = {0};
    size_t cap;

    (void)state;
    assert_true(pfs_conn_buf_reserve(&b, large));
    memset(b.data, 1, large);
    b.end = large;
    cap = b.cap;
    pfs_conn_buf_tidy(&b);
    assert_int_equal(b.cap, cap); /* it isn't empty */
    pfs_conn_buf_drop(&b, large);
    pfs_conn_buf_tidy(&b);
    assert_int_equal(b.cap, cap); /* it was full just now */
    assert_true(pfs_conn_buf_put(&b, "x", 1));
    pfs_conn_buf_drop(&b, 1);
    pfs_conn_buf_tidy(&b);
    assert_int_equal(b.cap, 0);
    assert_true(pfs_conn_buf_put(&b, "x", 1));
    assert_true(b.cap > 0);
    pfs_conn_buf_drop(&b, 1);
    pfs_conn_buf_tidy(&b);
    assert_true(b.cap > 0); /* little is kept */
    pfs_conn_buf_free(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_buf__keeps_order),
        cmocka_unit_test(test_buf__gives_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
