#include "pg/policy/keep_warm.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/detach.h"
#include "base/notice.h"
#include "base/proc_files.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/policy/keep_warm_session.h"

#define KEEPER_NAME  "pagefs-warm"
#define FIRST_STEPS  2 /* each catches up with what was written during the last checkpoint */
#define RETRY_MIN_MS 500
#define RETRY_MAX_MS 30000

/* --- its files -------------------------------------------------------------------------------- */

static uint64_t choose_limit(const struct pfs_pg_cluster *c, const char *branch, uint64_t given)
{
    const uint64_t bytes = given ? given : pfs_pg_warm_limit(c, branch);

    return bytes ? bytes : PFS_PG_WARM_BYTES;
}

int pfs_pg_warm_save(const struct pfs_pg_cluster *c, const char *branch, uint64_t *limit_bytes)
{
    *limit_bytes = choose_limit(c, branch, *limit_bytes);
    return pfs_pg_warm_record(c, branch, *limit_bytes);
}

/* The cluster's owner may have written any id into the file. name: NULL for any. */
static bool is_process(const struct pfs_pg_cluster *c, pid_t pid, const char *name)
{
    return pfs_proc_belongs_to(pid, c->uid) && (!name || strcmp(pfs_proc_name(pid).s, name) == 0);
}

/* The keeper of this server, or 0; and its backend, or 0. */
static pid_t find_keeper(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                         pid_t *backend)
{
    int of = 0, keeper = 0, serving = 0;
    FILE *f;

    *backend = 0;
    if (!server->pid || pfs_pg_read_as_owner(c->data, PFS_PG_WARM_PIDS, &f))
        return 0;
    if (fscanf(f, "%d %d %d", &of, &keeper, &serving) != 3 || of != server->pid ||
        !is_process(c, keeper, KEEPER_NAME))
        keeper = 0;
    fclose(f);
    if (keeper && is_process(c, serving, NULL))
        *backend = serving;
    return keeper;
}

pid_t pfs_pg_warm_backend(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server)
{
    pid_t backend;

    (void)find_keeper(c, server, &backend);
    return backend;
}

/* --- the keeper's process --------------------------------------------------------------------- */

struct job {
    struct pfs_pg_cluster cluster; /* first, since that is what the child is given */
    struct pfs_pg_server server;
    uint64_t limit_bytes;
    int lock; /* from pfs_pg_server_lock() */
};

/* How the keeper's first steps went. */
struct report {
    int err;
    char why[1024];
};

static int write_pids(const struct job *j, pid_t backend)
{
    return pfs_pg_replace_as_owner(
        &j->cluster, PFS_PG_WARM_PIDS,
        pfs_path("%d %d %d\n", (int)j->server.pid, (int)getpid(), (int)backend).s);
}

static int begin_session(const struct job *j, struct pfs_pg_keeper *k)
{
    int err = pfs_pg_keeper_open(&j->cluster, &j->server, j->limit_bytes, k);

    for (unsigned i = 0; i < FIRST_STEPS && !err; i++)
        err = pfs_pg_keeper_step(k);
    return err ? err : write_pids(j, k->backend);
}

/* Wait, and return whether the server still runs. Old kernels have no pidfd; it is -1 then. */
static bool server_outlasts(const struct job *j, int pidfd, unsigned wait_ms)
{
    struct pollfd end = {.fd = pidfd, .events = POLLIN};

    return poll(&end, 1, (int)wait_ms) <= 0 && kill(j->server.pid, 0) == 0;
}

/* A session ends when a backend crashes, or a user ends it. The server logs why a new one fails.
 * Logging in reads files, so that isn't tried while the server is shutting down. */
static void keep(const struct job *j, struct pfs_pg_keeper *k)
{
    const int pidfd = (int)syscall(SYS_pidfd_open, j->server.pid, 0);
    unsigned retry_ms = 0;
    int err = 0;

    while (server_outlasts(j, pidfd, k->session ? k->wait_ms : retry_ms)) {
        if (k->session)
            err = pfs_pg_keeper_step(k);
        else if (pfs_pg_conninfo_is_ready(pfs_pg_conninfo_local(&j->server).s))
            err = begin_session(j, k);
        if (err)
            pfs_pg_sql_close(&k->session);
        retry_ms = err ? (unsigned)pfs_min64(2 * retry_ms + RETRY_MIN_MS, RETRY_MAX_MS) : 0;
    }
}

