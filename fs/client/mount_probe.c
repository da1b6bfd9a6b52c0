#include "fs/client/mount_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define SILENT_MS 5000

/* In a child, which holds the pipe until the mount has answered or failed. It keeps no other
 * descriptor, because it may outlive us: a request that a daemon has read can't be killed. */
static _Noreturn void ask(const char *dir, int pipe_fd)
{
    struct statfs sf;

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(pipe_fd, 0);
    close_range(1, ~0U, 0);
    (void)statfs(dir, &sf);
    _exit(0);
}

bool pfs_mount_is_silent(const struct pfs_mount_entry *entry)
{
    static _Thread_local char last_silent[32]; /* its device */
    int ends[2], ready = 1;
    pid_t child;

    if (strcmp(entry->device, last_silent) == 0)
        return true;
    if (pipe2(ends, O_CLOEXEC) != 0)
        return false;
    child = fork();
    if (child == 0)
        ask(entry->dir, ends[1]);
    close(ends[1]);
    if (child > 0) {
        do
            ready = poll(&(struct pollfd){.fd = ends[0]}, 1, SILENT_MS);
        while (ready < 0 && errno == EINTR);
        kill(child, SIGKILL);
        waitpid(child, NULL, ready > 0 ? 0 : WNOHANG);
    }
    close(ends[0]);
    if (ready == 0)
        snprintf(last_silent, sizeof(last_silent), "%s", entry->device);
    return ready == 0;
}
