/* A report shows no password, however its string is written. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apps/rehearse/statement_text.h"

static void test_statement_secrets__are_hidden(void **state)
{
    static const char *const cases[][2] = {
        {"alter role a password U&'secret'", "alter role a password U&?"},
        {"alter role a password 'sec' -- more\n'ret'", "alter role a password ?"},
        {"alter role a password $$secret$$ valid until 'b'",
         "alter role a password ? valid until 'b'"},
        {"alter subscription s connection u&'password=b'", "alter subscription s connection u&?"},
        {"select U&'a'", "select U&'a'"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        assert_string_equal(pfs_statement_shown(cases[i][0], false, false).s, cases[i][1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_statement_secrets__are_hidden),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
