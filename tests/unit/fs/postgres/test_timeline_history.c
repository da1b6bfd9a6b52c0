/* Parsing the histories of timelines. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/postgres/timeline_history.h"

static void test_timeline_history__parses_one_line(void **state)
{
    static const struct {
        const char *text;
        enum pfs_timeline_line kind;
        struct pfs_timeline_fork fork;
    } cases[] = {
        {"1\t0/30\tat restore point\n", PFS_TIMELINE_LINE_FORK, {1, 0x30, "at restore point"}},
        {" 10 a/FF000000", PFS_TIMELINE_LINE_FORK, {10, 0xAFF000000, ""}},
        {"1\t0/30\n2\t0/40\twhy\n", PFS_TIMELINE_LINE_FORK, {1, 0x30, ""}},
        {"", PFS_TIMELINE_LINE_EMPTY, {0}},
        {" \r\n1\t0/30\n", PFS_TIMELINE_LINE_EMPTY, {0}},
        {"\t# 1\t0/30\n", PFS_TIMELINE_LINE_EMPTY, {0}},
        {"1\n0/30\n", PFS_TIMELINE_LINE_INVALID, {0}},
        {"1\t30\twhy\n", PFS_TIMELINE_LINE_INVALID, {0}},
        {"A\t0/30\n", PFS_TIMELINE_LINE_INVALID, {0}},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct pfs_timeline_fork fork = {0};

        assert_int_equal(pfs_timeline_parse_line(cases[i].text, &fork), cases[i].kind);
        assert_int_equal(fork.parent, cases[i].fork.parent);
        assert_int_equal(fork.lsn, cases[i].fork.lsn);
        assert_string_equal(fork.reason, cases[i].fork.reason);
    }
}

static void test_timeline_history__finds_the_fork(void **state)
{
    static const char history[] = "\n1\t0/3000158\tno recovery target specified\n\n"
                                  "# a comment\n2 is invalid\n"
                                  "12\tA/FF000000\tbefore 2026-01-31 12:00:00+00";

    (void)state;
    assert_int_equal(pfs_timeline_find_fork(history, 1).lsn, 0x3000158);
    assert_string_equal(pfs_timeline_find_fork(history, 1).reason, "no recovery target specified");
    assert_int_equal(pfs_timeline_find_fork(history, 12).lsn, 0xAFF000000);
    assert_int_equal(pfs_timeline_find_fork(history, 2).lsn, 0);
    assert_int_equal(pfs_timeline_find_fork("", 1).lsn, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_timeline_history__parses_one_line),
        cmocka_unit_test(test_timeline_history__finds_the_fork),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
