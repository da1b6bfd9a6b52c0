/* What becomes of a database when git changes, and which of its branches has a moment. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "pg/dev/dev_rules.h"

static void test_dev_rules__a_database_goes_with_its_record(void **state)
{
    /* clang-format off */
    static const struct {
        struct pfs_dev_facts facts;
        enum pfs_dev_fate fate;
    } cases[] = {
        /* tie             namesake has it  another identity */
        {{PFS_DEV_TIED,     true,   true,   false,  true},  PFS_DEV_STAYS},
        {{PFS_DEV_TIED,     true,   true,   true,   true},  PFS_DEV_STAYS},        /* branch -c */
        {{PFS_DEV_UNTIED,   false,  false,  false,  true},  PFS_DEV_STAYS},        /* by name */
        {{PFS_DEV_UNTIED,   true,   false,  false,  true},  PFS_DEV_GETS_RECORD},  /* it is new */
        {{PFS_DEV_UNTIED,   true,   true,   false,  true},  PFS_DEV_IS_CLAIMED},   /* a crash */
        {{PFS_DEV_TIED,     false,  false,  true,   false}, PFS_DEV_IS_RENAMED},   /* branch -m */
        {{PFS_DEV_TIED,     true,   false,  true,   true},  PFS_DEV_IS_RENAMED},   /* name reused */
        {{PFS_DEV_ORPHANED, false,  false,  true,   true},  PFS_DEV_IS_RENAMED},   /* halfway */
        {{PFS_DEV_TIED,     false,  false,  false,  true},  PFS_DEV_IS_ORPHANED},  /* branch -d */
        {{PFS_DEV_ORPHANED, false,  false,  false,  true},  PFS_DEV_STAYS},        /* only once */
        {{PFS_DEV_TIED,     true,   false,  false,  true},  PFS_DEV_IS_SET_ASIDE}, /* made anew */
        {{PFS_DEV_ORPHANED, true,   false,  false,  true},  PFS_DEV_IS_SET_ASIDE},
        {{PFS_DEV_ORPHANED, true,   false,  false,  false}, PFS_DEV_GETS_RECORD},  /* no address */
    };
    /* clang-format on */

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        if (pfs_dev_fate_of(&cases[i].facts) != cases[i].fate)
            fail_msg("case %zu", i);
}

static void test_dev_rules__a_moment_is_in_one_era_or_none(void **state)
{
    /* The era from 20 to 30 was deleted. The end of the next wasn't recorded. */
    static const struct pfs_dev_era eras[] = {{40, 0, false}, {30, 0, false}, {10, 20, true}};

    (void)state;
    assert_int_equal(pfs_dev_era_at(eras, 3, 9), PFS_DEV_BEFORE_ALL);
    assert_int_equal(pfs_dev_era_at(eras, 3, 10), 2);
    assert_int_equal(pfs_dev_era_at(eras, 3, 20), PFS_DEV_NOT_KEPT);
    assert_int_equal(pfs_dev_era_at(eras, 3, 39), 1);
    assert_int_equal(pfs_dev_era_at(eras, 3, 40), 0);
    assert_int_equal(pfs_dev_era_at(eras, 2, 15), PFS_DEV_NOT_KEPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dev_rules__a_database_goes_with_its_record),
        cmocka_unit_test(test_dev_rules__a_moment_is_in_one_era_or_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
