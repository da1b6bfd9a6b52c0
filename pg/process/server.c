#include "pg/process/server.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/log_file.h"
#include "base/notice.h"
#include "base/path.h"
#include "base/proc_stat.h"
#include "base/progress.h"
#include "fs/postgres/redo/redo_channel.h"
#include "pg/cluster/owner.h"
#include "pg/process/startup_error.h"
#include "pg/sandbox/isolation.h"

#define COLLECTOR_MS 10000 /* for the logging collector of a server that has failed to start */

/* --- start ------------------------------------------------------------------------------------ */

int pfs_pg_server_lock(const struct pfs_pg_cluster *c, int *fd)
{
    struct pfs_progress progress;
    int err = 0;

    *fd = open(c->data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*fd < 0)
        return pfs_fail_errno(errno, "%s", c->data);
    pfs_progress_start(&progress, true);
    while (!err && flock(*fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        pfs_progress_waiting(&progress,
                             "another command that is starting this server, or keeping it warm");
        pfs_pg_pause();
        err = pfs_canceled();
    }
    pfs_progress_clear(&progress);
    return err;
}

/* When postmaster.pid was last changed, or 0. */
static uint64_t pid_file_ns(const char *data)
{
    struct stat st;

    if (lstat(pfs_path("%s/postmaster.pid", data).s, &st) != 0)
        return 0;
    return (uint64_t)st.st_ctim.tv_sec * PFS_NS_PER_S + (uint64_t)st.st_ctim.tv_nsec;
}

struct server_setup {
    int token_fd;
    bool disables_libpq, refuses_connections;
};

/* libpq makes no connection whose service it can't find, and quotes the name in its error. */
static bool disable_libpq(void)
{
    return setenv("PGSERVICE", "none: this copy connects only with --foreign-servers", 1) == 0 &&
           setenv("PGSERVICEFILE", "/dev/null", 1) == 0 &&
           setenv("PGSYSCONFDIR", "/dev/null", 1) == 0;
}

static const char *become_server(void *ctx)
{
    const struct server_setup *setup = ctx;

    if (setup->disables_libpq && !disable_libpq())
        return "setting its environment";
    /* EINVAL: the kernel has no seccomp filters. A rehearsal then runs only with its guard off. */
    if (setup->refuses_connections && !pfs_pg_isolation_refuse_connections() && errno != EINVAL)
        return "keeping it from other servers";
    umask(077);
    if (setup->token_fd > 0)
        (void)ioctl(setup->token_fd, PFS_IOCTL_REDO_CLAIM);
    return NULL;
}

int pfs_pg_server_trim_log(const struct pfs_pg_cluster *c, const char *log_dir)
{
    int fd, err;

    pfs_pg_owner_begin(c);
    err = pfs_pg_open_as_owner(log_dir, PFS_PG_SERVER_LOG, O_RDWR, &fd);
    pfs_pg_owner_end();
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if (pfs_log_file_trim(fd) != 0)
        err = pfs_fail_errno(errno, "trimming %s/" PFS_PG_SERVER_LOG, log_dir);
    close(fd);
    return err;
}

int pfs_pg_server_spawn(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                        const char *log_dir, bool dies_with_parent, struct pfs_pg_child *out)
{
    const struct pfs_path program = pfs_path("%s/postgres", c->bindir);
    const struct pfs_path config = pfs_path("config_file=%s", c->config);
    const char *args[6 + 2 * PFS_PG_SETTINGS_MAX] = {program.s, "-D", c->data, "-c", config.s};
    struct server_setup setup = {.token_fd = c->sandbox.is_token ? c->sandbox.pin : 0,
                                 .disables_libpq = c->sandbox.network <= 0 &&
                                                   pfs_pg_settings_find(s, PFS_PG_NO_LIBPQ)};
    struct pfs_child child = {.args = args,
                              .dir = "/",
                              .in = PFS_CHILD_NULL,
                              .fourth = c->sandbox.pin,
                              .group = PFS_CHILD_OWN_SESSION,
                              .death_signal = dies_with_parent ? SIGQUIT : 0,
                              .prepare = become_server,
                              .ctx = &setup};
    int err;

    /* Older versions connect a socket to their own statistics collector. */
    setup.refuses_connections = setup.disables_libpq && atoi(c->version) >= 15;
    pfs_pg_owner_begin(c);
    err =
        pfs_pg_open_as_owner(log_dir, PFS_PG_SERVER_LOG, O_RDWR | O_CREAT | O_APPEND, &out->log_fd);
    pfs_pg_owner_end();
    if (err)
        return pfs_context(err, "the server's log");
    (void)pfs_log_file_trim(out->log_fd); /* a long log is no reason not to start */
    out->log_start = lseek(out->log_fd, 0, SEEK_END);
    for (unsigned i = 0; i < s->n; i++) {
        args[5 + 2 * i] = "-c";
        args[6 + 2 * i] = s->all[i];
    }
    child.out = child.err = out->log_fd;
    out->old_file_ns = pid_file_ns(c->data);
    err = pfs_pg_owner_start(c, pfs_pg_server_stale_pid(c).s, &child);
    out->pid = child.pid;
    out->promotes = false;
    out->replay = (struct pfs_pg_replay){0};
    if (err)
        close(out->log_fd);
    return err;
}

/* The server may remove the file `promote` as soon as it has that name, before it is signaled. So
 * the file is made under another one. */
int pfs_pg_server_promote(const struct pfs_pg_cluster *c, pid_t server)
{
    bool is_standby;
    int err = pfs_check_exists(c->data, "standby.signal", &is_standby);

    if (is_standby && (err = pfs_pg_replace_as_owner(c, "promote", "")) == 0)
        kill(server, SIGUSR1); /* as pg_ctl does */
    return err;
}

bool pfs_pg_server_is_ready(const char *data, const struct pfs_pg_child *child,
                            struct pfs_pg_server *out)
{
    /* Check this before reading the pid file, so that the old file isn't taken for the new one. */
    const bool is_old = child->old_file_ns && pid_file_ns(data) == child->old_file_ns;

    pfs_pg_server_inspect(data, out);
    return !is_old && out->pid == child->pid && out->ready;
}

static void show_start(const struct pfs_pg_child *child, struct pfs_progress *progress)
{
    struct pfs_path replay;

    if (!pfs_progress_is_waiting_due(progress))
        return;
    if (pfs_pg_replay_say(&child->replay, child->pid, &replay))
        pfs_progress_waiting(progress, pfs_path("Postgres to %s", replay.s).s);
    else
        pfs_progress_waiting(progress, "Postgres to start and recover");
}

static int wait_for(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                    struct pfs_progress *progress, struct pfs_pg_server *out)
{
    bool has_asked = false;
    int status, err;

    for (;;) {
        /* Check this before readiness, so that a ready standby isn't taken for a promoted
         * server. */
        const bool stands_by = child->promotes && pfs_pg_data_is_standby(c->data);
        const bool is_ready = pfs_pg_server_is_ready(c->data, child, out);

        if (is_ready && !stands_by)
            return 0;
        if (is_ready && !has_asked) {
            if ((err = pfs_pg_server_promote(c, child->pid))) {
                (void)!pfs_pg_server_stop(child->pid, SIGQUIT, 60);
                return err;
            }
            has_asked = true;
        }
        if (waitpid(child->pid, &status, WNOHANG) == child->pid)
            return pfs_pg_startup_error(c, child, COLLECTOR_MS, "Postgres did not start; it said:");
        if (pfs_is_canceled())
            return 1;
        show_start(child, progress);
        pfs_pg_pause();
    }
}

int pfs_pg_server_wait(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                       struct pfs_pg_server *out)
{
    struct pfs_progress progress;
    int err;

    pfs_progress_start(&progress, true);
    err = wait_for(c, child, &progress, out);
    pfs_progress_clear(&progress);
    close(child->log_fd);
    return err;
}

int pfs_pg_server_wait_fully(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                             struct pfs_pg_server *out)
{
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_ALL);
    const int err = pfs_pg_server_wait(c, child, out);

    pfs_cancel_restore(ignored);
    return err;
}

