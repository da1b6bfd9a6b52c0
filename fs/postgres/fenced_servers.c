#include "fs/postgres/fenced_servers.h"

#include <dirent.h>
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
static bool stop_process(int proc, const char *pid, uint32_t branch)
{
    const int process = openat(proc, pid, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool found;

    if (process < 0)
        return false;
    found = is_postgres(process) && works_in(process, branch);
    if (found && syscall(SYS_pidfd_send_signal, process, SIGQUIT, NULL, 0) != 0 && errno != ESRCH)
        pfs_log_error("mount", "Postgres (process %s) has outdated data, but can't be stopped: %s",
                      pid, strerror(errno));
    close(process);
    return found;
}

static unsigned stop_all(uint32_t branch, bool is_dead)
{
    const struct dirent *entry;
    unsigned n = 0;
    DIR *proc;

    pthread_mutex_lock(&mu);
    proc = connection < 0 && !is_dead ? NULL : opendir("/proc");
    while (proc && (entry = readdir(proc)) != NULL)
        if (entry->d_name[0] >= '1' && entry->d_name[0] <= '9')
            n += stop_process(dirfd(proc), entry->d_name, branch);
    if (proc)
        closedir(proc);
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
