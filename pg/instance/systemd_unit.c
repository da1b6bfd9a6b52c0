#include "pg/instance/systemd_unit.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/proc_files.h"
#include "pg/cluster/run_tool.h"

#define POLL_MS   100
#define STOP_S    60
#define APPEAR_MS 60000 /* a unit may count as started before its server has a pid file */

/* The control group in which systemd has put a process; or "". */
static struct pfs_path group_of(pid_t pid)
{
    struct pfs_proc_file groups = pfs_proc_open(pfs_proc_path(pid, "cgroup").s, '\n');
    struct pfs_path group = {""};

    for (const char *line; (line = pfs_proc_next(&groups));)
        if (fnmatch("0::/*.s*", line, 0) == 0 || fnmatch("*:name=systemd:/*.s*", line, 0) == 0)
            group = pfs_path("%s", strchr(line, '/'));
    pfs_proc_close(&groups);
    return group;
}

/* The service in whose control group a process is; or "". */
static struct pfs_path service_of(pid_t pid)
{
    const struct pfs_path group = group_of(pid);

    return pfs_path("%s", fnmatch("/*.service", group.s, 0) == 0 ? strrchr(group.s, '/') + 1 : "");
}

static bool has_property(const char *unit, const char *name, const char *wanted)
{
    char value[64];

    return pfs_pg_tool_last_line(NULL,
                                 PFS_ARGS("systemctl", "show", "--value", "-p", name, "--", unit),
                                 value, sizeof(value)) &&
           strcmp(value, wanted) == 0;
}

/* A transient unit is gone once it has stopped. */
static bool is_main_process(const char *unit, pid_t pid)
{
    return has_property(unit, "MainPID", pfs_path("%d", (int)pid).s) &&
           has_property(unit, "Transient", "no");
}

void pfs_pg_unit_find(struct pfs_pg_outage *o, bool is_default)
{
    const struct pfs_path unit = service_of(o->pid);

    assert(o->pid > 0);
    if (!*unit.s || geteuid() != 0 || !pfs_exists("/run/systemd", "system"))
        return;
    if (fnmatch("postgresql@*", unit.s, 0) == 0)
        return;
    if (fnmatch("pagefs-postgres@*", unit.s, 0) == 0 ||
        (is_default && is_main_process(unit.s, o->pid)))
        snprintf(o->unit, sizeof(o->unit), "%.255s", unit.s);
}

bool pfs_pg_unit_depends_on(pid_t pid)
{
    const struct pfs_path unit = service_of(pid);

    if (!*unit.s || !pfs_exists("/run/systemd", "system"))
        return false;
    /* The system's manager doesn't know a user's services, so assume the worst of those. */
    return !has_property(unit.s, "ActiveState", "active") ||
           has_property(unit.s, "MainPID", pfs_path("%d", (int)pid).s);
}

int pfs_pg_unit_join(pid_t server)
{
    const struct pfs_path group = group_of(server);
    bool has_joined;
    int fd;

    if (!pfs_exists("/run/systemd", "system") || strcmp(group.s, group_of(getpid()).s) == 0)
        return 0;
    fd = open(pfs_path("/sys/fs/cgroup%s/cgroup.procs", group.s).s, O_WRONLY | O_CLOEXEC);
    has_joined = fd >= 0 && dprintf(fd, "%d\n", (int)getpid()) > 0;
    if (fd >= 0)
        close(fd);
    if (has_joined || !*service_of(getpid()).s)
        return 0;
    return pfs_fail(PFS_EBUSY, "a new server would end with %s, in which this command runs",
                    service_of(getpid()).s);
}

static int write_pid(const char *path, pid_t pid)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0644);
    const bool is_written = fd >= 0 && dprintf(fd, "%d\n", (int)pid) > 0;
    const int err = is_written ? 0 : pfs_fail_errno(errno, "writing PAGEFS_PID_FILE, %s", path);

    if (fd >= 0)
        close(fd);
    return err;
}

int pfs_pg_unit_write_pid(pid_t server)
{
    const char *path = getenv("PAGEFS_PID_FILE");
    const int err = path && *path ? write_pid(path, server) : 0;
    struct pfs_error why;
    int stop_err;

    if (!err)
        return 0;
    why = pfs_err_save();
    if ((stop_err = pfs_pg_server_stop(server, SIGINT, STOP_S)))
        return stop_err;
    return pfs_context(pfs_err_restore(err, &why), "the server was stopped again");
}

int pfs_pg_unit_stop(const char *unit)
{
    assert(*unit);
    return pfs_pg_run_tool(NULL, PFS_ARGS("systemctl", "stop", "--", unit));
}

/* "restart", because systemd may not have noticed yet that the last server has ended. */
int pfs_pg_unit_start(const char *unit, const char *data, struct pfs_pg_server *out)
{
    const int err = pfs_pg_run_tool(NULL, PFS_ARGS("systemctl", "restart", "--", unit));
    const uint64_t until_ms = pfs_mono_ms() + APPEAR_MS;

    while (!err) {
        pfs_pg_server_inspect(data, out);
        if (out->ready)
            return 0;
        if (!out->pid && (pfs_mono_ms() > until_ms || !has_property(unit, "ActiveState", "active")))
            break;
        (void)poll(NULL, 0, POLL_MS);
    }
    return pfs_fail(PFS_EIO, "systemd hasn't started a server in %s: see `journalctl -u '%s'`",
                    data, unit);
}