/* --- stop ------------------------------------------------------------------------------------- */

/* Whether a process has ended. A zombie with another parent counts as ended. Our own child may look
 * like one while some of its threads still wait in the kernel. */
static bool is_gone(pid_t pid)
{
    const pid_t reaped = waitpid(pid, NULL, WNOHANG);
    struct pfs_proc_stat process;

    if (reaped >= 0)
        return reaped == pid;
    if (!pfs_proc_stat_read(pid, &process))
        return errno == ENOENT || errno == ESRCH;
    return process.state == PFS_PROC_ZOMBIE || process.state == PFS_PROC_DEAD;
}

int pfs_pg_server_shut_down(pid_t pid, int signal)
{
    /* A server that `pagefs ha` has paused must not write, as a clean shutdown would. */
    const bool resumes = signal != SIGINT && signal != SIGTERM;

    if (pid > 0 && (kill(pid, signal) || (resumes && kill(pid, SIGCONT))) && errno != ESRCH)
        return pfs_fail_errno(errno, "stopping process %d", (int)pid);
    return 0;
}

int pfs_pg_server_stop(pid_t pid, int signal, unsigned seconds)
{
    const uint64_t deadline = pfs_mono_ns() + seconds * PFS_NS_PER_S;
    struct pfs_progress progress;
    const int err = pfs_pg_server_shut_down(pid, signal);
    bool gone;

    if (err || pid <= 0)
        return err;
    pfs_progress_start(&progress, true);
    while (!(gone = is_gone(pid)) && pfs_mono_ns() <= deadline) {
        pfs_progress_waiting(&progress, "the server to save its data and exit");
        pfs_pg_pause();
    }
    pfs_progress_clear(&progress);
    return gone ? 0
                : pfs_fail(PFS_EBUSY, "process %d has not exited after %u seconds", (int)pid,
                           seconds);
}

int pfs_pg_server_end(pid_t pid, int signal, unsigned seconds)
{
    int err = pfs_pg_server_stop(pid, signal, seconds);

    if (err == PFS_EBUSY && signal != SIGQUIT)
        err = pfs_pg_server_stop(pid, SIGQUIT, seconds);
    return err == PFS_EBUSY ? pfs_pg_server_stop(pid, SIGKILL, seconds) : err;
}
