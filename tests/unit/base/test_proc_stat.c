/* Reading /proc/PID/stat. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/path.h"
#include "base/proc_stat.h"

/* From field 4 on, each value is the number of its field. */
#define UP_TO_21 " T 4 5 6 7 -8 9 10 11 12 13 14 15 16 17 18 -19 20 21"

static void test_proc_stat__no_name_shifts_the_fields(void **state)
{
    static const char *const names[] = {"postgres", "",        "a b c", "(sd-pam)",
                                        ")",        "a) Z 1 ", "((",    "a\nb"};
    struct pfs_proc_stat p;

    (void)state;
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        assert_true(pfs_proc_stat_parse(pfs_path("1 (%s)" UP_TO_21 " 22 23\n", names[i]).s, &p));
        assert_string_equal(p.name, names[i]);
        assert_int_equal(p.state, PFS_PROC_STOPPED);
        assert_int_equal(p.parent, 4);
        assert_int_equal(p.user_ticks, 14);
        assert_int_equal(p.start_ticks, 22);
    }
}

static void test_proc_stat__refuses_an_incomplete_text(void **state)
{
    static const char *const texts[] = {
        "", "1 (a", "1 (a)", "1 )a(" UP_TO_21 " 22", "1 (a)" UP_TO_21, "1 (a)" UP_TO_21 " ",
    };
    struct pfs_proc_stat p;

    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
        assert_false(pfs_proc_stat_parse(texts[i], &p));
}

static void test_proc_stat__reads_what_the_kernel_writes(void **state)
{
    struct pfs_proc_stat process, thread;

    (void)state;
    assert_int_equal(prctl(PR_SET_NAME, "a) Z 1 (b"), 0);
    assert_true(pfs_proc_stat_read(getpid(), &process));
    assert_string_equal(process.name, "a) Z 1 (b");
    assert_int_equal(process.state, 'R');
    assert_int_equal(process.parent, getppid());
    assert_true(pfs_proc_stat_read_thread(gettid(), &thread));
    assert_int_equal(thread.start_ticks, process.start_ticks);

    assert_false(pfs_proc_stat_read(INT32_MAX, &process));
    assert_int_equal(errno, ENOENT);
    assert_string_equal(process.name, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_proc_stat__no_name_shifts_the_fields),
        cmocka_unit_test(test_proc_stat__refuses_an_incomplete_text),
        cmocka_unit_test(test_proc_stat__reads_what_the_kernel_writes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
