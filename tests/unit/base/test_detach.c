/* What a detached helper inherits, whose child it is, and how a failed start is reported. */
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/detach.h"

static int exit_code_of(pid_t child)
{
    int status;

    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

/* In a helper: the PFS_INHERIT_* flags of what it still has. It must have fds[1] in any case. */
static int inherited(const int fds[3])
{
    char dir[sizeof("/")];
    struct stat input;
    sigset_t blocked;
    int found = 0;

    sigprocmask(SIG_SETMASK, NULL, &blocked);
    if (fstat(STDIN_FILENO, &input) || close(fds[1]) || signal(SIGUSR2, SIG_DFL) != SIG_IGN)
        return 100;
    if (S_ISDIR(input.st_mode))
        found |= PFS_INHERIT_STREAMS;
    if (close(fds[0]) == 0 || close(fds[2]) == 0)
        found |= PFS_INHERIT_FILES;
    if (!getcwd(dir, sizeof(dir)))
        found |= PFS_INHERIT_DIR;
    if (sigismember(&blocked, SIGUSR1) || signal(SIGUSR1, SIG_DFL) == SIG_IGN)
        found |= PFS_INHERIT_SIGNALS;
    return found;
}

static void test_detach__inherits_only_what_is_asked_for(void **state)
{
    int fds[3];
    struct pfs_detach how = {
        .what = "helper", .keep_fds = &fds[1], .n_keep_fds = 1, .ignored_signal = SIGUSR2};
    sigset_t blocked;

    (void)state;
    assert_int_equal(chdir("/dev"), 0);
    for (int i = 0; i < 3; i++)
        assert_true((fds[i] = open(".", O_RDONLY)) >= 0);
    dup2(fds[0], STDIN_FILENO);
    signal(SIGUSR1, SIG_IGN);
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGUSR1);
    sigprocmask(SIG_BLOCK, &blocked, NULL);
    for (; how.inherit <= PFS_INHERIT_ALL; how.inherit++) {
        const pid_t helper = pfs_detach(&how);

        if (helper == 0)
            _exit(inherited(fds));
        assert_int_equal(getsid(helper), helper);
        assert_int_equal(exit_code_of(helper), how.inherit);
    }
}

static pid_t start_idle_helper(enum pfs_detach_parentage parentage)
{
    const pid_t helper = pfs_detach(&(struct pfs_detach){
        .what = "helper", .inherit = PFS_INHERIT_FILES, .parentage = parentage});

    if (helper == 0)
        _exit(poll(NULL, 0, 30000));
    return helper;
}

static void test_detach__an_orphan_leaves_no_child(void **state)
{
    const pid_t helper = start_idle_helper(PFS_DETACH_ORPHAN);

    (void)state;
    assert_true(helper > 0);
    assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
    assert_int_equal(kill(helper, SIGKILL), 0);
}

static void test_detach__a_tied_child_ends_with_the_caller(void **state)
{
    int ends[2];
    pid_t caller;

    (void)state;
    assert_int_equal(pipe(ends), 0);
    caller = fork();
    if (caller == 0)
        _exit(start_idle_helper(PFS_DETACH_TIED_CHILD) < 0);
    close(ends[1]);
    assert_int_equal(exit_code_of(caller), 0);
    assert_int_equal(poll(&(struct pollfd){.fd = ends[0]}, 1, 10000), 1);
    close(ends[0]);
}

static void test_detach__a_failed_fork_is_an_error(void **state)
{
    const uid_t nobody = 65534; /* the limit on processes doesn't apply to root */
    const pid_t caller = fork();

    (void)state;
    if (caller == 0) {
        if ((geteuid() == 0 && setuid(nobody)) || setrlimit(RLIMIT_NPROC, &(struct rlimit){0}))
            _exit(2);
        _exit(start_idle_helper(PFS_DETACH_TIED_CHILD) > 0 || !strstr(pfs_err_message(), "helper"));
    }
    assert_int_equal(exit_code_of(caller), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_detach__inherits_only_what_is_asked_for),
        cmocka_unit_test(test_detach__an_orphan_leaves_no_child),
        cmocka_unit_test(test_detach__a_tied_child_ends_with_the_caller),
        cmocka_unit_test(test_detach__a_failed_fork_is_an_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
