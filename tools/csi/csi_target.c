#include "tools/csi/csi_target.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/client/mount_probe.h"

#define USAGE_MS 10000
#define GROUP_MS 60000 /* the first reads may have to open the volume */

struct visit {
    gid_t group;
    struct statfs usage;
    int error; /* an errno; ENODEV: it is another filesystem */
};

/* In the child. */
static void get_usage(const char *dir, void *data)
{
    struct visit *v = data;

    if (statfs(dir, &v->usage) != 0)
        v->error = errno;
    else if (v->usage.f_type != FUSE_SUPER_MAGIC)
        v->error = ENODEV;
}

/* A directory that a user owns and that has the group already was prepared by the pod, perhaps to
 * become a data directory. */
static int apply_group(int root, gid_t group)
{
    const mode_t wanted = S_IRWXG | S_ISGID;
    struct stat st, version;
    bool keeps_mode;

    if (fstat(root, &st) != 0)
        return errno;
    keeps_mode = fstatat(root, "PG_VERSION", &version, AT_SYMLINK_NOFOLLOW) == 0;
    if (!keeps_mode && errno != ENOENT)
        return errno;
    keeps_mode |= (st.st_mode & wanted) == wanted || (st.st_uid != 0 && st.st_gid == group);
    /* In this order, a repetition after a crash completes it. */
    if (!keeps_mode && fchmod(root, (st.st_mode & 07777) | wanted) != 0)
        return errno;
    return st.st_gid == group || fchown(root, (uid_t)-1, group) == 0 ? 0 : errno;
}

/* In the child. */
static void set_group(const char *dir, void *data)
{
    struct visit *v = data;
    int root;

    get_usage(dir, v);
    if (v->error)
        return;
    root = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    v->error = root < 0 ? errno : apply_group(root, v->group);
    if (root >= 0)
        close(root);
}

static int run(const char *target, pfs_mount_visit_fn *fn, struct visit *v, unsigned timeout_ms)
{
    const int err = pfs_mount_visit(target, fn, v, sizeof(*v), timeout_ms);

    if (err || !v->error)
        return err;
    if (v->error == ENODEV)
        return pfs_fail(PFS_EIO,
                        "the driver sees no mount on %s: it was unmounted, or the kubelet's "
                        "directory lacks mountPropagation in the driver's pod",
                        target);
    if (v->error == EDQUOT)
        return pfs_fail(PFS_EIO, "the volume is full: give its claim more storage");
    return pfs_fail(PFS_EIO, "%s: %s", target, strerror(v->error));
}

int csi_target_usage(const char *target, struct statfs *out)
{
    struct visit v = {0};
    const int err = run(target, get_usage, &v, USAGE_MS);

    if (!err)
        *out = v.usage;
    return err;
}

int csi_target_set_group(const char *target, gid_t group)
{
    struct visit v = {.group = group};
    const int err = run(target, set_group, &v, GROUP_MS);

    return err ? pfs_context(err, "applying fsGroup %u", (unsigned)group) : 0;
}
