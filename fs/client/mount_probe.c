#include "fs/client/mount_probe.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/clock.h"

#define SILENT_MS    5000
#define POLL_MS      100 /* interval between checks whether the caller was canceled */
#define CHILDREN_MAX 256

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static unsigned n_children;        /* guarded by mu: at work, or killed */
static pid_t killed[CHILDREN_MAX]; /* guarded by mu: not yet waited for; 0: unused */

/* Reap the killed children that have exited by now, and count one more child if the limit
 * allows. */
static bool add_child(void)
{
    bool fits;

    pthread_mutex_lock(&mu);
    for (unsigned i = 0; i < CHILDREN_MAX; i++)
        if (killed[i] && waitpid(killed[i], NULL, WNOHANG) != 0) {
            killed[i] = 0;
            n_children--;
        }
    fits = n_children < CHILDREN_MAX;
    n_children += fits;
    pthread_mutex_unlock(&mu);
    return fits;
}

/* A child whose request a daemon has read ends only with the answer, even if it is killed. */
static void end_child(pid_t child, bool hangs)
{
    unsigned i = 0;

    if (child > 0 && hangs)
        kill(child, SIGKILL);
    else if (child > 0)
        waitpid(child, NULL, 0);
    pthread_mutex_lock(&mu);
    if (child > 0 && hangs) {
        while (killed[i])
            i++;
        killed[i] = child;
    } else {
        n_children--;
    }
    pthread_mutex_unlock(&mu);
}

/* The child keeps no other descriptor than the pipe, because it may outlive us. */
static _Noreturn void run_child(const char *dir, pfs_mount_visit_fn *fn, void *data, size_t size,
                                int pipe_fd)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(pipe_fd, 0);
    close_range(1, ~0U, 0);
    fn(dir, data);
    (void)!write(0, data, size);
    _exit(0);
}

static int await_child(const char *dir, int pipe_fd, unsigned timeout_ms)
{
    const uint64_t until_ms = pfs_mono_ms() + timeout_ms;

    while (poll(&(struct pollfd){.fd = pipe_fd, .events = POLLIN}, 1, POLL_MS) <= 0) {
        if (pfs_canceled_except(PFS_CANCEL_SIGNALS))
            return PFS_ECANCELED;
        if (pfs_mono_ms() >= until_ms)
            return pfs_fail(PFS_EAGAIN, "the mount on %s doesn't answer", dir);
    }
    return 0;
}

int pfs_mount_visit(const char *dir, pfs_mount_visit_fn *fn, void *data, size_t size,
                    unsigned timeout_ms)
{
    int ends[2] = {-1, -1}, err;
    pid_t child;
    bool hangs;

    assert(size > 0 && size <= PIPE_BUF);
    if (!add_child())
        return pfs_fail(PFS_EIO, "too many processes are waiting for mounts that don't answer");
    child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child == 0)
        run_child(dir, fn, data, size, ends[1]);
    err = child < 0
              ? pfs_fail(PFS_EIO, "can't start a process to check %s: %s", dir, strerror(errno))
              : 0;
    if (ends[1] >= 0)
        close(ends[1]);
    if (!err)
        err = await_child(dir, ends[0], timeout_ms);
    hangs = err != 0;
    if (!err && read(ends[0], data, size) != (ssize_t)size)
        err = pfs_fail(PFS_EIO, "the process that was checking %s was killed", dir);
    end_child(child, hangs);
    if (ends[0] >= 0)
        close(ends[0]);
    return err;
}

static void ask(const char *dir, void *sizes)
{
    (void)statfs(dir, sizes);
}

bool pfs_mount_is_silent(const struct pfs_mount_entry *entry)
{
    static _Thread_local char last_silent[32]; /* its device */
    struct statfs sizes = {0};

    if (strcmp(entry->device, last_silent) == 0)
        return true;
    if (pfs_mount_visit(entry->dir, ask, &sizes, sizeof(sizes), SILENT_MS) != PFS_EAGAIN)
        return false;
    snprintf(last_silent, sizeof(last_silent), "%s", entry->device);
    return true;
}
