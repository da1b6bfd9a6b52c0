#include "apps/dev/address/dev_foreground.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "apps/dev/address/dev_address.h"
#include "base/beneath.h"
#include "base/cancel.h"
#include "base/notice.h"
#include "pg/cluster/roles.h"
#include "pg/sql/commits.h"

#define TICK_MS      250
#define SERVERS_MAX  64
#define RECENT_BYTES (64 << 10) /* of a log, in which a new server's first line is looked for */

/* --- health ----------------------------------------------------------------------------------- */

static bool is_served(const struct dev_project *p, const char *worktree)
{
    return dev_lock_holder(p->dir.s, dev_address_lock(worktree).s) != 0;
}

/* The kernel may still know a dead mount's names, but it asks for its free space each time. */
static int check_processes(const struct dev_project *p)
{
    struct statfs st;

    if (!is_served(p, p->worktree))
        return pfs_fail(PFS_EIO, "the address isn't served: run `pagefs dev up`");
    if (statfs(p->mount.s, &st) != 0 || !pfs_exists(p->mount.s, "branches"))
        return pfs_fail(PFS_EIO, "the volume isn't mounted: run `pagefs dev up`");
    return 0;
}

/* All databases have the import's superuser. */
static int check_commits(const struct dev_project *p, const struct pfs_dev_address *address)
{
    struct pfs_pg_cluster import = {0};
    struct pfs_pg_password password;
    struct pfs_pg_session *s = NULL;
    int err = pfs_pg_cluster_find(dev_root(p, PFS_DEV_IMPORTED).s, "data", &import);
    const struct pfs_pg_role superuser = pfs_pg_role_choose(&import, true);

    dev_forget_environment();
    if (!err)
        err = dev_address_password(address, superuser.name, &password);
    if (!err)
        err = pfs_pg_sql_open_as(&import, dev_address_host(address),
                                 pfs_path("%u", (unsigned)address->port).s, superuser.name,
                                 password.s, "template1", &s);
    if (!err)
        err = pfs_pg_commits_check(s);
    pfs_pg_sql_close(&s);
    return err;
}

int dev_health_check(void)
{
    struct dev_project p;
    int err = dev_project_find(&p);

    if (!err)
        err = check_processes(&p);
    if (!err && dev_disk_is_full(&p))
        err = pfs_fail(PFS_ENOSPC, DEV_FULL_DISK);
    if (!err)
        err = pfs_dev_state_read(p.dir.s, &p.state);
    if (!err && !dev_address(&p))
        err = pfs_fail(PFS_ENOENT, "this worktree has no address: run `pagefs dev up`");
    if (!err)
        err = check_commits(&p, dev_address(&p));
    return dev_project_close(&p, err);
}

/* --- logs ------------------------------------------------------------------------------------- */

struct server_log {
    uint64_t pid;
    off_t copied;
};

struct watching {
    struct dev_project project;         /* never open */
    off_t mount_copied, address_copied; /* bytes of their logs */
    struct server_log servers[SERVERS_MAX];
    unsigned n_servers;
};

/* No log stays open, since that would keep its branch busy. */
static void copy_log(const char *dir, const char *name, off_t *copied)
{
    const int fd = pfs_beneath_open_in(dir, name, O_RDONLY);
    char text[8192];
    struct stat st;
    ssize_t len;

    if (fd < 0)
        return;
    if (fstat(fd, &st) == 0 && st.st_size < *copied) /* it has begun anew */
        *copied = 0;
    while (!pfs_is_canceled() && (len = pread(fd, text, sizeof(text), *copied)) > 0) {
        fwrite(text, 1, (size_t)len, stderr);
        *copied += len;
    }
    close(fd);
}

/* A log also has the lines of earlier servers, even those of the branch's parent. Find the line
 * with which the last one has begun; failing that, all recent lines are its own. */
static off_t find_last_start(const char *data)
{
    static char text[RECENT_BYTES + 1];
    const int fd = pfs_beneath_open_in(data, PFS_PG_SERVER_LOG, O_RDONLY);
    const char *start = text;

    if (fd < 0)
        return 0;
    const off_t size = lseek(fd, 0, SEEK_END);
    const off_t from = size > RECENT_BYTES ? size - RECENT_BYTES : 0;
    const ssize_t len = pread(fd, text, RECENT_BYTES, from);

    close(fd);
    text[len > 0 ? len : 0] = '\0';
    for (char *rest = text; rest;) {
        const char *line = strsep(&rest, "\n");

        if (strstr(line, "starting PostgreSQL"))
            start = line;
    }
    return from + (start - text);
}