/* It shares the command's lock until it has left its id, so the next command finds it, even if
 * this one is killed. */
static _Noreturn void keeper_main(const struct job *j, int report_fd)
{
    static struct pfs_pg_keeper k; /* too large for a stack */
    struct report r = {0};

    (void)prctl(PR_SET_NAME, KEEPER_NAME);
    r.err = write_pids(j, 0);
    close(j->lock);
    if (r.err || (r.err = begin_session(j, &k)))
        snprintf(r.why, sizeof(r.why), "%s", pfs_err_message());
    (void)!write(report_fd, &r, sizeof(r));
    close(report_fd);
    if (!r.err)
        keep(j, &k);
    pfs_pg_sql_close(&k.session);
    _exit(0);
}

static int fork_keeper(const struct pfs_pg_cluster *c)
{
    const struct job *j = (const struct job *)c;
    struct report r;
    int ends[2], err;
    pid_t child;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return pfs_fail_errno(errno, "creating a pipe");
    child = pfs_detach(&(struct pfs_detach){.what = "starting its keeper",
                                            .keep_fds = (const int[]){ends[1], j->lock},
                                            .n_keep_fds = 2,
                                            .ignored_signal = SIGPIPE});
    if (child == 0)
        keeper_main(j, ends[1]);
    err = child < 0 ? child : 0;
    close(ends[1]);
    if (!err && read(ends[0], &r, sizeof(r)) != sizeof(r))
        err = pfs_fail(PFS_ECANCELED, "its keeper was stopped, maybe by another such command");
    else if (!err && r.err)
        err = pfs_fail(r.err, "%.1000s", r.why);
    close(ends[0]);
    return err;
}

/* --- on and off ------------------------------------------------------------------------------- */

/* The caller closes *lock in any case. */
static int end_keeper(const struct pfs_pg_cluster *c, int *lock, struct pfs_pg_server *server)
{
    const int err = pfs_pg_server_lock(c, lock);
    pid_t keeper, backend;

    if (err)
        return err;
    pfs_pg_server_inspect(c->data, server);
    keeper = find_keeper(c, server, &backend);
    return keeper ? pfs_pg_server_stop(keeper, SIGKILL, 60) : 0;
}

int pfs_pg_warm_on(const struct pfs_pg_cluster *c, const char *branch, uint64_t *limit_bytes,
                   struct pfs_pg_server *server)
{
    struct job j = {.cluster = *c};
    int err = end_keeper(c, &j.lock, &j.server);

    j.limit_bytes = choose_limit(c, branch, *limit_bytes);
    if (!err && j.server.pid)
        err = pfs_pg_owner_run(&j.cluster, fork_keeper);
    if (!err)
        err = pfs_pg_warm_save(c, branch, limit_bytes);
    pfs_close_quietly(j.lock);
    *server = j.server;
    return err;
}

int pfs_pg_warm_off(const struct pfs_pg_cluster *c, const char *branch)
{
    struct pfs_pg_server server;
    int lock, err = end_keeper(c, &lock, &server);

    if (!err)
        err = pfs_pg_warm_record(c, branch, 0);
    if (!err)
        err = pfs_pg_remove_as_owner(c, PFS_PG_WARM_PIDS);
    pfs_close_quietly(lock);
    return err;
}

pid_t pfs_pg_warm_resume(const struct pfs_pg_cluster *c, const char *volume, const char *branch,
                         const char *pgdata, bool waits)
{
    const struct pfs_path data = pfs_path("/%s", pgdata + strspn(pgdata, "/"));
    struct pfs_child child = {
        .args = PFS_ARGS(PFS_SELF, "pg", "keep-warm", "-V", volume, "-D", data.s, "--", branch),
        .in = PFS_CHILD_NULL,
        .out = STDERR_FILENO,
        .death_signal = SIGTERM};

    if (!pfs_pg_warm_limit(c, branch))
        return 0;
    if (!(waits ? pfs_pg_run_tool(NULL, child.args) : pfs_child_start(&child)))
        return child.pid;
    pfs_notice("The server is running, but isn't kept warm.");
    return 0;
}
