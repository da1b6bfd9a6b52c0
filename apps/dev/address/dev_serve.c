/* The proxy process that serves a worktree's address (dev_address.h). It knows little of git and of
 * the volume. When git's files have changed, or a client needs a server, a child process finds the
 * right server as any command would. Meanwhile the proxy (switchboard.h) buffers what clients send.
 * The child's result is used only if git's files haven't changed since the child started.
 *
 * The child prints "PID BRANCH", where PID is 0 if no server runs. If it has woken a server, a
 * second line names that server's superuser. If the child fails, it prints the reason. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>

#include "apps/dev/address/dev_address.h"
#include "apps/dev/address/dev_evict.h"
#include "apps/dev/address/dev_image.h"
#include "apps/dev/address/switchboard.h"
#include "apps/dev/git/dev_git.h"
#include "apps/dev/git/git_stamp.h"
#include "base/beneath.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log_file.h"
#include "base/notice.h"
#include "base/process.h"
#include "net/address.h"
#include "pg/cluster/roles.h"
#include "pg/wake/activity.h"

#define TICK_MS     500
#define WATCHED_MAX 64

#define NO_DATABASE_HINT                                                                           \
    "If it was dropped by mistake, `pagefs dev log --since -1h` shows the point before that, and " \
    "`pagefs dev reset --from POINT` returns to it."

/* --- the child -------------------------------------------------------------------------------- */

/* A login that fails is for Postgres to report: the client may have come to create the database. */
static int wake(struct dev_project *p, struct dev_target *t, struct pfs_pg_started *at)
{
    int err = dev_target_provide(p, t, NULL);
    const struct pfs_dev_address *address = dev_address(p); /* NULL: the worktree has just gone */

    for (size_t i = 0; !err && address && i < address->roles.n; i++) {
        const char *role = address->roles.items[i];
        struct dev_database db = {.branch = t->branch, .role = pfs_path("%s", role)};

        err = dev_database_start(p, &db);
        if (err && db.at.server.pid && !dev_disk_is_full(p)) {
            pfs_notice("%s", pfs_err_message());
            err = 0;
        }
        if (!err)
            err = dev_login_by_socket(&db.at, role);
        *at = db.at;
    }
    return err;
}

int dev_resolve(bool wakes)
{
    struct pfs_pg_started at = {0};
    struct dev_project p;
    struct dev_target t;
    int err = dev_project_enter(&p);

    if (!err && !dev_address(&p))
        err = pfs_fail(PFS_ENOENT, "this worktree has no address: run `pagefs dev up`");
    if (!err)
        err = dev_target_find(&p, NULL, &t);
    if (!err && wakes)
        err = wake(&p, &t, &at);
    else if (!err && t.exists)
        dev_server_status(&p, t.branch.s, &at.server);
    err = dev_project_close(&p, err);
    if (err)
        printf("pagefs dev: %s", pfs_err_message());
    else
        printf("%d %s\n%s", (int)at.server.pid, t.branch.s,
               wakes ? pfs_pg_role_choose(&at.cluster, true).name : "");
    return err;
}

/* --- finding the route ------------------------------------------------------------------------ */

/* An on-demand server, and when it was last used. */
struct watched_server {
    pid_t pid;
    struct pfs_pg_use use;
};

struct serving {
    struct dev_project project; /* never open */
    struct pfs_switchboard *board;
    struct pfs_git_stamp stamp;
    struct pfs_child child; /* pid 0: none runs */
    bool child_wakes;
    pid_t routed;     /* the server that clients go to */
    uint64_t used_ns; /* when that last had one */
    uint64_t idle_ns;
    struct watched_server watched[WATCHED_MAX];
    unsigned n_watched;
};

static bool is_current(void *ctx)
{
    const struct serving *s = ctx;

    return pfs_git_stamp_holds(&s->stamp);
}

static void fail(struct serving *s, const char *why)
{
    pfs_notice("%s", why);
    pfs_switchboard_fail(s->board, why);
    s->routed = 0;
}

static void ask(struct serving *s, bool wakes)
{
    int err;

    assert(!s->child.pid);
    pfs_switchboard_doubt(s->board);
    pfs_git_stamp_take(&s->stamp, &s->project.git);
    s->child_wakes = wakes;
    s->child =
        (struct pfs_child){.args = PFS_ARGS("pagefs", "dev", "up", wakes ? "--wake" : "--resolve"),
                           .program = PFS_SELF,
                           .out = memfd_create("route", MFD_CLOEXEC),
                           .death_signal = SIGTERM};
    err = s->child.out < 0 ? pfs_fail_errno(errno, "memfd_create") : pfs_child_start(&s->child);
    if (err) {
        pfs_close_quietly(s->child.out);
        s->child.pid = 0;
        fail(s, pfs_err_message());
    }
    s->child.args = NULL; /* they are on this stack */
}

