#include "apps/csi/csi_mount_launch.h"

#include <poll.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "apps/csi/csi_mount_spares.h"
#include "base/array.h"
#include "base/cancel.h"
#include "base/child.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/client/mount_launch.h"
#include "fs/mount/handover_dir.h"

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static pid_t *children;   /* guarded by mu */
static size_t n_children; /* guarded by mu */
static atomic_bool leaves;

/* Called with mu. If it has ended, the last child takes its place. */
static bool runs(size_t i)
{
    if (waitpid(children[i], NULL, WNOHANG) == 0)
        return true;
    children[i] = children[--n_children];
    return false;
}

static bool signal_child(pid_t pid, int signal)
{
    bool found = false;

    pthread_mutex_lock(&mu);
    for (size_t i = 0; i < n_children && !found; i++)
        found = children[i] == pid && runs(i);
    if (found && signal)
        kill(pid, signal);
    pthread_mutex_unlock(&mu);
    return found;
}

bool csi_supervisor_is_ours(pid_t pid)
{
    return signal_child(pid, 0);
}

void csi_supervisor_kill(pid_t pid)
{
    (void)signal_child(pid, SIGKILL);
}

bool csi_supervisor_is_current(pid_t pid)
{
    struct stat ours, its;

    return stat(pfs_mount_program().s, &ours) == 0 &&
           stat(pfs_path("/proc/%d/exe", (int)pid).s, &its) == 0 && ours.st_dev == its.st_dev &&
           ours.st_ino == its.st_ino;
}

unsigned csi_supervisors_signal(int signal)
{
    unsigned n;

    pthread_mutex_lock(&mu);
    for (size_t i = n_children; i-- > 0;)
        if (runs(i) && signal)
            kill(children[i], signal);
    n = (unsigned)n_children;
    pthread_mutex_unlock(&mu);
    return n;
}

void csi_supervisors_leave(void)
{
    leaves = true;
}

static int spawn(const char *dir, const json_t *record, bool continues, pid_t *pid)
{
    struct pfs_path ours =
        pfs_path("supervise,notakeover,local=%s/volume", pfs_escaped(dir, ',').s);
    struct pfs_child child = {.out = PFS_CHILD_NULL};
    /* The recorded certificate's files may be gone with their container. */
    int err = pfs_mount_add_certificate(&ours);

    pthread_mutex_lock(&mu);
    if (!err)
        err = pfs_array_grow(&children, n_children, 1, sizeof(*children));
    if (!err)
        err = pfs_mount_launch(PFS_ARGS("--handover", dir, continues ? "--continue" : "-n", "-f",
                                        "-o", pfs_json_string(record, "all_options"), "-o", ours.s),
                               pfs_json_string(record, "url"),
                               pfs_json_string(record, "mountpoint"), &child);
    if (!err)
        children[n_children++] = *pid = child.pid;
    pthread_mutex_unlock(&mu);
    return err;
}

static int wait_until_ready(const char *dir, pid_t pid, unsigned limit_s)
{
    const uint64_t until_ns = limit_s ? pfs_mono_ns() + limit_s * PFS_NS_PER_S : UINT64_MAX;
    int err;

    for (int polls = 0; pfs_handover_locker(dir, "ready") != pid; polls++) {
        if (!csi_supervisor_is_ours(pid)) {
            err = pfs_handover_failure(dir);
            return err ? err : pfs_fail(PFS_EIO, "mount.pagefs has ended; the log may say why");
        }
        if (pfs_mono_ns() > until_ns)
            return pfs_fail(PFS_EAGAIN, "mount.pagefs isn't ready after %u s", limit_s);
        if ((err = pfs_canceled()))
            return err;
        (void)poll(NULL, 0, polls < 400 ? PFS_CHILD_POLL_MS : 50);
    }
    return 0;
}

int csi_supervisor_launch(const char *dir, const json_t *record, bool continues, unsigned limit_s)
{
    pid_t pid = 0;
    int err;

    if ((err = pfs_handover_put(dir, "failure", NULL)) ||
        (err = spawn(dir, record, continues, &pid)))
        return err;
    err = wait_until_ready(dir, pid, limit_s);
    if (!err)
        (void)csi_spares_hold(dir);
    else if (!(err == PFS_ECANCELED && continues && leaves))
        while (signal_child(pid, SIGKILL))
            (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    return err;
}
