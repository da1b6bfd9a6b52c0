#include "base/child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/path.h"

#define FOURTH_FD   3
#define CAPTURE_MAX ((size_t)16 << 20)

/* What the child writes to a pipe if it can't run the program. A successful exec closes it. */
struct failure {
    const char *what; /* the same address in both processes; NULL: the program itself */
    int errnum;
};

static const char *program_of(const struct pfs_child *c)
{
    return c->program ? c->program : c->args[0];
}

/* --- in the child: only system calls, since it may share our memory --------------------------- */

/* All signals are blocked, so that none of our handlers runs here. */
static void reset_signals(const struct pfs_child *c)
{
    const struct sigaction initial = {.sa_handler = SIG_DFL};
    struct sigaction now;

    for (int signal = 1; signal < NSIG; signal++)
        if (sigaction(signal, NULL, &now) == 0 &&
            (now.sa_handler != SIG_IGN || c->group != PFS_CHILD_OUR_GROUP || signal == SIGCHLD))
            sigaction(signal, &initial, NULL);
}

static bool redirect(int from, int to)
{
    if (from == PFS_CHILD_OURS)
        return true;
    if (from == PFS_CHILD_NULL)
        from = open("/dev/null", O_RDWR | O_CLOEXEC);
    return from >= 0 && dup2(from, to) == to && fcntl(to, F_SETFD, 0) == 0;
}

static void close_on_exec_from(int first)
{
    struct rlimit files;

    if (close_range((unsigned)first, ~0U, CLOSE_RANGE_CLOEXEC) == 0 ||
        getrlimit(RLIMIT_NOFILE, &files) != 0)
        return;
    for (rlim_t fd = (rlim_t)first; fd < files.rlim_cur; fd++) /* before Linux 5.11 */
        fcntl((int)fd, F_SETFD, FD_CLOEXEC);
}

/* Returns NULL, or what has failed. */
static const char *set_up(const struct pfs_child *c, pid_t parent)
{
    const char *failed;

    reset_signals(c);
    if ((c->group == PFS_CHILD_OWN_GROUP && setpgid(0, 0) != 0) ||
        (c->group == PFS_CHILD_OWN_SESSION && setsid() < 0))
        return "leaving the process group";
    if (!redirect(c->in, STDIN_FILENO) ||
        !redirect(c->captured[0] >= 0 ? c->captured[0] : c->out, STDOUT_FILENO) ||
        !redirect(c->captured[1] >= 0 ? c->captured[1] : c->err, STDERR_FILENO))
        return "opening its standard streams";
    failed = c->prepare ? c->prepare(c->ctx) : NULL;
    if (failed)
        return failed;
    if (!c->keeps_files)
        close_on_exec_from(FOURTH_FD);
    if (!redirect(c->fourth, FOURTH_FD))
        return "passing a descriptor";
    if (c->dir && chdir(c->dir) != 0)
        return "entering its directory";
    /* Last, because a change of user undoes it. */
    if (c->death_signal && (prctl(PR_SET_PDEATHSIG, c->death_signal) != 0 || getppid() != parent))
        return "tying it to its parent";
    return NULL;
}

static _Noreturn void become_program(const struct pfs_child *c, pid_t parent, int report)
{
    struct failure failure;
    sigset_t none;

    memset(&failure, 0, sizeof(failure));
    failure.what = set_up(c, parent);
    if (!failure.what) {
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execvpe(program_of(c), (char **)(uintptr_t)c->args,
                c->env ? (char **)(uintptr_t)c->env : environ);
    }
    failure.errnum = errno;
    (void)!write(report, &failure, sizeof(failure));
    _exit(127);
}

/* --- starting --------------------------------------------------------------------------------- */

/* fork() would copy the page tables of a mount's caches, and fail if memory is short, so it is only
 * used for `prepare`, which may change the user or the environment. posix_spawn() can't ask for a
 * death signal. */
static pid_t split(const struct pfs_child *c, int report)
{
    const pid_t parent = getpid();
    pid_t pid;

    if (c->prepare)
        pid = fork();
    else
        pid = vfork(); /* NOLINT(clang-analyzer-security.insecureAPI.vfork) */
    if (pid == 0)
        become_program(c, parent, report); /* NOLINT(clang-analyzer-unix.Vfork) */
    return pid;
}

static void reap(struct pfs_child *c)
{
    while (waitpid(c->pid, &c->status, 0) < 0 && errno == EINTR)
        continue;
}