static void take_answer(struct serving *s)
{
    const bool has_failed = pfs_child_wait(&s->child) || s->child.status != 0;
    struct pfs_switchboard_route route = {.takes_logins = s->child_wakes};
    struct pfs_path output = {""};
    char *branch, *line_end;

    (void)!pread(s->child.out, output.s, sizeof(output.s) - 1, 0);
    close(s->child.out);
    s->child.pid = 0;
    if (!is_current(s)) /* git has changed meanwhile, so the route stays in doubt */
        return;
    route.pid = (pid_t)strtol(output.s, &branch, 10);
    line_end = strrchr(branch, '\n');
    if (has_failed || *branch != ' ' || !line_end) {
        fail(s, *output.s ? output.s : "pagefs dev: the search for the database was killed");
        return;
    }
    *line_end = '\0';
    snprintf(route.superuser, sizeof(route.superuser), "%s", line_end + 1);
    route.data = pfs_path("%s/data", dev_root(&s->project, branch + 1).s);
    s->routed = route.pid;
    s->used_ns = pfs_mono_ns();
    pfs_switchboard_route(s->board, &route);
}

/* Also without clients, so that the servers of deleted branches stop. If the volume isn't mounted,
 * there are none. */
static void ask_if_needed(struct serving *s, bool is_tick)
{
    const struct pfs_switchboard_state now = pfs_switchboard_state(s->board);
    const bool in_doubt = now.in_doubt || (is_tick && !is_current(s));

    if (now.waiting && !now.sessions)
        ask(s, true);
    else if (in_doubt && (now.sessions || (is_tick && pfs_exists(s->project.mount.s, "branches"))))
        ask(s, false); /* which detaches old sessions before anything is started */
    else if (now.waiting)
        ask(s, true);
}

/* --- idle servers ----------------------------------------------------------------------------- */

/* A pool's idle connection counts as use: its application wouldn't expect to lose it. */
static bool is_idle(struct serving *s, struct watched_server *server)
{
    if (server->pid == s->routed && s->used_ns > server->use.used_ns)
        server->use.used_ns = s->used_ns;
    if (pfs_pg_activity_sample(server->pid, 0).n[PFS_PG_PROCESS_IDLE])
        server->use.used_ns = pfs_mono_ns();
    return pfs_pg_is_idle(&server->use, server->pid, s->idle_ns);
}

static struct watched_server find_watched(const struct serving *s, pid_t pid)
{
    for (unsigned i = 0; i < s->n_watched; i++)
        if (s->watched[i].pid == pid)
            return s->watched[i];
    return (struct watched_server){pid, {.used_ns = pfs_mono_ns()}};
}

/* The next command, or client, must find that it is no longer ready. */
static void begin_shutdown(const struct serving *s, const char *branch, pid_t pid)
{
    const uint64_t deadline_ns = pfs_mono_ns() + PFS_NS_PER_S;
    struct pfs_pg_server server;

    dev_server_status(&s->project, branch, &server);
    if (server.pid != pid || !server.ready) /* the pid may have been reused */
        return;
    if (pfs_pg_server_shut_down(pid, SIGINT))
        return;
    while (server.ready && pfs_mono_ns() < deadline_ns) {
        pfs_pg_pause();
        dev_server_status(&s->project, branch, &server);
    }
}

/* Stop this worktree's on-demand servers that are idle, or all of them. */
static void stop_idle_servers(struct serving *s, const struct pfs_dev_state *state, bool stops_all)
{
    struct watched_server now[WATCHED_MAX];
    unsigned n = 0;

    for (const struct pfs_dev_record *r = state->records; r && n < WATCHED_MAX; r = r->next) {
        const pid_t pid = (pid_t)r->on_demand.pid;

        if (strcmp(r->on_demand.worktree, s->project.worktree) != 0)
            continue;
        if (kill(pid, 0) != 0) /* it has stopped */
            continue;
        now[n] = find_watched(s, pid);
        if (is_idle(s, &now[n]) || stops_all)
            begin_shutdown(s, r->on_demand.branch, pid);
        n++;
    }
    memcpy(s->watched, now, n * sizeof(*now));
    s->n_watched = n;
}

static bool worktree_is_gone(const struct serving *s)
{
    struct stat here;

    return (stat(".", &here) == 0 && here.st_nlink == 0) ||
           (s->project.git.found && access(s->project.git.dir.s, F_OK) != 0 && errno == ENOENT);
}

/* Returns false when there is nothing left to serve. While a command has the project locked, the
 * work is left to a later tick. */
