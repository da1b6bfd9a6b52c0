#include "apps/csi/csi_mount_steps.h"

#include <errno.h>
#include <glob.h>
#include <libgen.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "apps/csi/csi_mount_dir.h"
#include "apps/csi/csi_mount_launch.h"
#include "apps/csi/csi_mount_spares.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/mount/handover_dir.h"
#include "fs/mount/spare_fds.h"
#include "fs/node/mount_options.h"
#include "fs/postgres/fenced_servers.h"
#include "fs/volume/scratch_dir.h"

#define POLL_NS      (PFS_NS_PER_S / 200)
#define SAVE_S       30 /* for a mount that ends to save what wasn't synced */
#define SCRATCH_PART 10 /* of the disk, for each mount's temporary files */

static _Atomic uint64_t repairs;

uint64_t csi_step_repairs(void)
{
    return repairs;
}

static bool has_note(const char *dir, const char *name)
{
    return *pfs_handover_note(dir, name).s != '\0';
}

/* Errors: PFS_EAGAIN it is still held after so many seconds. */
static int wait_for_lock(const char *dir, const char *name, unsigned seconds)
{
    const uint64_t until_ns = pfs_mono_ns() + seconds * PFS_NS_PER_S;
    int err = 0;

    while (!err && pfs_handover_locker(dir, name))
        err = pfs_mono_ns() < until_ns ? pfs_cancel_sleep(POLL_NS)
                                       : pfs_fail(PFS_EAGAIN, "the mount's %s won't exit", name);
    return err;
}

/* End the connection, whoever holds it. Errors: PFS_EAGAIN only a silent holder may have it. */
static int abort_connection(const char *dir)
{
    struct pfs_spare_fds spare;
    int err = pfs_spare_fetch(dir, NULL, &spare);

    if (!err) {
        pfs_connection_abort(pfs_handover_note(dir, "device").s, spare.fds[0]);
        if (!pfs_connection_has_ended(spare.fds[0]))
            err = pfs_fail(PFS_EIO, "the connection of the mount can't be aborted");
        pfs_spare_close(&spare);
    }
    return err == PFS_ENOENT ? 0 : err;
}

/* --- ending ----------------------------------------------------------------------------------- */

static int refuse_other(int err, const char *mountpoint)
{
    return pfs_fail(err, "something else is mounted on %s: unmount that first", mountpoint);
}

/* EINVAL: the worker has just unmounted it, which the next check shows. */
static int detach_all(const char *mountpoint)
{
    struct csi_mount_stack stack;
    int err;

    for (int misses = 0; !(err = csi_mount_stack(mountpoint, &stack));) {
        if (stack.top == CSI_TOP_NOTHING || stack.top == CSI_TOP_OTHER)
            return stack.top == CSI_TOP_OTHER ? refuse_other(PFS_EBUSY, mountpoint) : 0;
        if (umount2(mountpoint, MNT_DETACH | UMOUNT_NOFOLLOW) != 0 && (errno != EINVAL || misses++))
            return pfs_fail_errno(errno, "unmounting %s", mountpoint);
    }
    return err;
}

/* Unmounting ends it, unless some container still has a copy of the mount. */
static int stop_supervisor(const char *dir, const char *mountpoint)
{
    int err = wait_for_lock(dir, "supervisor", 1);

    if (err == PFS_EAGAIN) {
        pfs_handover_signal(dir, "supervisor", SIGTERM);
        err = wait_for_lock(dir, "supervisor", SAVE_S);
    }
    if (err == PFS_EAGAIN) {
        pfs_log_warn("mounts", "%s: what wasn't synced may be lost: killing its mount after %d s",
                     mountpoint, SAVE_S);
        pfs_handover_signal(dir, "supervisor", SIGKILL);
        err = wait_for_lock(dir, "supervisor", SAVE_S);
    }
    return err;
}

