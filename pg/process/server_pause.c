#include "pg/process/server_pause.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/child.h"
#include "base/detach.h"
#include "base/proc_files.h"
#include "base/proc_stat.h"

#define GUARD_POLL_MS 500
#define STOP_POLL_MS  1

/* Returns false if the process is stopped, or doesn't exist. Allocates nothing, for the guard. */
static bool runs(pid_t pid, pid_t *parent_out)
{
    struct pfs_proc_stat process;

    if (!pfs_proc_stat_read(pid, &process))
        return false;
    *parent_out = process.parent;
    return process.state != PFS_PROC_STOPPED;
}

/* Stop the process if it is the server or its child. One that somebody else has stopped stays so.
 * The guard is told first, since we may die at any moment. */
static int stop(struct pfs_server_pause *p, pid_t pid)
{
    pid_t parent, *pids;

    if (!runs(pid, &parent) || (pid != p->server && parent != p->server))
        return 0;
    pids = reallocarray(p->pids, p->n + 1, sizeof(*pids));
    if (!pids)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    p->pids = pids;
    if (write(p->fds[1], &pid, sizeof(pid)) != sizeof(pid))
        return pfs_fail_errno(errno, "can't pause so many processes");
    if (kill(pid, SIGSTOP) == 0)
        p->pids[p->n++] = pid;
    return 0;
}

static void signal_all(const struct pfs_server_pause *p, int signal)
{
    for (unsigned i = 0; i < p->n; i++)
        kill(p->pids[i], signal);
}

/* Wait until `agent` has died or is stopped, and continue the processes that the pipe names. */
static _Noreturn void guard(pid_t agent, int fd)
{
    struct pollfd hung_up = {.fd = fd};
    pid_t pid;

    while (poll(&hung_up, 1, GUARD_POLL_MS) <= 0 && runs(agent, &pid))
        continue;
    while (read(fd, &pid, sizeof(pid)) == sizeof(pid))
        kill(pid, SIGCONT);
    _exit(0);
}

static int start_guard(struct pfs_server_pause *p)
{
    const pid_t agent = getpid();
    pid_t pid;

    if (pipe2(p->fds, O_CLOEXEC | O_NONBLOCK) != 0)
        return pfs_fail_errno(errno, "pipe");
    /* Signals for our whole process group must not reach the guard. */
    pid = pfs_detach(&(struct pfs_detach){
        .what = "fork", .inherit = PFS_INHERIT_SIGNALS, .keep_fds = &p->fds[0], .n_keep_fds = 1});
    if (pid == 0)
        guard(agent, p->fds[0]);
    if (pid < 0) {
        close(p->fds[0]);
        close(p->fds[1]);
        return pid;
    }
    p->guard = pid;
    return 0;
}

/* A process stops only when it has finished its system call. */
static int await_stop(const struct pfs_server_pause *p, pid_t pid)
{
    struct pfs_proc_stat process;
    int err = 0;

    while (!err && pfs_proc_stat_read(pid, &process) && process.state != PFS_PROC_STOPPED &&
           process.state != PFS_PROC_ZOMBIE) {
        (void)poll(NULL, 0, STOP_POLL_MS);
        err = pfs_server_pause_has_lapsed(p) ? pfs_fail(PFS_EAGAIN, "the server was resumed")
                                             : pfs_canceled();
    }
    return err;
}

/* Each child of the postmaster has a session of its own, so no one signal reaches them all. */
static int stop_children(struct pfs_server_pause *p)
{
    struct pfs_proc_list processes = pfs_proc_list_processes();
    int err = processes.dir ? 0 : pfs_fail_errno(errno, "/proc");

    for (pid_t pid; !err && pfs_proc_list_next(&processes, &pid);)
        if (pid != p->server)
            err = stop(p, pid);
    pfs_proc_list_close(&processes);
    return err;
}

/* The postmaster comes first, so that it starts no more processes. */
static int stop_postmaster(struct pfs_server_pause *p, pid_t server)
{
    int err;

    p->server = server;
    err = start_guard(p);
    return err ? err : stop(p, server);
}

int pfs_server_pause(struct pfs_server_pause *p, pid_t server)
{
    const int err = stop_postmaster(p, server);

    return err ? err : stop_children(p);
}

int pfs_server_pause_and_wait(struct pfs_server_pause *p, pid_t server)
{
    int err = stop_postmaster(p, server);

    if (!err)
        err = await_stop(p, server);
    if (!err)
        err = stop_children(p);
    for (unsigned i = 0; i < p->n && !err; i++)
        err = await_stop(p, p->pids[i]);
    return err;
}

bool pfs_server_pause_has_lapsed(const struct pfs_server_pause *p)
{
    return p->guard && pfs_child_has_ended(p->guard);
}

void pfs_server_resume(struct pfs_server_pause *p, int signal)
{
    if (signal)
        signal_all(p, signal);
    signal_all(p, SIGCONT);
    if (p->guard) {
        kill(p->guard, SIGKILL);
        waitpid(p->guard, NULL, 0);
        close(p->fds[0]);
        close(p->fds[1]);
    }
    free(p->pids);
    *p = (struct pfs_server_pause){0};
}
