#include "fs/postgres/fenced_servers.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/log.h"
#include "base/proc_files.h"
#include "fs/tree/tree.h"

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static int connection = -1;           /* guarded by mu */
static unsigned dev_major, dev_minor; /* guarded by mu */

void pfs_fenced_servers_watch(int fuse_fd, const char *device)
{
    pthread_mutex_lock(&mu);
    connection = sscanf(device, "%u:%u", &dev_major, &dev_minor) == 2 ? fuse_fd : -1;
    pthread_mutex_unlock(&mu);
}

/* `process` is its directory in /proc. */
static bool is_postgres(int process)
{
    const int fd = openat(process, "comm", O_RDONLY | O_CLOEXEC);
    char name[32] = "";

    if (fd < 0)
        return false;
    (void)!read(fd, name, sizeof(name) - 1);
    close(fd);
    return strcmp(name, "postgres\n") == 0 || strcmp(name, "postmaster\n") == 0;
}

static bool works_in(int process, uint32_t branch)
{
    struct pollfd ended = {.fd = connection};
    struct statx st;

    if (statx(process, "cwd", AT_STATX_DONT_SYNC, STATX_INO, &st) != 0)
        return false;
    /* Once the connection has ended, the device number may be another mount's. */
    return st.stx_dev_major == dev_major && st.stx_dev_minor == dev_minor &&
           (branch == 0 || pfs_st_ino_branch(st.stx_ino) == branch) && poll(&ended, 1, 0) == 0;
}

bool pfs_postgres_works_in(int process, uint32_t branch)
{
    bool does;

    pthread_mutex_lock(&mu);
    does = connection >= 0 && is_postgres(process) && works_in(process, branch);
    pthread_mutex_unlock(&mu);
    return does;
}

/* The signal goes by the descriptor, so it can't hit another process that got the same number. */
static bool stop_process(pid_t pid, uint32_t branch)
{
    const int process = open(pfs_proc_path(pid, "").s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool found;

    if (process < 0)
        return false;
    found = is_postgres(process) && works_in(process, branch);
    if (found && syscall(SYS_pidfd_send_signal, process, SIGQUIT, NULL, 0) != 0 && errno != ESRCH)
        pfs_log_error("mount", "Postgres (process %d) has outdated data, but can't be stopped: %s",
                      (int)pid, strerror(errno));
    close(process);
    return found;
}

static unsigned stop_all(uint32_t branch, bool is_dead)
{
    struct pfs_proc_list processes = {0};
    unsigned n = 0;

    pthread_mutex_lock(&mu);
    if (connection >= 0 || is_dead)
        processes = pfs_proc_list_processes();
    for (pid_t pid; pfs_proc_list_next(&processes, &pid);)
        n += stop_process(pid, branch);
    pfs_proc_list_close(&processes);
    pthread_mutex_unlock(&mu);
    if (n > 0)
        pfs_log_warn("mount", "stopped Postgres (%u processes): it has lost its data directory", n);
    return n;
}

void pfs_fenced_servers_stop(uint32_t branch)
{
    (void)stop_all(branch, false);
}

unsigned pfs_fenced_servers_stop_dead(const char *device)
{
    pfs_fenced_servers_watch(-1, device);
    return stop_all(0, true);
}