static bool tick(struct serving *s)
{
    const int fd = open(s->project.dir.s, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct pfs_dev_state state;
    bool is_over = false;

    if (fd < 0)
        return errno != ENOENT;
    if (flock(fd, LOCK_EX | LOCK_NB) == 0 && pfs_dev_state_read(s->project.dir.s, &state) == 0) {
        is_over = worktree_is_gone(s) || !pfs_dev_address_find(&state, s->project.worktree);
        stop_idle_servers(s, &state, is_over);
        pfs_dev_state_release(&state);
    }
    close(fd);
    return !is_over;
}

/* --- the process ------------------------------------------------------------------------------ */

static void evict_if_asked(struct serving *s)
{
    const pid_t server = dev_evict_asked(&s->project);

    if (server && pfs_switchboard_evict(s->board, server))
        dev_evict_done(&s->project);
}

static void serve(struct serving *s)
{
    uint64_t tick_ms = 0;

    while (!pfs_is_canceled()) {
        pfs_switchboard_step(s->board, s->child.pid ? PFS_CHILD_POLL_MS : TICK_MS);
        if (pfs_switchboard_state(s->board).sessions)
            s->used_ns = pfs_mono_ns();
        if (s->child.pid && pfs_child_has_ended(s->child.pid))
            take_answer(s);
        evict_if_asked(s);
        if (s->child.pid)
            continue;
        const bool is_tick = pfs_mono_ms() >= tick_ms;

        if (is_tick) {
            tick_ms = pfs_mono_ms() + TICK_MS;
            (void)pfs_log_file_trim(STDERR_FILENO);
        }
        if (is_tick && !tick(s))
            return;
        ask_if_needed(s, is_tick);
    }
}

/* "localhost" may resolve to ::1, and Node 17 to 19 try nothing else. -1: there is no IPv6. */
static int listen_on_ipv6_loopback(const struct pfs_dev_address *address)
{
    int fd = -1;

    if (strcmp(address->host, DEV_HOST) != 0 && strcmp(address->host, "0.0.0.0") != 0)
        return -1;
    if (pfs_address_listen(pfs_path("[::1]:%u", (unsigned)address->port).s, &fd))
        pfs_notice("%s", pfs_err_message());
    return fd;
}

static int read_address(struct serving *s, struct pfs_switchboard_config *config)
{
    const struct pfs_dev_address *address;
    struct pfs_path real_dir;
    struct pfs_dev_state state;
    int err = dev_project_find(&s->project);

    if (!err)
        err = pfs_dev_state_read(s->project.dir.s, &state);
    if (err)
        return err;
    address = pfs_dev_address_find(&state, s->project.worktree);
    if (address && *address->secret) {
        snprintf(config->secret.s, sizeof(config->secret.s), "%s", address->secret);
        config->insecure = address->insecure;
        config->trusts_all = dev_image_trusts_all();
        config->second_listener = dev_image_listen((unsigned)address->port);
        if (config->second_listener < 0)
            config->second_listener = listen_on_ipv6_loopback(address);
        config->scope.worktree = pfs_path("%s", address->dir);
        config->scope.git_common = s->project.git.common;
        config->scope.project_dir = s->project.dir;
        config->scope.mount = s->project.mount;
        if (realpath(s->project.dir.s, real_dir.s))
            config->scope.mount = pfs_path("%s/%s", real_dir.s, basename(s->project.mount.s));
        config->scope.same_port = dev_address_rivals(address);
        s->idle_ns = address->idle_ns;
    } else {
        err = pfs_fail(PFS_ENOENT, "this worktree has no address: run `pagefs dev up`");
    }
    pfs_dev_state_release(&state);
    return err;
}

int dev_serve(void)
{
    static struct serving s;
    struct pfs_switchboard_config config = {.listener = DEV_LISTENER_FD,
                                            .second_listener = -1,
                                            .full_disk_hint = DEV_FULL_DISK,
                                            .no_database_hint = NO_DATABASE_HINT,
                                            .is_current = is_current,
                                            .ctx = &s};
    int lock_fd = -1, err;

    /* A hook of git may have started us, with variables that are only right for the moment. */
    for (const char *const *name =
             PFS_ARGS("GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE");
         *name; name++)
        unsetenv(*name);
    pfs_process_raise_file_limit();
    pfs_cancel_on_signals();
    dev_evict_listen();
    err = read_address(&s, &config);
    if (!err)
        err = pfs_switchboard_create(&config, &s.board);
    if (!err)
        err = dev_lock_take(s.project.dir.s, dev_address_lock(s.project.worktree).s, &lock_fd);
    /* A command of 0.8 would take an empty file for that of an outdated process, and restart it. */
    if (!err && ftruncate(lock_fd, 1) != 0)
        err = pfs_fail_errno(errno, "marking the address's lock");
    if (!err)
        serve(&s);
    if (s.child.pid)
        (void)!pfs_child_stop(s.child.pid, SIGTERM, 10);
    pfs_switchboard_destroy(s.board);
    pfs_text_list_release(&config.scope.same_port);
    pfs_git_stamp_release(&s.stamp);
    pfs_close_quietly(config.second_listener);
    close(DEV_LISTENER_FD); /* before the lock, which tells that the port is free */
    pfs_close_quietly(lock_fd);
    return err;
}
