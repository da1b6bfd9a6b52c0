#include "base/remove_tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"

#define DEPTH_MAX 512 /* each level takes a descriptor, and some stack */

/* The functions that follow return 0 or an errno. */
static int remove_at(int parent, const char *name, unsigned depth);

/* Before Linux 5.8, only another device reveals a mount. */
static bool is_mount_point(int parent, int fd)
{
    struct statx outer, inner;

    return statx(parent, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &outer) != 0 ||
           statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &inner) != 0 ||
           inner.stx_attributes & STATX_ATTR_MOUNT_ROOT ||
           inner.stx_dev_major != outer.stx_dev_major || inner.stx_dev_minor != outer.stx_dev_minor;
}

static int empty_at(int parent, const char *name, unsigned depth)
{
    const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    int first = 0;

    if (!dir) {
        pfs_close_quietly(fd);
        return errno == ENOENT || errno == ENOTDIR ? 0 : errno;
    }
    if (depth > DEPTH_MAX || (depth > 0 && is_mount_point(parent, fd))) {
        closedir(dir);
        return depth > DEPTH_MAX ? ENAMETOOLONG : EBUSY;
    }
    for (const struct dirent *entry; (errno = 0, entry = readdir(dir));) {
        const bool is_dot = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
        const int errnum = is_dot ? 0 : remove_at(fd, entry->d_name, depth + 1);

        first = first ? first : errnum;
    }
    first = first ? first : errno;
    closedir(dir);
    return first;
}

static int remove_at(int parent, const char *name, unsigned depth)
{
    if (unlinkat(parent, name, 0) == 0)
        return 0;
    if (errno == ENOENT)
        return depth == 0 ? ENOENT : 0;
    /* The error isn't always EISDIR: we may own a directory, but not its parent. */
    const int unlink_errnum = errno, errnum = empty_at(parent, name, depth);

    if (unlinkat(parent, name, AT_REMOVEDIR) == 0 || errno == ENOENT)
        return 0;
    return errnum ? errnum : errno == ENOTDIR ? unlink_errnum : errno;
}

int pfs_remove_tree_at(int parent, const char *name)
{
    return remove_at(parent, name, 0);
}

int pfs_remove_tree(const char *path)
{
    const int errnum = remove_at(AT_FDCWD, path, 0);

    return errnum && errnum != ENOENT ? pfs_fail_errno(errnum, "removing %s", path) : 0;
}

int pfs_remove_contents(const char *path)
{
    const int errnum = empty_at(AT_FDCWD, path, 0);

    return errnum ? pfs_fail_errno(errnum, "removing the contents of %s", path) : 0;
}
