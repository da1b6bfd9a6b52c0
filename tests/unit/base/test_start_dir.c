/* Relative paths keep their meaning after the program has left its directory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/start_dir.h"
#include "fs/node/options_list.h"
#include "objstore/option_files.h"

static int start_in_usr_share(void **state)
{
    (void)state;
    if (chdir("/usr/share") != 0)
        return -1;
    pfs_start_dir_note();
    return chdir("/");
}

static void test_start_dir__paths(void **state)
{
    static const char *const cases[][2] = {
        {"key", "/usr/share/key"},   {"./a/key", "/usr/share/a/key"},
        {".key", "/usr/share/.key"}, {"../key", "/usr/key"},
        {".././../../key", "/key"},  {"link/../key", "/usr/share/link/../key"},
        {"/etc/key", "/etc/key"},    {"", ""},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        assert_string_equal(pfs_absolute(cases[i][0]).s, cases[i][1]);
}

static void test_start_dir__no_child_enters_our_own_mount(void **state)
{
    (void)state;
    pfs_start_dir_note_mount("/usr/sh");
    assert_string_equal(pfs_start_dir_for_child(), "/usr/share");
    pfs_start_dir_note_mount("/usr");
    assert_string_equal(pfs_start_dir_for_child(), "/");
}

static void test_start_dir__options_that_are_stored(void **state)
{
    char *options;

    (void)state;
    assert_int_equal(pfs_obj_options_absolute("region=a,key_file=k,ca=/ca,timeout=1s", &options),
                     0);
    assert_string_equal(options, "region=a,key_file=/usr/share/k,ca=/ca,timeout=1s");
    free(options);
    assert_string_equal(pfs_options_absolute("ro,log=\"a,b\",branch=x,store_ca=c,key=/k").s,
                        "ro,log=/usr/share/a\\,b,branch=x,store_ca=/usr/share/c,key=/k");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_start_dir__paths),
        cmocka_unit_test(test_start_dir__no_child_enters_our_own_mount),
        cmocka_unit_test(test_start_dir__options_that_are_stored),
    };

    return cmocka_run_group_tests(tests, start_in_usr_share, NULL);
}
