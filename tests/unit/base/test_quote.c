/* What of a name would do something to a terminal or a line is quoted, and nothing else. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/quote.h"

static void check(const char *text, const char *wanted)
{
    char out[100];

    pfs_quote(text, false, out, sizeof(out));
    assert_string_equal(out, wanted);
    assert_int_equal(pfs_has_control(text), strcmp(text, wanted) != 0);
}

static void test_quote__controls(void **state)
{
    (void)state;
    check("a b\\c \"d\"", "a b\\c \"d\"");
    check("\n\t\r\033[2J\177", "\\n\\t\\015\\033[2J\\177");
    check("x\xc2\x9b"
          "2J",
          "x\\302\\2332J"); /* U+009B */
    check("x\x9b"
          "2J",
          "x\\2332J");
    check("\xe2\x80\xa8|\xe2\x80\xa9", "\\342\\200\\250|\\342\\200\\251");
    check("\xc3\x89t\xc3\xa9 \xe2\x82\xac \xf0\x9f\x98\x80",
          "\xc3\x89t\xc3\xa9 \xe2\x82\xac \xf0\x9f\x98\x80");
    check("\xe9t\xe9", "\xe9t\xe9"); /* Latin-1 */
}

static void test_quote__takes_what_fits(void **state)
{
    char out[12];

    (void)state;
    pfs_quote("a\n\x1b\x1b\x1b\x1b", false, out, sizeof(out));
    assert_string_equal(out, "a\\n\\033");
    pfs_quote("a\\b", true, out, sizeof(out));
    assert_string_equal(out, "a\\\\b");
}

static void test_quote__messages(void **state)
{
    (void)state;
    assert_int_equal(pfs_fail(PFS_ENOENT, "%s: gone", "a\nb\xc2\x9b"), PFS_ENOENT);
    assert_string_equal(pfs_err_message(), "a\\nb\\302\\233: gone");
    assert_int_equal(pfs_fail_lines(PFS_EIO, "it said:", "one\ntwo\033"), PFS_EIO);
    assert_string_equal(pfs_err_message(), "it said:\none\ntwo\\033");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_quote__controls),
        cmocka_unit_test(test_quote__takes_what_fits),
        cmocka_unit_test(test_quote__messages),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
