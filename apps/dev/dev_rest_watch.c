#include "apps/dev/dev_rest_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/detach.h"
#include "pg/cluster/owner.h"
#include "pg/policy/rest_checkpoint.h"
#include "pg/sql/sql.h"

#define PROCESS_NAME "pagefs-rest"

struct rest_watch {
    struct pfs_pg_cluster cluster; /* first, since that is what the child is given */
    struct pfs_pg_server server;
    int project_fd; /* the project's directory, for its lock */
    int pidfd;      /* of the server; -1 on old kernels */
};

static bool server_outlasts(const struct rest_watch *w, int wait_ms)
{
    struct pollfd end = {.fd = w->pidfd, .events = POLLIN};

    return poll(&end, 1, wait_ms) <= 0 && kill(w->server.pid, 0) == 0;
}

/* Files of the branch are opened only under the project's lock. So they never keep a command from
 * deleting the branch or unmounting the volume. */
static bool is_due(const struct rest_watch *w, struct pfs_pg_rest *rest)
{
    bool result;

    if (flock(w->project_fd, LOCK_EX | LOCK_NB) != 0)
        return false;
    result = server_outlasts(w, 0) && pfs_pg_rest_poll(rest, &w->cluster);
    (void)flock(w->project_fd, LOCK_UN);
    return result;
}

static _Noreturn void watch(const struct rest_watch *w)
{
    struct pfs_pg_rest rest = {0};

    (void)prctl(PR_SET_NAME, PROCESS_NAME);
    while (server_outlasts(w, PFS_PG_REST_MS + 1))
        if (is_due(w, &rest)) /* the server logs why a login fails */
            (void)!pfs_pg_sql_once(&w->cluster, &w->server, "checkpoint", NULL, 0);
    _exit(0);
}

static int fork_watcher(const struct pfs_pg_cluster *c)
{
    const struct rest_watch *w = (const struct rest_watch *)c;
    const pid_t child =
        pfs_detach(&(struct pfs_detach){.what = "starting " PROCESS_NAME,
                                        .keep_fds = (const int[]){w->project_fd, w->pidfd},
                                        .n_keep_fds = 2,
                                        .ignored_signal = SIGPIPE});

    if (child == 0)
        watch(w);
    return child < 0 ? child : 0;
}

int dev_rest_watch_start(const struct dev_project *p, const struct pfs_pg_started *at)
{
    struct rest_watch w = {.cluster = at->cluster, .server = at->server};
    int err;

    w.project_fd = open(p->dir.s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (w.project_fd < 0)
        return pfs_fail_errno(errno, "%s", p->dir.s);
    w.pidfd = (int)syscall(SYS_pidfd_open, w.server.pid, 0);
    err = pfs_pg_owner_run(&w.cluster, fork_watcher);
    pfs_close_quietly(w.pidfd);
    close(w.project_fd);
    return err;
}
