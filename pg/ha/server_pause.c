#include "pg/ha/server_pause.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/path.h"

/* Whether the process is the server or its child. One that somebody else has stopped stays so. */
static bool belongs(pid_t pid, pid_t server)
{
    FILE *f = fopen(pfs_path("/proc/%d/stat", (int)pid).s, "re");
    int parent = 0;
    char state = 'T';

    if (!f)
        return false;
    (void)!fscanf(f, "%*d (%*[^)]) %c %d", &state, &parent);
    fclose(f);
    return state != 'T' && (pid == server || parent == server);
}

static int stop(struct pfs_server_pause *p, pid_t pid)
{
    pid_t *pids;

    if (!belongs(pid, p->server))
        return 0;
    pids = reallocarray(p->pids, p->n + 1, sizeof(*pids));
    if (!pids)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    p->pids = pids;
    if (kill(pid, SIGSTOP) == 0)
        p->pids[p->n++] = pid;
    return 0;
}

static void signal_all(const struct pfs_server_pause *p, int signal)
{
    for (unsigned i = 0; i < p->n; i++)
        kill(p->pids[i], signal);
}

static int start_guard(struct pfs_server_pause *p)
{
    int fds[2], errnum;
    pid_t pid;
    char byte;

    if (pipe2(fds, O_CLOEXEC) != 0)
        return pfs_fail_errno(errno, "pipe");
    pid = fork();
    if (pid == 0) {
        dup2(fds[0], STDIN_FILENO);
        closefrom(STDOUT_FILENO);
        while (read(STDIN_FILENO, &byte, 1) < 0 && errno == EINTR)
            continue;
        signal_all(p, SIGCONT);
        _exit(0);
    }
    errnum = errno;
    close(fds[0]);
    if (pid < 0) {
        close(fds[1]);
        return pfs_fail_errno(errnum, "fork");
    }
    p->guard = pid;
    p->fd = fds[1];
    return 0;
}

/* Each child of the postmaster has a session of its own, so no one signal reaches them all. */
int pfs_server_pause(struct pfs_server_pause *p, pid_t server)
{
    const struct dirent *entry;
    DIR *dir = opendir("/proc");
    int err;

    p->server = server;
    if (!dir)
        return pfs_fail_errno(errno, "/proc");
    err = stop(p, server); /* first, so that it starts no more */
    while (!err && (entry = readdir(dir)))
        if (atoi(entry->d_name) > 0 && atoi(entry->d_name) != server)
            err = stop(p, atoi(entry->d_name));
    closedir(dir);
    return err ? err : start_guard(p);
}

void pfs_server_resume(struct pfs_server_pause *p, int signal)
{
    if (signal)
        signal_all(p, signal);
    signal_all(p, SIGCONT);
    if (p->guard) {
        kill(p->guard, SIGKILL);
        waitpid(p->guard, NULL, 0);
        close(p->fd);
    }
    free(p->pids);
    *p = (struct pfs_server_pause){0};
}
