#include "pg/cluster/server.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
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
#include "base/json.h"
#include "base/log_file.h"
#include "base/notice.h"
#include "base/path.h"
#include "base/proc_stat.h"
#include "base/progress.h"
#include "fs/postgres/redo/redo_channel.h"
#include "pg/cluster/isolation.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/startup_error.h"

#define COLLECTOR_MS 10000 /* for the logging collector of a server that has failed to start */

/* --- settings --------------------------------------------------------------------------------- */

int pfs_pg_settings_add(struct pfs_pg_settings *s, const char *fmt, ...)
{
    va_list ap;
    int len;

    if (s->n == PFS_PG_SETTINGS_MAX)
        return pfs_fail(PFS_EINVAL, "too many settings");
    va_start(ap, fmt);
    len = vasprintf(&s->all[s->n], fmt, ap);
    va_end(ap);
    if (len < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (pfs_path_check(s->all[s->n])) {
        free(s->all[s->n]);
        return pfs_context(PFS_ENAMETOOLONG, "a setting");
    }
    for (unsigned i = 0; i < s->n; i++) { /* say nothing twice: command lines are passed on */
        if (strcmp(s->all[i], s->all[s->n]) == 0) {
            free(s->all[i]);
            memmove(s->all + i, s->all + i + 1, (s->n - i) * sizeof(*s->all));
            return 0;
        }
    }
    s->n++;
    return 0;
}

int pfs_pg_settings_add_list(struct pfs_pg_settings *s, const char *const *list)
{
    int err = 0;

    for (; *list && !err; list++)
        err = pfs_pg_settings_add(s, "%s", *list);
    return err;
}

int pfs_pg_settings_append(struct pfs_pg_settings *s, const struct pfs_pg_settings *more)
{
    int err = 0;

    for (unsigned i = 0; i < more->n && !err; i++)
        err = pfs_pg_settings_add(s, "%s", more->all[i]);
    return err;
}

const char *pfs_pg_settings_find(const struct pfs_pg_settings *s, const char *name)
{
    const size_t len = strlen(name);

    for (unsigned i = s->n; i-- > 0;)
        if (strncasecmp(s->all[i], name, len) == 0 && s->all[i][len] == '=')
            return s->all[i] + len + 1;
    return NULL;
}

struct pfs_path pfs_pg_settings_missing(const struct pfs_pg_settings *settings,
                                        const struct pfs_pg_settings *other)
{
    struct pfs_path names = {""};

    for (unsigned i = 0; i < settings->n; i++) {
        const struct pfs_path name =
            pfs_path("%.*s", (int)strcspn(settings->all[i], "="), settings->all[i]);

        if (!pfs_pg_settings_find(other, name.s) &&
            pfs_pg_settings_find(settings, name.s) == settings->all[i] + strlen(name.s) + 1)
            names = pfs_path("%s%s%s", names.s, *names.s ? ", " : "", name.s);
    }
    return names;
}

json_t *pfs_pg_settings_to_json(const struct pfs_pg_settings *s)
{
    json_t *array = json_array();

    for (unsigned i = 0; i < s->n; i++)
        if (json_array_append_new(array, json_string(s->all[i])) != 0)
            pfs_notice("warning: --set %.*s isn't UTF-8, so it isn't kept for the next start",
                       (int)strcspn(s->all[i], "="), s->all[i]);
    return array;
}

int pfs_pg_settings_from_json(struct pfs_pg_settings *s, const json_t *array)
{
    int err = 0;

    for (size_t i = 0; !err && json_is_string(json_array_get(array, i)); i++)
        err = pfs_pg_settings_add(s, "%s", json_string_value(json_array_get(array, i)));
    return err;
}

void pfs_pg_settings_release(struct pfs_pg_settings *s)
{
    while (s->n > 0)
        free(s->all[--s->n]);
}

/* --- state ------------------------------------------------------------------------------------ */

/* The DATA of a process `postgres -D DATA`; "" for any other process. */
static void read_data(pid_t pid, char *out, size_t size)
{
    static const char name[] = "postgres";
    char path[64], *arg = NULL;
    size_t capacity = 0;
    bool is_next = false;
    ssize_t n;
    FILE *f;

    out[0] = '\0';
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
    f = fopen(path, "re");
    n = f ? getdelim(&arg, &capacity, '\0', f) : 0;
    if (n >= (ssize_t)sizeof(name) && strcmp(arg + n - sizeof(name), name) == 0)
        while (!*out && getdelim(&arg, &capacity, '\0', f) > 0) {
            if (is_next)
                snprintf(out, size, "%s", arg);
            is_next = strcmp(arg, "-D") == 0;
        }
    free(arg);
    if (f)
        fclose(f);
}

/* Like stat(), of a process's working directory. */
static int stat_cwd(pid_t pid, struct stat *out)
{
    const int fd = pfs_pg_open_cwd(pid);
    const int result = fd < 0 ? -1 : fstat(fd, out), errnum = errno;

    if (fd >= 0)
        close(fd);
    errno = errnum;
    return result;
}

/* Whether another mount has replaced the one with the server's data directory. dir: the directory
 * that is there now. */
static bool is_lost(pid_t pid, const char *data, struct stat *dir)
{
    struct stat cwd;

    return *data == '/' && stat(data, dir) == 0 &&
           (stat_cwd(pid, &cwd) == 0 ? cwd.st_dev != dir->st_dev : errno == ENOTCONN);
}

/* Whether the process is a server on this data directory. The pid in the file may be stale and
 * reused, or the file may have been manipulated. A real server works in its data directory, as its
 * owner. */
static bool serves(pid_t pid, const char *data, bool *lost)
{
    struct stat process, cwd, dir, given;
    char path[64], given_data[PATH_MAX];

    if (pid <= 0 || stat(data, &dir) != 0)
        return false;
    snprintf(path, sizeof(path), "/proc/%d", (int)pid);
    if (stat(path, &process) != 0 || process.st_uid != dir.st_uid)
        return false;
    if (stat_cwd(pid, &cwd) == 0 && cwd.st_dev == dir.st_dev)
        return cwd.st_ino == dir.st_ino;
    read_data(pid, given_data, sizeof(given_data));
    *lost = is_lost(pid, given_data, &given) && given.st_dev == dir.st_dev &&
            given.st_ino == dir.st_ino;
    return *lost;
}

json_t *pfs_pg_server_all_lost(void)
{
    json_t *all = json_array();
    DIR *dir = opendir("/proc");
    const struct dirent *entry;
    char data[PATH_MAX];
    struct stat st;

    while (dir && (entry = readdir(dir))) {
        const pid_t pid = (pid_t)atoi(entry->d_name);

        if (pid <= 0)
            continue;
        read_data(pid, data, sizeof(data));
        if (is_lost(pid, data, &st))
            json_array_append_new(all, pfs_json_text(data));
    }
    if (dir)
        closedir(dir);
    return all;
}

/* A server that accepts no connections during recovery also reports itself as a standby. */
static bool is_standby(const char *data)
{
    return pfs_exists(data, "standby.signal") || pfs_exists(data, "recovery.conf");
}

/* The lines of postmaster.pid: pid, data directory, start time, port, socket directory, address,
 * shared memory, status. A file that is missing, closed to this user or no regular file names no
 * server. */
int pfs_pg_server_read(const char *data, struct pfs_pg_server *out)
{
    char line[PATH_MAX];
    FILE *f;
    int err = pfs_pg_read_as_owner(data, "postmaster.pid", &f);

    *out = (struct pfs_pg_server){0};
    if (err)
        return err == PFS_EIO || err == PFS_ENOMEM ? err : 0;
    for (int n = 1; n <= 8 && fgets(line, sizeof(line), f); n++) {
        line[strcspn(line, "\n")] = '\0';
        if (n == 1)
            out->pid = (pid_t)atoi(line);
        else if (n == 2)
            snprintf(out->data, sizeof(out->data), "%s", line);
        else if (n == 4)
            out->port = (unsigned)atoi(line);
        else if (n == 5)
            snprintf(out->sockets, sizeof(out->sockets), "%s", line);
        else if (n == 8)
            out->ready = strncmp(line, "ready", 5) == 0 ||
                         (strncmp(line, "standby", 7) == 0 && is_standby(data));
    }
    if (ferror(f))
        err = pfs_fail(PFS_EIO, "%s/postmaster.pid: %s", data, strerror(errno));
    fclose(f);
    return err;
}

int pfs_pg_server_inspect(const char *data, struct pfs_pg_server *out)
{
    const int err = pfs_pg_server_read(data, out);

    if (err || !serves(out->pid, data, &out->lost))
        *out = (struct pfs_pg_server){0};
    out->ready &= !out->lost;
    return err ? pfs_context(err, "can't find out whether a server is running") : 0;
}

/* Postgres puts each argument between quotes. */
int pfs_pg_last_spec(const char *data, struct pfs_pg_spec *out)
{
    char *word = NULL;
    size_t capacity = 0;
    FILE *f;
    int err = pfs_pg_read_as_owner(data, "postmaster.opts", &f);

    *out = (struct pfs_pg_spec){0};
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    while (getdelim(&word, &capacity, '"', f) > 0) {
        word[strcspn(word, "\"")] = '\0';
        pfs_pg_spec_read(out, word);
    }
    if (ferror(f))
        err = pfs_fail_errno(errno, "%s/postmaster.opts", data);
    free(word);
    fclose(f);
    return err;
}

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

/* A server works in its data directory. If the process can't be inspected, Postgres decides. */
struct pfs_path pfs_pg_server_stale_pid(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_server last;
    struct stat cwd, data;
    bool is_stale = false;
    pid_t pid;

    pfs_pg_server_read(c->data, &last);
    pid = abs(last.pid); /* negative in single-user mode */
    if (pid > 0 && stat(c->data, &data) == 0 && !serves(pid, c->data, &last.lost))
        is_stale = stat_cwd(pid, &cwd) == 0 ? cwd.st_ino != data.st_ino
                                            : kill(pid, 0) != 0 && errno == ESRCH;
    return pfs_path("PG_GRANDPARENT_PID=%d", is_stale ? (int)pid : 0);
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
    if (err)
        close(out->log_fd);
    return err;
}

void pfs_pg_pause(void)
{
    const struct timespec ts = {.tv_nsec = 5000000};

    nanosleep(&ts, NULL);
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

static int wait_for(const struct pfs_pg_cluster *c, const struct pfs_pg_child *child,
                    struct pfs_progress *progress, struct pfs_pg_server *out)
{
    bool has_asked = false;
    int status, err;

    for (;;) {
        /* Check this before readiness, so that a ready standby isn't taken for a promoted
         * server. */
        const bool stands_by = child->promotes && is_standby(c->data);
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
        pfs_progress_waiting(progress, "Postgres to start and recover");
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
