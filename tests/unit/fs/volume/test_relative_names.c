/* What a name like @-5min means to a process that pauses. Time stands still unless a test lets it
 * pass. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/volume/relative_names.h"
#include "tests/lib/history_fixture.h"

static _Atomic uint64_t now_ns = UINT64_C(1700000000) * PFS_NS_PER_S;

int clock_gettime(clockid_t id, struct timespec *ts)
{
    (void)id;
    *ts = pfs_timespec_of_ns(now_ns);
    return 0;
}

/* Start a process with this argument, which stops at once. */
static pid_t start_paused(const char *argument)
{
    const pid_t pid = fork();
    int status;

    if (pid == 0) {
        execl("/bin/sh", "sh", "-c", "kill -STOP $$; :", argument, (char *)NULL);
        _exit(127);
    }
    assert_int_equal(waitpid(pid, &status, WUNTRACED), pid);
    assert_true(WIFSTOPPED(status));
    return pid;
}

static void test_relative_names__an_argument_is_resolved_once(void **state)
{
    static struct pfs_relative_names names;
    struct pfs_volume *vol = ((struct hist *)*state)->volume;
    const struct pfs_point then = {.branch = 1, .lsn = 4096};
    const pid_t copier = start_paused("/mnt/snapshots/@-5min/data");
    struct pfs_point point;
    bool kept, other_kept;

    pfs_relative_init(&names);
    pfs_relative_remember(&names, "@-5min", copier, &then);
    pfs_relative_remember(&names, "@-5m", copier, &then);
    now_ns += 3600 * PFS_NS_PER_S;
    other_kept = pfs_relative_recall(&names, vol, "@-5m", copier, &point);
    for (unsigned i = 0; i < 2 * PFS_RELATIVE_MAX; i++) { /* others come and go */
        char name[32];

        snprintf(name, sizeof(name), "@-%us", i);
        now_ns += 1000;
        pfs_relative_remember(&names, name, getpid(), &then);
    }
    now_ns += 3600 * PFS_NS_PER_S;
    kept = pfs_relative_recall(&names, vol, "@-5min", copier, &point);
    kill(copier, SIGKILL);
    waitpid(copier, NULL, 0);
    assert_true(kept);
    assert_int_equal(point.lsn, then.lsn);
    assert_false(other_kept);

    now_ns += 3600 * PFS_NS_PER_S;
    assert_false(pfs_relative_recall(&names, vol, "@-5min", copier, &point));
    pfs_relative_release(&names);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_relative_names__an_argument_is_resolved_once,
                                        hist_setup, hist_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
