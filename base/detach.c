#include "base/detach.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/* --- in the helper ---------------------------------------------------------------------------- */

static void set_signals(const struct pfs_detach *how)
{
    sigset_t none;

    if (how->ignored_signal)
        signal(how->ignored_signal, SIG_IGN);
    if (how->inherit & PFS_INHERIT_SIGNALS)
        return;
    for (int number = 1; number < NSIG; number++)
        if (number != how->ignored_signal)
            signal(number, SIG_DFL);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

/* Returns the helper's pid, or a negated errno. */
static pid_t leave_caller(const struct pfs_detach *how, pid_t caller)
{
    if (setsid() < 0)
        return -errno;
    set_signals(how);
    if (!(how->inherit & PFS_INHERIT_DIR))
        (void)!chdir("/");
    if (how->parentage == PFS_DETACH_TIED_CHILD) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() != caller) /* the caller has died already */
            _exit(1);
    } else if (how->parentage == PFS_DETACH_ORPHAN) {
        const pid_t orphan = fork();

        if (orphan < 0)
            return -errno;
        if (orphan > 0)
            _exit(0);
    }
    return getpid();
}

static bool is_kept(const struct pfs_detach *how, int fd)
{
    for (size_t i = 0; i < how->n_keep_fds; i++)
        if (how->keep_fds[i] == fd)
            return true;
    return false;
}

static void close_files(const struct pfs_detach *how)
{
    int last = STDERR_FILENO;

    for (size_t i = 0; i < how->n_keep_fds; i++)
        if (how->keep_fds[i] > last)
            last = how->keep_fds[i];
    for (int fd = STDERR_FILENO + 1; fd < last; fd++)
        if (!is_kept(how, fd))
            close(fd);
    closefrom(last + 1);
}

static void replace_streams(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        close(fd); /* open() takes the lowest free number, which is now this one */
        if (open("/dev/null", O_RDWR) < 0)
            (void)!open("/", O_PATH); /* a chroot without /dev: keep the number occupied */
    }
}

/* The helper reports before it closes the caller's files: closing a file on a mount that doesn't
 * answer can block, and the caller must not wait for that. */
static void become_helper(const struct pfs_detach *how, pid_t caller, const int report[2])
{
    const pid_t result = leave_caller(how, caller);

    if (write(report[1], &result, sizeof(result)) != sizeof(result) || result < 0)
        _exit(1);
    close(report[0]);
    close(report[1]);
    if (!(how->inherit & PFS_INHERIT_STREAMS))
        replace_streams();
    if (!(how->inherit & PFS_INHERIT_FILES))
        close_files(how);
}

/* --- in the caller ---------------------------------------------------------------------------- */

pid_t pfs_detach(const struct pfs_detach *how)
{
    const pid_t caller = getpid();
    pid_t child, result;
    int report[2];

    if (how->inherit & PFS_INHERIT_STREAMS)
        fflush(NULL);
    if (pipe2(report, O_CLOEXEC) != 0)
        return pfs_fail_errno(errno, "%s", how->what);
    child = fork();
    if (child == 0) {
        become_helper(how, caller, report);
        return 0;
    }
    result = child < 0 ? -errno : -ESRCH; /* the latter remains if it dies without a report */
    close(report[1]);
    if (child > 0)
        (void)TEMP_FAILURE_RETRY(read(report[0], &result, sizeof(result)));
    close(report[0]);
    if (child > 0 && (result < 0 || how->parentage == PFS_DETACH_ORPHAN))
        (void)TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
    if (result < 0)
        return pfs_fail_errno(-result, "%s", how->what);
    return how->parentage == PFS_DETACH_ORPHAN ? result : child;
}
