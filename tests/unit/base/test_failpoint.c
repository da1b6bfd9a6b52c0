/* Failpoints: errors for unit tests, kills for the rest. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/failpoint.h"
#include "base/log.h"

static void test_base_failpoint__unset_does_nothing(void **state)
{
    (void)state;
    pfs_failpoint_set(NULL, 0, 0);
    assert_int_equal(PFS_FAILPOINT("a"), 0);
    assert_int_equal(PFS_FAILPOINT_FILE("dir/a", "b"), 0);
    assert_false(pfs_failpoint_met());
}

static void test_base_failpoint__the_nth_pass_fails_once(void **state)
{
    (void)state;
    pfs_failpoint_set("step", 3, PFS_EIO);
    assert_int_equal(PFS_FAILPOINT("step"), 0);
    assert_int_equal(PFS_FAILPOINT("another"), 0);
    assert_int_equal(PFS_FAILPOINT("step"), 0);
    assert_false(pfs_failpoint_met());
    assert_int_equal(PFS_FAILPOINT("step"), PFS_EIO);
    assert_true(pfs_failpoint_met());
    assert_non_null(strstr(pfs_err_message(), "failpoint step"));
    assert_int_equal(PFS_FAILPOINT("step"), 0);
    pfs_failpoint_set(NULL, 0, 0);
}

static void test_base_failpoint__files_by_their_last_name(void **state)
{
    (void)state;
    pfs_failpoint_set("manifest-renamed", 1, PFS_ENOSPC);
    assert_int_equal(PFS_FAILPOINT_FILE("branches/1/manifest", "written"), 0);
    assert_int_equal(PFS_FAILPOINT_FILE("refs", "renamed"), 0);
    assert_int_equal(PFS_FAILPOINT_FILE("branches/1/manifest.old", "renamed"), 0);
    assert_int_equal(PFS_FAILPOINT_FILE("branches/1/manifest", "renamed"), PFS_ENOSPC);
    pfs_failpoint_set("refs-renamed", 1, PFS_ENOSPC);
    assert_int_equal(PFS_FAILPOINT_FILE("refs", "renamed"), PFS_ENOSPC);
    pfs_failpoint_set(NULL, 0, 0);
}

static void test_base_failpoint__kills(void **state)
{
    int status;
    pid_t child = fork();

    (void)state;
    if (child == 0) {
        pfs_log_set_level((enum pfs_log_level)(-1));
        if (pfs_failpoint_parse("step:2") || PFS_FAILPOINT("step"))
            _exit(1);
        (void)!PFS_FAILPOINT("step");
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    assert_int_equal(WTERMSIG(status), SIGKILL);
}

static void test_base_failpoint__what_can_be_set(void **state)
{
    static const char *const bad[] = {"",       ":",       ":1",   "a:",   "a:0",
                                      "a:-1",   "a:x",     "a:1x", "a: 1", "a:9999999999999",
                                      "a:hang", "a:1:hung"};
    char longest[100];

    (void)state;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_int_equal(pfs_failpoint_parse(bad[i]), PFS_EINVAL);
        assert_non_null(strstr(pfs_err_message(), "PAGEFS_FAILPOINT="));
    }
    memset(longest, 'a', sizeof(longest));
    longest[99] = '\0';
    assert_int_equal(pfs_failpoint_parse(longest), PFS_EINVAL);
    assert_int_equal(pfs_failpoint_parse("a"), 0);
    assert_int_equal(pfs_failpoint_parse("a:7"), 0);
    assert_int_equal(pfs_failpoint_parse("a:7:hang"), 0);
    pfs_failpoint_set(NULL, 0, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_base_failpoint__unset_does_nothing),
        cmocka_unit_test(test_base_failpoint__the_nth_pass_fails_once),
        cmocka_unit_test(test_base_failpoint__files_by_their_last_name),
        cmocka_unit_test(test_base_failpoint__kills),
        cmocka_unit_test(test_base_failpoint__what_can_be_set),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
