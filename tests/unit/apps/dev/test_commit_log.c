/* Which commits a database has been at, and which of them fits a branch's code. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "apps/dev/git/commit_log.h"

#define TENTH_NS UINT64_C(100000000)

/* "A10 B25": commit A from 1.0 s on, and B from 2.5 s. */
static struct pfs_commit_log log_of(const char *text)
{
    struct pfs_commit_log log = {0};
    char *end;

    for (; *text; text = end + (*end == ' ')) {
        const struct pfs_git_move move = {.commit = {*text},
                                          .time_ns = strtoull(text + 1, &end, 10) * TENTH_NS};

        assert_int_equal(pfs_commit_log_add(&log, move), 0);
    }
    return log;
}

static struct pfs_path text_of(const struct pfs_git_move *moves, size_t n)
{
    struct pfs_path text = {""};

    for (size_t i = 0; i < n; i++)
        text = pfs_path("%s%s%s%d", text.s, i ? " " : "", moves[i].commit,
                        (int)(moves[i].time_ns / TENTH_NS));
    return text;
}

static void test_commit_log__takes_each_move_once(void **state)
{
    /* The log, git's moves, and the result. The database was made at 2.5 s. */
    static const char *const cases[][3] = {
        {"", "", ""},
        {"", "A10 B20 C30 D40", "B25 C30 D40"},
        {"", "C30", "C30"},
        {"B25 C35", "A10 B20 C30", "B25 C35"},
        {"B25", "A10 B20 C30 B40", "B25 C30 B40"},
        {"C35", "B30 C30 D30 E40", "C35 D35 E40"}, /* within one second */
        {"B25", "D40 E50", "B25 D40 E50"},         /* the reflog has expired */
        {"B50", "A10 C20", "B50 C50"},             /* the clock was set back */
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_commit_log log = log_of(cases[i][0]), git = log_of(cases[i][1]);
        const struct pfs_git_moves moves = {git.entries, git.n};

        assert_int_equal(pfs_commit_log_catch_up(&log, &moves, 25 * TENTH_NS), 0);
        assert_string_equal(text_of(log.entries, log.n).s, cases[i][2]);
        free(log.entries);
        free(git.entries);
    }
}

static void test_commit_log__the_nearest_ancestor_fits(void **state)
{
    static const char *const cases[][2] = {
        {"A1 B2 D3", "B2"}, {"C1 A2", "C1"}, {"B1 D2 B3 D4", "B3"}, {"D1", ""}, {"", ""}};
    const struct pfs_text_list ancestors = {(char *[]){"C", "B", "A"}, 3};

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        const struct pfs_commit_log log = log_of(cases[i][0]);
        const struct pfs_git_move *fit = pfs_commit_log_fit(&log, &ancestors);

        assert_string_equal(text_of(fit, fit != NULL).s, cases[i][1]);
        free(log.entries);
    }
}

static void test_commit_log__drops_the_oldest_entries(void **state)
{
    struct pfs_commit_log log = {0};

    (void)state;
    for (uint64_t ns = 0; ns < PFS_COMMIT_LOG_MAX + 7; ns++)
        assert_int_equal(pfs_commit_log_add(&log, (struct pfs_git_move){.time_ns = ns}), 0);
    assert_int_equal(log.n, PFS_COMMIT_LOG_MAX);
    assert_int_equal(log.entries[0].time_ns, 7);
    free(log.entries);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commit_log__takes_each_move_once),
        cmocka_unit_test(test_commit_log__the_nearest_ancestor_fits),
        cmocka_unit_test(test_commit_log__drops_the_oldest_entries),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
