#include <locale.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/amount.h"
#include "tests/lib/skip.h"

#define KIB UINT64_C(1024)
#define GIB (KIB * KIB * KIB)

static void test_amount__sizes(void **state)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } good[] = {
        {"0", 0},
        {"4096", 4096},
        {"1048576", PFS_MIB},
        {"10G", 10 * GIB},
        {"10GB", 10 * GIB},
        {"10 gb", 10 * GIB},
        {"10GiB", 10 * GIB},
        {"10Gi", 10 * GIB},
        {"1.5 GiB", GIB + GIB / 2},
        {"1.5T", 1536 * GIB},
        {" 500m\r\n", 500 * PFS_MIB},
        {"0.5k", 512},
        {"50B", 50},
        {"50 bytes", 50},
        {"1G 512M", GIB + GIB / 2},
        {"1e9", 1000000000},
        {"1.25e9B", 1250000000},
        {"18446744073709551615", UINT64_MAX},
    };
    static const char *const bad[] = {"",        "x",      "-1",
                                      "10GG",    "10Q",    "1.5.5G",
                                      "G",       "10G 5",  "5 5",
                                      "1,5G",    "1e99",   "0x10",
                                      "nan",     "inf",    "99999999999G",
                                      "1 000 G", "+5G",    "16384P",
                                      "5G,",     "five G", "18446744073709551616"};
    uint64_t bytes;

    (void)state;
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        if (pfs_size_parse(good[i].text, 0, &bytes))
            fail_msg("%s", pfs_err_message());
        if (bytes != good[i].bytes)
            fail_msg("'%s' is %llu", good[i].text, (unsigned long long)bytes);
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        if (pfs_size_parse(bad[i], 0, &bytes) != PFS_EINVAL || !strstr(pfs_err_message(), bad[i]))
            fail_msg("'%s': %s", bad[i], pfs_err_message());
}

static void test_amount__numbers_without_a_unit(void **state)
{
    uint64_t bytes;

    (void)state;
    assert_int_equal(pfs_size_parse("50", 0, &bytes), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "50M or 50G"));
    assert_int_equal(pfs_size_parse("50", 1, &bytes), 0);
    assert_int_equal(bytes, 50);
    assert_int_equal(pfs_size_parse("50", PFS_MIB, &bytes), 0);
    assert_int_equal(bytes, 50 * PFS_MIB);
    assert_int_equal(pfs_size_parse("50G", PFS_MIB, &bytes), 0);
    assert_int_equal(bytes, 50 * GIB);
}

/* Few machines have the locale, but most can make it. */
static bool speak_german(const char *dir)
{
    char command[200];

    snprintf(command, sizeof(command), "localedef -i de_DE -f UTF-8 %s/de_DE.UTF-8 2>/dev/null",
             dir);
    return system(command) == 0 && setenv("LOCPATH", dir, 1) == 0 &&
           setlocale(LC_ALL, "de_DE.UTF-8");
}

static void test_amount__decimal_commas(void **state)
{
    char dir[] = "/tmp/pagefs-locale.XXXXXX", command[64];
    uint64_t bytes = 0;
    bool spoken;

    (void)state;
    assert_int_equal(pfs_size_parse("1,5G", 0, &bytes), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), "has a point"));
    assert_non_null(mkdtemp(dir));
    spoken = speak_german(dir);
    assert_int_equal(pfs_size_parse("1.5G", 0, &bytes), 0);
    assert_true(bytes == GIB + GIB / 2);
    assert_int_equal(pfs_size_parse("1,5G", 0, &bytes), PFS_EINVAL);
    setlocale(LC_ALL, "C");
    snprintf(command, sizeof(command), "rm -r %s", dir);
    assert_int_equal(system(command), 0);
    if (!spoken)
        skip_for_lack_of("the package locales");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_amount__sizes),
        cmocka_unit_test(test_amount__numbers_without_a_unit),
        cmocka_unit_test(test_amount__decimal_commas),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
