/* Merges give up their low priority, for the disk too, while others wait for them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/store/merge/low_priority.h"
#include "tests/lib/skip.h"

#define BEST_EFFORT_LAST (2 << 13 | 7)

static bool is_idle_class(void)
{
    return syscall(SYS_ioprio_get, 1, 0) >> 13 == 3;
}

static void test_low_priority__pauses_and_lifts_overlap(void **state)
{
    const int nice = getpriority(PRIO_PROCESS, 0) < 5 ? 5 : 19;

    (void)state;
    pfs_low_priority_lift(true); /* this thread has no low priority yet */
    (void)!syscall(SYS_ioprio_set, 1, 0, BEST_EFFORT_LAST);
    assert_int_equal(setpriority(PRIO_PROCESS, 0, 19), 0);
    if (setpriority(PRIO_PROCESS, 0, nice) != 0)
        skip_for_lack_of("CAP_SYS_NICE");
    pfs_low_priority_begin();
    if (!is_idle_class())
        skip_for_lack_of("CAP_SYS_NICE");
    pfs_low_priority_pause();
    /* It never gets more than the process was started with. */
    assert_int_equal(syscall(SYS_ioprio_get, 1, 0), BEST_EFFORT_LAST);
    assert_int_equal(getpriority(PRIO_PROCESS, 0), nice);
    pfs_low_priority_lift(true);
    pfs_low_priority_lift(true);
    pfs_low_priority_resume();
    assert_false(is_idle_class());
    pfs_low_priority_lift(false);
    assert_true(is_idle_class());
    pfs_low_priority_pause(); /* to end soon on a busy machine */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_low_priority__pauses_and_lifts_overlap),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
