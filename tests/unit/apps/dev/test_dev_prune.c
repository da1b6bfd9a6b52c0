/* What `pagefs dev prune` deletes, and above all what it spares. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "apps/dev/dev_prune.h"

#define DATABASE(text, line) .branch = {.name = {text}, .line_id = (line)}
#define KEPT(text, line)                                                                           \
    .branch = {.name = {text}, .line_id = (line), .purpose = PFS_FOR_KEPT, .expires_ns = 1}

static const char letters[] = {
    [PFS_DEV_PRUNE_NOTHING] = '-',   [PFS_DEV_PRUNE_REPORT] = 'w', /* "would delete" */
    [PFS_DEV_PRUNE_DELETE] = 'D',    [PFS_DEV_PRUNE_DELETE_RETIRED] = 'R',
    [PFS_DEV_PRUNE_SNAPSHOTS] = 'S',
};

/* One project. Each branch has four letters: without options, with --history, with --dry-run, and
 * with both. */
static const struct {
    const char *actions;
    struct pfs_dev_usage usage;
} cases[] = {
    {"----", {.branch = {.name = "imported", .line_id = 1, .is_default = true}}},
    {"-D-w", {KEPT("main before", 2)}},
    {"-S--", {DATABASE("main", 2), .tie = PFS_DEV_TIED}},
    {"-S--", {DATABASE("named", 3)}},
    {"DDww", {KEPT("deleted before", 4)}},
    {"----", {KEPT("being examined", 4), .has_server = true}},
    {"DDww", {DATABASE("deleted", 4), .tie = PFS_DEV_ORPHANED}},
    {"DDww", {DATABASE("on demand", 5), .tie = PFS_DEV_ORPHANED, .has_server = true}},
    {"-D-w", {KEPT("pinned before", 6)}},
    {"-S--", {DATABASE("pinned", 6), .tie = PFS_DEV_ORPHANED, .is_pinned = true}},
    {"-S--", {DATABASE("checked out", 7), .tie = PFS_DEV_ORPHANED, .is_current = true}},
    {"-S--", {DATABASE("run", 8), .is_run = true}},
    {"-D-w", {KEPT("last visit", 9)}},
    {"-S--", {DATABASE("visit", 9), .detached_in = PFS_DEV_THIS_WORKTREE, .is_current = true}},
    {"DDww", {DATABASE("left", 10), .detached_in = PFS_DEV_THIS_WORKTREE}},
    {"-S--", {DATABASE("other worktree", 11), .detached_in = PFS_DEV_OTHER_WORKTREE}},
    {"DDww", {DATABASE("removed worktree", 12), .detached_in = PFS_DEV_REMOVED_WORKTREE}},
    {"-D-w", {KEPT("without its database", 13)}},
    {"RR--", {.branch = {.name = "~14", .line_id = 14, .expires_ns = 1}, .is_retired = true}},
    {"----", {.branch = {.name = "diff", .line_id = 15, .purpose = PFS_FOR_SCRATCH}}},
    {"----", {DATABASE("", 16), .tie = PFS_DEV_ORPHANED}},
};

#define CASES (sizeof(cases) / sizeof(*cases))

/* Returns whether the plan drops the history. Its steps must begin with the newest branch. */
static bool check_plan(unsigned column, struct pfs_dev_prune_options options)
{
    struct pfs_dev_usage all[CASES];
    struct pfs_dev_prune_plan plan;
    size_t next = 0;

    for (size_t i = 0; i < CASES; i++)
        all[i] = cases[i].usage;
    assert_int_equal(pfs_dev_prune_plan(all, CASES, options, &plan), 0);
    for (size_t i = CASES; i-- > 0;) {
        enum pfs_dev_prune_action action = PFS_DEV_PRUNE_NOTHING;

        if (next < plan.n_steps && strcmp(plan.steps[next].branch, all[i].branch.name) == 0)
            action = plan.steps[next++].action;
        if (letters[action] != cases[i].actions[column])
            fail_msg("'%s' gets %c", all[i].branch.name, letters[action]);
    }
    assert_int_equal(next, plan.n_steps);
    free(plan.steps);
    return plan.drops_history;
}

static void test_dev_prune__deletes_only_what_git_no_longer_needs(void **state)
{
    (void)state;
    assert_false(check_plan(0, (struct pfs_dev_prune_options){0}));
}

static void test_dev_prune__history_spares_the_present(void **state)
{
    (void)state;
    assert_true(check_plan(1, (struct pfs_dev_prune_options){.history = true}));
}

static void test_dev_prune__a_dry_run_only_reports(void **state)
{
    (void)state;
    assert_false(check_plan(2, (struct pfs_dev_prune_options){.dry_run = true}));
    assert_false(check_plan(3, (struct pfs_dev_prune_options){.history = true, .dry_run = true}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_dev_prune__deletes_only_what_git_no_longer_needs),
        cmocka_unit_test(test_dev_prune__history_spares_the_present),
        cmocka_unit_test(test_dev_prune__a_dry_run_only_reports),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