/* Continue the mount if it is paused, so that it saves what wasn't synced. */
static int continue_to_save(const char *dir, const json_t *record)
{
    const uint64_t until_ns = pfs_mono_ns() + SAVE_S * PFS_NS_PER_S;
    int err;

    while ((err = csi_spares_hold(dir)) == PFS_EAGAIN && pfs_mono_ns() < until_ns)
        if ((err = pfs_cancel_sleep(PFS_NS_PER_S / 10)))
            return err;
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    return csi_supervisor_launch(dir, record, true, SAVE_S);
}

/* A silent holder isn't waited for. It can't serve the mount, and lets go when it finds its socket
 * removed with the directory. */
int csi_step_finish(const char *dir, const json_t *record)
{
    const char *mountpoint = pfs_json_string(record, "mountpoint");
    int err = 0;

    if (record && !pfs_handover_locker(dir, "supervisor") && !has_note(dir, "fenced") &&
        (err = continue_to_save(dir, record))) {
        if (err == PFS_ECANCELED)
            return err;
        pfs_log_warn("mounts", "%s: what wasn't synced may be lost: %s", mountpoint,
                     pfs_err_message());
    }
    if ((err = detach_all(mountpoint)) || (err = stop_supervisor(dir, mountpoint)) ||
        ((err = abort_connection(dir)) && err != PFS_EAGAIN) ||
        (err = wait_for_lock(dir, "worker", SAVE_S)))
        return err;
    (void)rmdir(mountpoint);
    pfs_scratch_dir_remove(dir);
    return 0;
}

/* The target itself may be a mount that doesn't answer, so only its parent is looked at. */
static int resolve(const char *target, struct pfs_path *out)
{
    struct pfs_path above = pfs_path("%s", target), last = above, parent;
    const char *name;

    for (size_t len = strlen(last.s); len > 1 && last.s[len - 1] == '/';)
        last.s[--len] = '\0';
    name = strrchr(last.s, '/');
    if (*last.s != '/' || !name[1] || strcmp(name, "/.") == 0 || strcmp(name, "/..") == 0)
        return pfs_fail(PFS_EINVAL, "the target '%.200s' isn't an absolute path to a directory",
                        target);
    if (!realpath(dirname(above.s), parent.s))
        return pfs_fail_errno(errno, "the directory above %s", target);
    *out = pfs_path("%s%s", parent.s[1] ? parent.s : "", name);
    return 0;
}

static int finish_unrecorded(const char *dir, const char *target)
{
    struct pfs_path mountpoint;
    const int err = csi_step_finish(dir, NULL);

    if (err || resolve(target, &mountpoint))
        return err;
    if (detach_all(mountpoint.s))
        return PFS_EBUSY;
    (void)rmdir(mountpoint.s);
    return 0;
}

/* The note makes a keeper that waits for this mount give up its turn. */
int csi_step_end(const char *target)
{
    const struct pfs_path dir = csi_mount_dir_of(target);
    json_t *record;
    int turn, err;

    (void)!pfs_handover_put(dir.s, "ending", "yes");
    if ((err = csi_mount_turn(dir.s, true, &turn)))
        return err;
    err = csi_mount_record_read(dir.s, &record);
    if (!err)
        err = csi_step_finish(dir.s, record);
    else if (err == PFS_ENOENT)
        err = finish_unrecorded(dir.s, target);
    json_decref(record);
    close(turn);
    return err;
}

/* --- reviving --------------------------------------------------------------------------------- */

static void remove_volume_dirs(const char *dir)
{
    const struct pfs_path noted = pfs_handover_note(dir, "local");
    glob_t found;

    if (*noted.s)
        pfs_scratch_dir_remove(noted.s);
    if (glob(pfs_path("%s/volume*", dir).s, GLOB_NOSORT, NULL, &found) != 0)
        return;
    for (size_t i = 0; i < found.gl_pathc; i++)
        pfs_scratch_dir_remove(found.gl_pathv[i]);
    globfree(&found);
}

