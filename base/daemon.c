#include "base/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/detach.h"
#include "base/err.h"
#include "base/log.h"

#define EXIT_SYSTEM    2
#define EXIT_INTERRUPT 8
#define REPORT_MAX     2048

/* The child sends its exit code as a byte, the unrecovered branch, a zero, and the message. */
#define REPORT_HEAD 2

static char unrecovered[NAME_MAX + 1];

static volatile sig_atomic_t interrupted_child;

static atomic_int user_fd = STDERR_FILENO; /* -1: nobody waits any more */

static volatile sig_atomic_t interrupted;

static void end_child(int sig)
{
    interrupted = sig;
    kill(interrupted_child, SIGTERM);
}

static _Noreturn void wait_for_report(const struct pfs_daemon *d, pid_t child, int fd)
{
    struct sigaction sa = {.sa_handler = end_child};
    unsigned char report[REPORT_MAX + 1];
    const char *branch, *message;
    size_t len = 0;
    ssize_t n;
    int status = 0;

    interrupted_child = child;
    sigaction(SIGINT, &sa, NULL);
    sigaction(SIGTERM, &sa, NULL);
    do {
        n = read(fd, report + len, REPORT_MAX - len);
        if (n > 0)
            len += (size_t)n;
    } while (n > 0 || (n < 0 && errno == EINTR));
    if (len < REPORT_HEAD) {
        waitpid(child, &status, 0);
        if (WIFSIGNALED(status))
            fprintf(stderr, "%s: the daemon was killed by signal %d (%s)\n",
                    program_invocation_short_name, WTERMSIG(status), strsignal(WTERMSIG(status)));
        else
            fprintf(stderr, "%s: the daemon exited without an error message\n",
                    program_invocation_short_name);
        exit(WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM ? EXIT_INTERRUPT : EXIT_SYSTEM);
    }
    report[len] = '\0';
    branch = (char *)report + 1;
    message = branch + strlen(branch) + 1;
    if (message < (char *)report + len)
        fprintf(stderr, "%s: %s\n", program_invocation_short_name, message);
    if (report[0] == 0 && d->mounted)
        d->mounted(d->ctx, branch);
    exit(interrupted ? EXIT_INTERRUPT : report[0]);
}

/* With syslog, stderr stays the user's until the mount is ready: fusermount3 writes there. */
static int redirect_log(struct pfs_daemon *d)
{
    if (d->log_fd < 0) {
        pfs_log_to_syslog(program_invocation_short_name);
        return 0;
    }
    user_fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (dup2(d->log_fd, STDERR_FILENO) < 0)
        return pfs_fail_errno(errno, "log file");
    return 0;
}

int pfs_daemon_start(struct pfs_daemon *d, int log_fd, int keep_fd)
{
    int fds[2];
    pid_t child;

    if (pipe2(fds, O_CLOEXEC) != 0)
        return pfs_fail_errno(errno, "pipe");
    /* The streams and the directory are given up when the mount is ready. */
    child = pfs_detach(
        &(struct pfs_detach){.what = "fork",
                             .inherit = PFS_INHERIT_STREAMS | PFS_INHERIT_DIR | PFS_INHERIT_SIGNALS,
                             .keep_fds = (const int[]){fds[1], log_fd, keep_fd},
                             .n_keep_fds = 3});
    if (child < 0) {
        close(fds[0]);
        close(fds[1]);
        return child;
    }
    if (child > 0) {
        close(fds[1]);
        wait_for_report(d, child, fds[0]);
    }
    *d = (struct pfs_daemon){.report_fd = fds[1], .log_fd = log_fd};
    return redirect_log(d);
}

void pfs_daemon_tell(const char *fmt, ...)
{
    const int fd = user_fd;
    char text[PATH_MAX];
    va_list ap;

    if (fd < 0)
        return;
    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    /* Write the line with one call, so that another thread's log message can't split it. */
    dprintf(fd, "%s: %s\n", program_invocation_short_name, text);
}

/* The waiting command has been told everything. */
static void let_go_of_user(void)
{
    const int fd = atomic_exchange(&user_fd, -1);

    if (fd > STDERR_FILENO)
        close(fd);
}

static void report(struct pfs_daemon *d, int exit_code, const char *message)
{
    char text[REPORT_MAX];
    int len;

    if (d->report_fd < 0)
        return;
    len = snprintf(text, sizeof(text), "%c%s%c%s", exit_code, unrecovered, '\0', message);
    if (len >= (int)sizeof(text))
        len = sizeof(text) - 1;
    if (write(d->report_fd, text, (size_t)len) != len)
        pfs_log_warn("mount", "the process that started the mount is gone");
    close(d->report_fd);
    d->report_fd = -1;
}

void pfs_daemon_unrecovered(const char *branch)
{
    snprintf(unrecovered, sizeof(unrecovered), "%s", branch);
}

static void leave_terminal(const struct pfs_daemon *d)
{
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);

    let_go_of_user();
    if (null >= 0) {
        dup2(null, STDIN_FILENO);
        dup2(null, STDOUT_FILENO);
        if (d->log_fd < 0)
            dup2(null, STDERR_FILENO);
        if (null > STDERR_FILENO)
            close(null);
    }
    if (chdir("/") != 0)
        pfs_log_warn("mount", "chdir /: %s", strerror(errno));
}

void pfs_daemon_ready(struct pfs_daemon *d)
{
    leave_terminal(d);
    report(d, 0, "");
}

void pfs_daemon_leave_to_child(struct pfs_daemon *d)
{
    leave_terminal(d);
    close(d->report_fd);
    d->report_fd = -1;
}

void pfs_daemon_failed(struct pfs_daemon *d, int exit_code, const char *message)
{
    report(d, exit_code, message);
}
