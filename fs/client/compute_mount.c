#include "fs/client/compute_mount.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cancel.h"
#include "base/checksum.h"
#include "base/child.h"
#include "base/path.h"
#include "fs/api/delegation.h"
#include "fs/client/client.h"
#include "fs/client/mount_launch.h"
#include "fs/node/mountpoint.h"
#include "fs/postgres/fenced_servers.h"
#include "fs/tree/tree.h"
#include "fs/volume/scratch_dir.h"

#define END_S 3

uint32_t pfs_client_branch_id(const char *path)
{
    struct statx st;

    if (statx(AT_FDCWD, path, AT_STATX_FORCE_SYNC, STATX_INO, &st) != 0)
        return 0;
    return pfs_st_ino_branch(st.stx_ino);
}

struct pfs_path pfs_runtime_path(const char *kind, const char *dir)
{
    if (mkdir(PFS_DELEGATION_DIR, 0755) == 0)
        (void)chmod(PFS_DELEGATION_DIR, 0755);
    return pfs_path(PFS_DELEGATION_DIR "/%s-%016llx", kind,
                    (unsigned long long)pfs_checksum(dir, strlen(dir)));
}

int pfs_compute_clear(const char *dir)
{
    char device[32];
    struct statfs sf;

    if (!pfs_mountpoint_device(dir, device, sizeof(device)))
        return 0;
    if (statfs(dir, &sf) == 0 || (errno != ENOTCONN && errno != ECONNABORTED))
        return pfs_fail(PFS_EBUSY, "something is mounted on %s: stop its server, and unmount it",
                        dir);
    (void)pfs_fenced_servers_stop_dead(device);
    pfs_mountpoint_detach_dead(dir, device);
    return 0;
}

static int spawn(const char *url, const char *options, const char *branch, const char *dir,
                 pid_t *pid)
{
    /* A supervisor would make it the writer again, in another term. */
    const struct pfs_path ours =
        pfs_path("rw,takeover,nosupervise,branch=%s", pfs_escaped(branch, ',').s);
    struct pfs_child child = {.death_signal = SIGKILL};
    const int err = pfs_mount_launch(PFS_ARGS("-f", "-o", options, "-o", ours.s), url, dir, &child);

    *pid = child.pid;
    return err;
}

static int wait_until_mounted(struct pfs_compute *m, pid_t pid)
{
    while (!pfs_mountpoint_device(m->dir.s, m->device, sizeof(m->device))) {
        if (pfs_child_has_ended(pid))
            return pfs_fail(PFS_EIO, "mount.pagefs failed; its log says why");
        if (pfs_canceled_except(PFS_CANCEL_SIGNALS))
            return PFS_ECANCELED;
        (void)poll(NULL, 0, PFS_CHILD_POLL_MS);
    }
    return 0;
}

/* pfs_compute_end() removes m->volume, so it must be our own process's temporary directory. While
 * that process was starting, somebody may have mounted another volume in the same place. */
static int identify(struct pfs_compute *m)
{
    const struct pfs_path link = pfs_path("%s/" PFS_HIDDEN_NAME "/" PFS_LOCAL_NAME, m->dir.s);
    const struct pfs_path ours = pfs_path("pid=%d ", (int)m->pid);
    struct pfs_path volume = {""};
    char holder[512];
    bool is_held;
    int err;

    if (readlink(link.s, volume.s, PATH_MAX - 1) < 0)
        return pfs_fail_errno(errno, "%s", m->dir.s);
    if ((err = pfs_client_mounted(volume.s, holder, sizeof(holder), &is_held)))
        return err;
    if (!is_held || strncmp(holder, ours.s, strlen(ours.s)) != 0) {
        m->device[0] = '\0';
        return pfs_fail(PFS_EBUSY, "something else was mounted on %s in the meantime: unmount it",
                        m->dir.s);
    }
    m->volume = volume;
    m->branch = pfs_client_branch_id(m->dir.s);
    return m->branch ? 0 : pfs_fail_errno(errno, "%s", m->dir.s);
}

int pfs_compute_mount(struct pfs_compute *m, const char *url, const char *options,
                      const char *branch, const char *dir)
{
    int err = pfs_compute_clear(dir);
    pid_t pid;

    if (err)
        return err;
    m->dir = pfs_path("%s", dir);
    m->volume = (struct pfs_path){""};
    err = spawn(url, options, branch, dir, &pid);
    if (err)
        return err;
    err = wait_until_mounted(m, pid);
    m->pid = pid;
    if (!err)
        err = identify(m);
    if (err)
        pfs_compute_end(m, SIGKILL);
    return err ? pfs_context(err, "mounting branch %s", branch) : 0;
}

bool pfs_compute_is_lost(const struct pfs_compute *m)
{
    return pfs_child_has_ended(m->pid) || pfs_client_branch_id(m->dir.s) != m->branch;
}

void pfs_compute_end(struct pfs_compute *m, int signal)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    const pid_t pid = atomic_exchange(&m->pid, 0);
    char device[32];

    if (!pid)
        return;
    if (pfs_child_stop(pid, signal, END_S)) {
        kill(pid, SIGKILL);
        /* A thread of it may wait in the kernel until the connection is aborted. */
        if (pfs_mountpoint_device(m->dir.s, device, sizeof(device)) && !strcmp(device, m->device))
            (void)umount2(m->dir.s, MNT_FORCE | UMOUNT_NOFOLLOW);
    }
    (void)!pfs_compute_clear(m->dir.s); /* a living mount is somebody else's */
    waitpid(pid, NULL, 0);
    if (*m->volume.s)
        pfs_scratch_dir_remove(m->volume.s);
    m->branch = 0;
    (void)pfs_fail(PFS_EIO, "%s", why.s); /* the caller may still need the message */
}