static struct server_log find_log(const struct watching *w, uint64_t pid, const char *data)
{
    for (unsigned i = 0; i < w->n_servers; i++)
        if (w->servers[i].pid == pid)
            return w->servers[i];
    return (struct server_log){pid, find_last_start(data)};
}

/* Whether this worktree's address has a server on that database, which `dev url` hasn't pinned. */
static bool has_our_server(const struct dev_project *p, const struct pfs_dev_record *r)
{
    return strcmp(r->on_demand.worktree, p->worktree) == 0 && kill((pid_t)r->on_demand.pid, 0) == 0;
}

static void copy_server_logs(struct watching *w)
{
    struct server_log now[SERVERS_MAX];
    struct pfs_dev_state state;
    unsigned n = 0;

    if (pfs_dev_state_read(w->project.dir.s, &state))
        return;
    for (const struct pfs_dev_record *r = state.records; r && n < SERVERS_MAX; r = r->next) {
        if (!has_our_server(&w->project, r))
            continue;
        const struct pfs_path data =
            pfs_path("%s/data", dev_root(&w->project, r->on_demand.branch).s);

        now[n] = find_log(w, r->on_demand.pid, data.s);
        copy_log(data.s, PFS_PG_SERVER_LOG, &now[n++].copied);
    }
    memcpy(w->servers, now, n * sizeof(*now));
    w->n_servers = n;
    pfs_dev_state_release(&state);
}

/* --- the process ------------------------------------------------------------------------------ */

/* A command that has the project locked may be replacing the address, or a branch. */
static int tick(struct watching *w)
{
    const struct dev_project *p = &w->project;
    const int fd = open(p->dir.s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int err = 0;

    if (fd < 0)
        return pfs_fail_errno(errno, "%s", p->dir.s);
    const bool is_quiet = flock(fd, LOCK_EX | LOCK_NB) == 0;

    if (is_quiet)
        err = check_processes(p);
    close(fd); /* before any output, which may block */
    copy_log(p->dir.s, "log", &w->mount_copied);
    copy_log(p->dir.s, pfs_path("%s.log", dev_address_lock(p->worktree).s).s, &w->address_copied);
    if (is_quiet && !err)
        copy_server_logs(w);
    return err;
}

static int watch(struct watching *w)
{
    int err = 0;

    while (!err && !pfs_is_canceled()) {
        err = tick(w);
        (void)poll(NULL, 0, TICK_MS);
        while (waitpid(-1, NULL, WNOHANG) > 0) /* the first server and address are our children */
            continue;
    }
    return err;
}

static int stop_worktree(struct dev_project *p)
{
    bool is_shared = false;
    int err = dev_address_stop(p, p->worktree);

    for (size_t i = 0; i < p->state.n_addresses; i++)
        is_shared |= is_served(p, p->state.addresses[i].worktree);
    if (!err && !is_shared)
        return dev_stop_all(p);
    for (const struct pfs_dev_record *r = p->state.records; !err && r; r = r->next)
        if (has_our_server(p, r))
            err = dev_server_stop(p, r->on_demand.branch);
    if (!err)
        pfs_notice("the volume stays mounted for another worktree");
    return err;
}

/* Returns `failed` if that is an error. A second signal must not cut this short. */
static int shut_down(int failed)
{
    const struct pfs_error why = pfs_err_save();
    struct dev_project p;
    sigset_t signals;
    int err;

    pfs_cancel_signal_set(&signals);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    pfs_cancel_forget_signal();
    err = dev_project_open(&p, false);
    if (!err)
        err = stop_worktree(&p);
    err = dev_project_close(&p, err);
    return failed ? pfs_err_restore(failed, &why) : err;
}

int dev_foreground(int (*up)(void *ctx), void *ctx)
{
    static struct watching w;
    const struct dev_project *p = &w.project;
    int lock_fd, err = dev_project_find(&w.project);
    const struct pfs_path lock = pfs_path("foreground-%s", p->worktree);

    if (err)
        return err;
    if (dev_lock_holder(p->dir.s, lock.s))
        return pfs_fail(PFS_EBUSY, "another `pagefs dev up --foreground` serves this worktree");
    const bool was_mounted = pfs_exists(p->mount.s, "branches");

    pfs_cancel_on_signals();
    signal(SIGPIPE, SIG_IGN); /* a Ctrl-C also ends the reader of our output */
    err = up(ctx);
    if (err) /* leave things as they were */
        return was_mounted ? err : shut_down(err);
    err = dev_lock_take(p->dir.s, lock.s, &lock_fd);
    if (err)
        return err;
    err = shut_down(watch(&w));
    close(lock_fd);
    return err;
}