/* A container that starts now must not get the bare directory: Postgres would make a new cluster
 * on the node's disk. So the first dead mount stays, below an empty one that nobody can write. */
static int cover(const char *mountpoint, const struct csi_mount_stack *stack)
{
    const unsigned long flags = MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC;

    if (stack->top == CSI_TOP_COVER ||
        (stack->has_cover ? umount2(mountpoint, MNT_DETACH | UMOUNT_NOFOLLOW)
                          : mount(CSI_COVER, mountpoint, "tmpfs", flags, "size=4k,mode=0")) == 0)
        return 0;
    return pfs_fail_errno(errno, "covering the dead mount on %s", mountpoint);
}

/* They would go on answering from their buffers. The search knows only one mount at a time. */
static void stop_servers(const char *device)
{
    static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;

    pthread_mutex_lock(&mu);
    (void)pfs_fenced_servers_stop_dead(device);
    pthread_mutex_unlock(&mu);
}

static int repair(const char *dir, const json_t *record)
{
    const char *mountpoint = pfs_json_string(record, "mountpoint");
    struct csi_mount_stack stack;
    int err = csi_mount_stack(mountpoint, &stack);

    if (err || stack.top == CSI_TOP_OTHER)
        return err ? err : refuse_other(PFS_EBUSY, mountpoint);
    if (stack.top == CSI_TOP_PAGEFS) {
        stop_servers(stack.device);
        pfs_connection_abort(stack.device, -1);
    }
    if ((err = abort_connection(dir)) || (err = wait_for_lock(dir, "worker", SAVE_S)))
        return err;
    if (stack.top == CSI_TOP_NOTHING) {
        pfs_log_info("mounts", "forgetting %s, which is no longer mounted", mountpoint);
        pfs_scratch_dir_remove(dir);
        return 0;
    }
    remove_volume_dirs(dir);
    if (has_note(dir, "fenced"))
        return pfs_fail(PFS_EFENCED, "another mount has taken over; delete the pod");
    if ((err = cover(mountpoint, &stack)) || (err = csi_supervisor_launch(dir, record, false, 0)))
        return err;
    pfs_log_warn("mounts", "%s was dead, and is mounted again", mountpoint);
    repairs++;
    return 0;
}

int csi_step_revive(const char *dir, const json_t *record, bool gives_up)
{
    int err = csi_spares_hold(dir);

    if (pfs_handover_locker(dir, "successor") || pfs_handover_locker(dir, "supervisor"))
        return pfs_fail(PFS_EAGAIN, "another process is continuing the mount");
    if (err && err != PFS_ENOENT)
        return err;
    if (!err && !gives_up && !has_note(dir, "fenced")) {
        err = csi_supervisor_launch(dir, record, true, 0);
        if (err != PFS_EVERSION && err != PFS_ESTALE && err != PFS_EFENCED)
            return err;
    }
    return repair(dir, record);
}

/* --- starting --------------------------------------------------------------------------------- */

static int check_options(const char *list)
{
    struct pfs_mount_options opt;
    int err;

    pfs_mount_options_init(&opt);
    err = pfs_mount_options_add(&opt, list, false);
    if (!err)
        err = pfs_mount_options_check(&opt);
    pfs_mount_options_release(&opt);
    return err;
}

static json_t *make_record(const char *dir, const struct csi_mount *m, const char *shared,
                           const char *mountpoint)
{
    struct statvfs disk = {0};
    unsigned long long scratch_mib;

    (void)statvfs(dir, &disk);
    scratch_mib = ((unsigned long long)disk.f_blocks * disk.f_frsize / SCRATCH_PART >> 20) + 1;
    return json_pack(
        "{s:s, s:s, s:s, s:s, s:o*, s:o}", "target", m->target, "mountpoint", mountpoint, "url",
        m->url, "options", m->options, "note", json_deep_copy(m->note), "all_options",
        json_sprintf("scratch_size=%llu,%s,%s", scratch_mib, shared ? shared : "", m->options));
}

