/* What the start gate does, for all facts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/mount/start_rules.h"

enum { BRANCH = 7, OPENERS = PFS_OPENER_APART + 1, COMBINATIONS = OPENERS * PFS_BLOCK_STATES * 64 };

static struct pfs_start_facts facts_of(unsigned n)
{
    const enum pfs_role_block_state state = n / 64 % PFS_BLOCK_STATES;

    return (struct pfs_start_facts){
        .opener = n / 64 / PFS_BLOCK_STATES,
        .is_copy = n & 1,
        .branch = BRANCH,
        .block = {state, state != PFS_BLOCK_NONE && (n & 2), n & 4 ? BRANCH : BRANCH - 1},
        .is_rewound = n & 8,
        .has_copy_mark = n & 16,
        .has_own_mark = (n & 16) && (n & 4),
        .is_disconnected = n & 32};
}

static bool may_start(const struct pfs_start_facts *f)
{
    return f->opener == PFS_OPENER_STARTS || f->opener == PFS_OPENER_APART;
}

static void test_start_rules__a_copy_passes_only_with_its_own_block(void **state)
{
    unsigned passed = 0;

    (void)state;
    for (unsigned n = 0; n < COMBINATIONS; n++) {
        const struct pfs_start_facts f = facts_of(n);

        if (!f.is_copy || !may_start(&f) || pfs_start_action(&f) == PFS_START_PREPARE)
            continue;
        assert_true(f.block.is_copy && f.block.branch == BRANCH && pfs_start_is_allowed(&f));
        assert_true(f.block.state == PFS_BLOCK_READY || f.opener == PFS_OPENER_APART);
        passed++;
    }
    assert_int_not_equal(passed, 0);
}

static void test_start_rules__an_original_never_starts_as_a_copy_or_rewound(void **state)
{
    (void)state;
    for (unsigned n = 0; n < COMBINATIONS; n++) {
        const struct pfs_start_facts f = facts_of(n);

        if (f.is_copy || !may_start(&f) || pfs_start_action(&f) == PFS_START_PREPARE)
            continue;
        assert_false(f.block.is_copy);
        assert_int_equal(f.is_rewound, f.block.state == PFS_BLOCK_HELD);
    }
}

static void test_start_rules__an_ordinary_original_is_left_alone(void **state)
{
    (void)state;
    for (enum pfs_opener opener = 0; opener <= PFS_OPENER_APART; opener++)
        assert_int_equal(pfs_start_action(&(struct pfs_start_facts){.opener = opener}),
                         PFS_START_PASS);
}

static void test_start_rules__nothing_is_prepared_under_a_running_server(void **state)
{
    (void)state;
    for (unsigned n = 0; n < COMBINATIONS; n++) {
        const struct pfs_start_facts f = facts_of(n);

        if (!may_start(&f))
            assert_int_not_equal(pfs_start_action(&f), PFS_START_PREPARE);
        if (f.opener == PFS_OPENER_OTHER)
            assert_int_equal(pfs_start_action(&f), PFS_START_PASS);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_start_rules__a_copy_passes_only_with_its_own_block),
        cmocka_unit_test(test_start_rules__an_original_never_starts_as_a_copy_or_rewound),
        cmocka_unit_test(test_start_rules__an_ordinary_original_is_left_alone),
        cmocka_unit_test(test_start_rules__nothing_is_prepared_under_a_running_server),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
