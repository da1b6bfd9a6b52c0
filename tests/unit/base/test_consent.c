#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/consent.h"

#define NAMES "slots,unlogged,lost-slots"

static void test_consent__covers_only_what_is_named(void **state)
{
    struct pfs_consent consent = {.names = NAMES};

    (void)state;
    assert_int_equal(pfs_consent_give(&consent, "lost-slots"), 0);
    pfs_consent_report(&consent, "lost-slots", "a slot is gone");
    assert_int_equal(pfs_consent_check(&consent), 0);

    pfs_consent_report(&consent, "slots", "a slot would be lost");
    pfs_consent_report(&consent, "unlogged", "a table would be emptied");
    pfs_consent_report(&consent, "slots", "another slot would be lost");
    assert_int_equal(pfs_consent_check(&consent), PFS_EPERM);
    assert_string_equal(strstr(pfs_err_message(), "--ignore"), "--ignore slots,unlogged");
}

static void test_consent__takes_lists_and_refuses_other_names(void **state)
{
    struct pfs_consent consent = {.names = NAMES};

    (void)state;
    for (int i = 0; i < 100; i++)
        assert_int_equal(pfs_consent_give(&consent, "slots, unlogged"), 0);
    assert_string_equal(consent.given, "slots,unlogged");
    assert_int_equal(pfs_consent_give(&consent, "slot"), PFS_EINVAL);
    assert_non_null(strstr(pfs_err_message(), NAMES));
}

static void test_consent__offers_the_option_only_if_there_is_one(void **state)
{
    struct pfs_consent consent = {.names = NAMES};

    (void)state;
    assert_int_equal(pfs_consent_require(NULL, "slots", "%d slots would be lost", 2), PFS_EPERM);
    assert_string_equal(pfs_err_message(), "2 slots would be lost");
    assert_int_equal(pfs_consent_require(&consent, "slots", "a slot would be lost"), PFS_EPERM);
    assert_non_null(strstr(pfs_err_message(), "--ignore slots"));
    assert_int_equal(pfs_consent_give(&consent, "slots"), 0);
    assert_int_equal(pfs_consent_require(&consent, "slots", "a slot would be lost"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_consent__covers_only_what_is_named),
        cmocka_unit_test(test_consent__takes_lists_and_refuses_other_names),
        cmocka_unit_test(test_consent__offers_the_option_only_if_there_is_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
