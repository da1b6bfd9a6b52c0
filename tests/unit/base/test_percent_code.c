/* Percent-encoding, whose results are signed and stored. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/percent_code.h"

static void test_percent_code__encodes_whole_bytes(void **state)
{
    char out[8];

    (void)state;
    assert_string_equal(pfs_url_part("aZ9-._~ /%@\xC3\xA4").s, "aZ9-._~%20%2F%25%40%C3%A4");
    assert_true(pfs_percent_encode("ab", NULL, out, 7));
    assert_string_equal(out, "%61%62");
    assert_false(pfs_percent_encode("ab", NULL, out, 6));
    assert_string_equal(out, "%61");
}

static void test_percent_code__decodes(void **state)
{
    char text[] = "a+%2b%C3%A4%g1%4%", out[3];

    (void)state;
    assert_true(pfs_percent_decode("+%2B", true, out, sizeof(out)));
    assert_string_equal(out, " +");
    assert_false(pfs_percent_decode("abc", false, out, sizeof(out)));
    assert_true(pfs_percent_decode(text, false, text, sizeof(text)));
    assert_string_equal(text, "a++\xC3\xA4%g1%4%");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_percent_code__encodes_whole_bytes),
        cmocka_unit_test(test_percent_code__decodes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
