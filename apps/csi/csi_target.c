#include "apps/csi/csi_target.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/client/mount_probe.h"

#ifndef FUSE_SUPER_MAGIC /* in the headers since Linux 5.17 */
#define FUSE_SUPER_MAGIC 0x65735546
#endif

#define USAGE_MS  10000
#define GROUP_MS  60000 /* the first reads may have to open the volume */
#define DEPTH_MAX 64    /* of the directories that an fsGroup reaches */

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

/* Returns 0 if the directory is a Postgres data directory, ENOENT if it isn't, or another errno. */
static int find_cluster(int dir)
{
    struct stat st;

    return fstatat(dir, "PG_VERSION", &st, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
}

static int share_entries(int dir, gid_t group, unsigned depth);

/* Give an open file or directory to the group, after all that is in it. So a call that is repeated
 * after its deadline skips what is done. */
static int share(int fd, const struct stat *st, gid_t group, unsigned depth)
{
    const mode_t wanted = S_ISDIR(st->st_mode) ? S_IRWXG | S_ISGID : S_IRGRP | S_IWGRP;
    int error;

    if (st->st_gid == group && (st->st_mode & wanted) == wanted)
        return 0;
    if (S_ISDIR(st->st_mode) &&
        ((error = find_cluster(fd)) != ENOENT || (error = share_entries(fd, group, depth + 1))))
        return error;
    return fchown(fd, (uid_t)-1, group) || fchmod(fd, (st->st_mode & 07777) | wanted) ? errno : 0;
}

/* Links aren't followed, and only files and directories are opened. */
static int share_entry(int dir, const struct dirent64 *entry, gid_t group, unsigned depth)
{
    const char *name = entry->d_name;
    struct stat st;
    int fd, error;

    if ((entry->d_type != DT_DIR && entry->d_type != DT_REG) || strcmp(name, ".") == 0 ||
        strcmp(name, "..") == 0)
        return 0;
    fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : errno;
    error = fstat(fd, &st) ? errno : share(fd, &st, group, depth);
    close(fd);
    return error;
}

static int share_entries(int dir, gid_t group, unsigned depth)
{
    struct dirent64 entries[4];
    ssize_t len = 0;
    int error = 0;

    while (!error && depth < DEPTH_MAX && (len = getdents64(dir, entries, sizeof(entries))) > 0)
        for (ssize_t at = 0; at < len && !error;) {
            const struct dirent64 *entry = (const void *)((const char *)entries + at);

            error = share_entry(dir, entry, group, depth);
            at += entry->d_reclen;
        }
    return len < 0 ? errno : error;
}

/* A directory that a user owns and that has the group already was prepared by the pod, perhaps to
 * become a data directory. */
static int apply_group(int root, gid_t group)
{
    const mode_t wanted = S_IRWXG | S_ISGID;
    struct stat st;
    bool keeps_mode;
    int error;

    if (fstat(root, &st) != 0)
        return errno;
    error = find_cluster(root);
    keeps_mode = error == 0;
    if (error == ENOENT)
        error = st.st_gid == group ? 0 : share_entries(root, group, 0);
    if (error)
        return error;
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
