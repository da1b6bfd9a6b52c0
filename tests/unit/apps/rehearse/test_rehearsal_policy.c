/* The section [rehearse] of pagefs.conf. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "apps/rehearse/policy.h"

static bool is_small(const struct pfs_rehearsal_policy *p, const char *name)
{
    const struct pfs_table_facts table = {.known_as = name};

    return pfs_policy_lists(p->small_tables, &table);
}

static void test_rehearsal_policy__reads_only_its_section(void **state)
{
    static const char text[] = "port = none\n"
                               "[Rehearse] # ours\n"
                               "lock_timeout = '2 s'\n"
                               "old_code_runs = No\n"
                               "small_tables = plans, \"Order\"\n"
                               "small_tables = audit.*\n"
                               "lock-order = note\n"
                               "[settings]\n"
                               "lock_timeout = 9s\n";
    struct pfs_rehearsal_policy p;

    (void)state;
    assert_int_equal(pfs_policy_parse(text, "f", &p), 0);
    assert_int_equal(p.lock_timeout_ms.n, 2000);
    assert_true(p.stops_old_code);
    assert_int_equal(p.rules[PFS_RULE_LOCK_ORDER].severity, PFS_SEVERITY_NOTE);
    assert_false(p.rules[PFS_RULE_LONG_LOCK].is_set);
    assert_true(is_small(&p, "public.plans") && is_small(&p, "public.\"Order\""));
    assert_true(is_small(&p, "audit.events"));
    assert_false(is_small(&p, "billing.plans") || is_small(&p, "public.plans_old"));
    pfs_memory_pool_release(&p.pool);

    assert_int_equal(pfs_policy_parse("[role app]\npassword = x\n", "f", &p), 0);
    assert_null(p.path);
}

static void test_rehearsal_policy__names_mistakes(void **state)
{
    static const char *const cases[][2] = {
        {"[rehearse]\nlock_timeout = yes", "f:2: lock_timeout: it must be the time"},
        {"[rehearse]\nlock_timeout = 0", "f:2: lock_timeout: it must be the time"},
        {"[rehearse]\nlock-timeout = 1s", "the setting is spelt lock_timeout"},
        {"[rehearse]\nlong-lock = note\nlong-lock = error", "f:3: long-lock: an earlier line"},
        {"[rehearse]\nsmall_tables = a,", "f:2: small_tables: a value is missing"},
        {"[rehearse]\nold_code_runs = maybe", "it must be yes or no"},
        {"[rehearse]\nlonglock = note", "unknown key; in this section, there are: lock_timeout"},
        {"[rehearse\n", "f:1: the closing ] is missing"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_rehearsal_policy p;

        assert_int_equal(pfs_policy_parse(cases[i][0], "f", &p), PFS_EINVAL);
        if (!strstr(pfs_err_message(), cases[i][1]))
            fail_msg("%s: %s", cases[i][0], pfs_err_message());
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rehearsal_policy__reads_only_its_section),
        cmocka_unit_test(test_rehearsal_policy__names_mistakes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
