/* What becomes of a database when git changes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apps/dev/dev_rules.h"

static void test_dev_rules__a_database_goes_with_its_record(void **state)
{
    /* clang-format off */
    static const struct {
        struct pfs_dev_facts facts;
        enum pfs_dev_action action;
    } cases[] = {
    /*                  same name:      other:
     * tie              exists  record  record  ident. failed */
    {{PFS_DEV_TIED,     true,   true,   false,  true,  false}, PFS_DEV_LEAVE},
    {{PFS_DEV_TIED,     true,   true,   true,   true,  false}, PFS_DEV_LEAVE},     /* branch -c */
    {{PFS_DEV_UNTIED,   false,  false,  false,  true,  false}, PFS_DEV_LEAVE},     /* by name */
    {{PFS_DEV_UNTIED,   true,   false,  false,  true,  false}, PFS_DEV_TIE},       /* it is new */
    {{PFS_DEV_UNTIED,   true,   true,   false,  true,  false}, PFS_DEV_MARK_TIED}, /* a crash */
    {{PFS_DEV_TIED,     false,  false,  true,   false, false}, PFS_DEV_RENAME},    /* branch -m */
    {{PFS_DEV_TIED,     true,   false,  true,   true,  false}, PFS_DEV_RENAME},    /* name reused */
    {{PFS_DEV_ORPHANED, false,  false,  true,   true,  false}, PFS_DEV_RENAME},    /* halfway */
    {{PFS_DEV_TIED,     false,  false,  false,  true,  false}, PFS_DEV_ORPHAN},    /* branch -d */
    {{PFS_DEV_ORPHANED, false,  false,  false,  true,  false}, PFS_DEV_LEAVE},     /* only once */
    {{PFS_DEV_TIED,     true,   false,  false,  true,  false}, PFS_DEV_SET_ASIDE}, /* made anew */
    {{PFS_DEV_ORPHANED, true,   false,  false,  true,  false}, PFS_DEV_SET_ASIDE},
    {{PFS_DEV_ORPHANED, true,   false,  false,  false, false}, PFS_DEV_TIE},       /* no address */
    {{PFS_DEV_UNTIED,   false,  false,  false,  true,  true},  PFS_DEV_ORPHAN},    /* deleted */
    {{PFS_DEV_UNTIED,   true,   false,  false,  true,  true},  PFS_DEV_TIE},       /* a retry */
    };
    /* clang-format on */

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++)
        if (pfs_dev_action_for(&cases[i].facts) != cases[i].action)
            fail_msg("case %zu", i);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dev_rules__a_database_goes_with_its_record),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
