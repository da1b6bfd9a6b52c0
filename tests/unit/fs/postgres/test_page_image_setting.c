#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "fs/postgres/page_image_setting.h"

static void test_page_image_setting__turns_the_last_value_on(void **state)
{
    static const struct {
        const char *before, *after; /* after: NULL if the setting isn't off */
    } files[] = {
        {"", NULL},
        {"#full_page_writes = off\nfull_page_writes_x = off\nfull_page_writes", NULL},
        {"full_page_writes = 'off'\nfull_page_writes = on", NULL},
        {"a = 1\nfull_page_writes = 'off'\nb = 2\n", "a = 1\nfull_page_writes = 'on' \nb = 2\n"},
        {" Full_Page_Writes=FALSE# fast\r\n", " Full_Page_Writes='on' # fast\r\n"},
        {"full_page_writes\t'0'", "full_page_writes\ton "},
        {"full_page_writes = on\nfull_page_writes 0", "full_page_writes = on\nfull_page_writes 1"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++) {
        const struct pfs_image_setting value = pfs_image_setting_in_file(files[i].before);
        char text[100];

        assert_int_equal(value.is_off, files[i].after != NULL);
        if (!value.is_off)
            continue;
        snprintf(text, sizeof(text), "%s", files[i].before);
        pfs_image_setting_turn_on(text, &value);
        assert_string_equal(text, files[i].after);
    }
}

static void test_page_image_setting__reads_a_command_line(void **state)
{
    (void)state;
    assert_int_equal(pfs_image_setting_in_command("postgres \"-D\" \"data\"").len, 0);
    assert_true(pfs_image_setting_in_command("postgres \"-c\" \"full_page_writes=off\"").is_off);
    assert_true(pfs_image_setting_in_command("postgres \"-cfull_page_writes=no\"").is_off);
    assert_false(
        pfs_image_setting_in_command("postgres \"--full-page-writes=0\" \"--Full-Page-Writes=on\"")
            .is_off);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_page_image_setting__turns_the_last_value_on),
        cmocka_unit_test(test_page_image_setting__reads_a_command_line),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