/* Returns a failure whose errnum is 0 if the program runs. */
static struct failure launch(struct pfs_child *c)
{
    struct failure failure = {0};
    sigset_t all, before;
    int ends[2], report;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return (struct failure){"a pipe", errno};
    report = fcntl(ends[1], F_DUPFD_CLOEXEC, FOURTH_FD + 1);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    c->pid = report < 0 ? -1 : split(c, report);
    if (c->pid < 0)
        failure = (struct failure){"a new process", errno};
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (report >= 0)
        close(report);
    close(ends[1]);
    while (c->pid > 0 && read(ends[0], &failure, sizeof(failure)) < 0 && errno == EINTR)
        continue;
    close(ends[0]);
    if (c->pid > 0 && failure.errnum)
        reap(c);
    return failure;
}

/* Output is captured in a file in memory. Unlike a pipe it never fills up, and nobody has to wait
 * for the child's children to close it. */
static bool open_capture(int stream, int *fd)
{
    if (stream == PFS_CHILD_CAPTURE)
        *fd = memfd_create("output", MFD_CLOEXEC);
    return stream != PFS_CHILD_CAPTURE || *fd >= 0;
}

static void close_captures(struct pfs_child *c)
{
    for (unsigned i = 0; i < 2; i++)
        if (c->captured[i] >= 0)
            close(c->captured[i]);
    c->captured[0] = c->captured[1] = -1;
}

int pfs_child_start(struct pfs_child *c)
{
    struct failure failure;

    c->status = c->captured[0] = c->captured[1] = -1;
    c->out_text = c->err_text = NULL;
    for (const char *const *arg = c->args; *arg; arg++)
        if (pfs_path_check(*arg))
            return pfs_context(PFS_ENAMETOOLONG, "starting %.200s", program_of(c));
    fflush(stdout); /* what we have printed comes before what it prints */
    if (open_capture(c->out, &c->captured[0]) && open_capture(c->err, &c->captured[1]))
        failure = launch(c);
    else
        failure = (struct failure){"a file for its output", errno};
    if (!failure.errnum)
        return 0;
    close_captures(c);
    c->pid = 0;
    if (!failure.what)
        return pfs_fail_errno(failure.errnum, "%s", program_of(c));
    return pfs_fail(PFS_EIO, "starting %s: %s: %s", program_of(c), failure.what,
                    strerror(failure.errnum));
}

/* --- waiting ---------------------------------------------------------------------------------- */

static int wait_for_end(struct pfs_child *c)
{
    while ((c->deadline_ns || c->cancelable) && waitpid(c->pid, &c->status, WNOHANG) == 0) {
        if (c->deadline_ns && pfs_mono_ns() >= c->deadline_ns) {
            kill(c->group == PFS_CHILD_OUR_GROUP ? c->pid : -c->pid, SIGKILL);
            reap(c);
            return pfs_fail(PFS_EIO, "it didn't end in time, and was killed");
        }
        if (c->cancelable && pfs_is_canceled())
            kill(c->pid, SIGTERM);
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    }
    if (!c->deadline_ns && !c->cancelable)
        reap(c);
    return 0;
}

static int read_capture(int fd, size_t max, char **text)
{
    struct stat st;
    size_t len;

    if (fd < 0)
        return 0;
    if (fstat(fd, &st) != 0)
        return pfs_fail_errno(errno, "reading a program's output");
    len = (uint64_t)st.st_size > max ? max : (size_t)st.st_size;
    *text = calloc(1, len + 1);
    if (!*text)
        return pfs_fail(PFS_ENOMEM, "out of memory for a program's output");
    return pread(fd, *text, len, 0) < 0 ? pfs_fail_errno(errno, "reading a program's output") : 0;
}

int pfs_child_wait(struct pfs_child *c)
{
    const size_t max = c->capture_max ? c->capture_max : CAPTURE_MAX;
    int err = wait_for_end(c);

    if (!err)
        err = read_capture(c->captured[0], max, &c->out_text);
    if (!err)
        err = read_capture(c->captured[1], max, &c->err_text);
    close_captures(c);
    if (err)
        pfs_child_release(c);
    return err;
}

int pfs_child_run(struct pfs_child *c)
{
    const int err = pfs_child_start(c);

    return err ? err : pfs_child_wait(c);
}

void pfs_child_release(struct pfs_child *c)
{
    if (c->out_text) /* it may be a secret */
        explicit_bzero(c->out_text, strlen(c->out_text));
    free(c->out_text);
    free(c->err_text);
    c->out_text = c->err_text = NULL;
}

bool pfs_child_has_ended(pid_t pid)
{
    siginfo_t info = {0};

    return waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid != 0;
}

int pfs_child_stop(pid_t pid, int signal, unsigned seconds)
{
    const uint64_t deadline_ns = pfs_mono_ns() + seconds * PFS_NS_PER_S;

    if (!pfs_child_has_ended(pid))
        kill(pid, signal);
    while (waitpid(pid, NULL, WNOHANG) == 0) {
        if (pfs_mono_ns() > deadline_ns)
            return pfs_fail(PFS_EBUSY, "process %d has not exited after %u seconds", (int)pid,
                            seconds);
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    }
    return 0;
}
