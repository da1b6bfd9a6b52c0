#include "pg/cluster/postmaster_files.h"

#include <errno.h>
#include <fnmatch.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/json.h"
#include "base/proc_files.h"
#include "pg/cluster/owner.h"

/* The DATA of a process `postgres -D DATA`; "" for any other process. */
static void read_data(pid_t pid, char *out, size_t size)
{
    struct pfs_proc_file arguments = pfs_proc_open(pfs_proc_path(pid, "cmdline").s, '\0');
    const char *arg = pfs_proc_next(&arguments);
    bool is_next = false;

    out[0] = '\0';
    if (arg && fnmatch("*postgres", arg, 0) == 0)
        while (!*out && (arg = pfs_proc_next(&arguments))) {
            if (is_next)
                snprintf(out, size, "%s", arg);
            is_next = strcmp(arg, "-D") == 0;
        }
    pfs_proc_close(&arguments);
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
    struct stat cwd, dir, given;
    char given_data[PATH_MAX];

    if (pid <= 0 || stat(data, &dir) != 0 || !pfs_proc_belongs_to(pid, dir.st_uid))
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
    struct pfs_proc_list processes = pfs_proc_list_processes();
    char data[PATH_MAX];
    struct stat st;

    for (pid_t pid; pfs_proc_list_next(&processes, &pid);) {
        read_data(pid, data, sizeof(data));
        if (is_lost(pid, data, &st))
            json_array_append_new(all, pfs_json_text(data));
    }
    pfs_proc_list_close(&processes);
    return all;
}

/* A server that accepts no connections during recovery also reports itself as a standby. */
bool pfs_pg_data_is_standby(const char *data)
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
                         (strncmp(line, "standby", 7) == 0 && pfs_pg_data_is_standby(data));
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

void pfs_pg_pause(void)
{
    const struct timespec ts = {.tv_nsec = 5000000};

    nanosleep(&ts, NULL);
}