static int make_mountpoint(const char *mountpoint)
{
    struct stat st;

    if ((mkdir(mountpoint, 0750) != 0 && errno != EEXIST) || lstat(mountpoint, &st) != 0)
        return pfs_fail_errno(errno, "the target %s", mountpoint);
    return S_ISDIR(st.st_mode) ? 0 : pfs_fail(PFS_EINVAL, "%s isn't a directory", mountpoint);
}

/* Whatever fails, nothing is left: a record without a mount is forgotten. */
static int mount_anew(const char *dir, const struct csi_mount *m, const char *shared)
{
    struct csi_mount_stack stack;
    struct pfs_path mountpoint, why;
    json_t *record;
    int err = resolve(m->target, &mountpoint);

    if (err) /* it isn't the volume that is missing */
        return err == PFS_ENOENT ? PFS_EINVAL : err;
    if ((err = csi_mount_stack(mountpoint.s, &stack)) || stack.top != CSI_TOP_NOTHING)
        return err ? err : refuse_other(PFS_EEXIST, mountpoint.s);
    record = make_record(dir, m, shared, mountpoint.s);
    if (!record)
        return pfs_fail(PFS_EINVAL, "the target, the URL and the options must be UTF-8");
    if (!(err = check_options(pfs_json_string(record, "all_options"))) &&
        !(err = make_mountpoint(mountpoint.s)) && !(err = csi_mount_record_write(dir, record)) &&
        (err = csi_supervisor_launch(dir, record, false, 0))) {
        why = pfs_path("%s", pfs_err_message());
        (void)!pfs_handover_put(dir, "ending", "yes");
        (void)!csi_step_finish(dir, record);
        (void)pfs_fail(err, "%s", why.s);
    }
    json_decref(record);
    return err;
}

/* *again: what was there has been removed, with the turn. */
static int start_recorded(const char *dir, const struct csi_mount *m, const json_t *record,
                          bool *again)
{
    struct csi_mount_stack stack;
    int err = csi_mount_stack(pfs_json_string(record, "mountpoint"), &stack);

    if (err)
        return err;
    if (stack.top == CSI_TOP_NOTHING || has_note(dir, "ending")) {
        *again = true;
        return csi_step_finish(dir, record);
    }
    if (strcmp(pfs_json_string(record, "url"), m->url) != 0)
        return pfs_fail(PFS_EEXIST, "%s is mounted on %s", pfs_json_string(record, "url"),
                        m->target);
    if (has_note(dir, "fenced"))
        return pfs_fail(PFS_EFENCED, "another mount has taken over; delete the pod");
    if (!pfs_handover_locker(dir, "supervisor"))
        return csi_step_revive(dir, record, false);
    return stack.top == CSI_TOP_PAGEFS ? 0 : pfs_fail(PFS_EAGAIN, "it is being mounted again");
}

int csi_step_start(const struct csi_mount *mount, const char *shared)
{
    const struct pfs_path dir = csi_mount_dir_of(mount->target);
    bool again = true;
    int turn, err = 0;

    while (!err && again && !(err = csi_mount_turn(dir.s, true, &turn))) {
        json_t *record;

        again = false;
        err = csi_mount_record_read(dir.s, &record);
        if (!err) {
            err = start_recorded(dir.s, mount, record, &again);
        } else if (err == PFS_ENOENT) {
            /* The notes of an earlier mount must not count for this one. */
            again =
                has_note(dir.s, "ending") || has_note(dir.s, "term") || has_note(dir.s, "fenced");
            err = again ? csi_step_finish(dir.s, NULL) : mount_anew(dir.s, mount, shared);
        }
        if (!err && again)
            err = pfs_canceled();
        if (err && !again)
            (void)rmdir(dir.s); /* if nothing was recorded */
        json_decref(record);
        close(turn);
    }
    return err;
}
