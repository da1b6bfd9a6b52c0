#include "base/create_at.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"

static bool is_anothers(int dirfd)
{
    struct stat st;

    return geteuid() == 0 && fstat(dirfd, &st) == 0 && st.st_uid != 0;
}

/* The directory is held open: otherwise a user could replace it by one of root's own, and be given
 * what is created there. Best effort: if this fails, root can still use the file. */
static void give(int fd, int dir)
{
    struct stat st;

    if (fstat(dir, &st) == 0)
        (void)!fchown(fd, st.st_uid, st.st_gid);
}

int pfs_create_at(int dirfd, const char *name, int flags)
{
    int dir, fd;

    if (!is_anothers(dirfd))
        return pfs_beneath_open(dirfd, name, flags | O_CREAT);
    dir = pfs_beneath_parent(dirfd, &name);
    if (dir < 0)
        return -1;
    fd = pfs_beneath_open(dir, name, flags | O_CREAT | O_EXCL);
    if (fd >= 0)
        give(fd, dir);
    else if (errno == EEXIST && !(flags & O_EXCL))
        fd = pfs_beneath_open(dir, name, flags);
    pfs_close_quietly(dir);
    return fd;
}

int pfs_create_with_access(int dirfd, const char *name, int flags,
                           const struct pfs_file_access *access)
{
    const int dir = pfs_beneath_parent(dirfd, &name);
    const int fd =
        dir < 0 ? -1 : openat(dir, name, flags | O_CREAT | O_EXCL | O_CLOEXEC, access->mode);

    pfs_close_quietly(dir);
    if (fd < 0)
        return -1;
    if ((access->ignores_umask && fchmod(fd, access->mode) != 0) ||
        (access->sets_owner && fchown(fd, access->uid, access->gid) != 0)) {
        pfs_close_quietly(fd);
        return -1;
    }
    return fd;
}

int pfs_mkdir_at(int dirfd, const char *name)
{
    const int dir = pfs_beneath_parent(dirfd, &name);
    const int err = dir < 0 ? -1 : mkdirat(dir, name, 0700);

    if (!err && is_anothers(dirfd)) {
        const int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

        if (fd >= 0) {
            give(fd, dir);
            close(fd);
        }
    }
    pfs_close_quietly(dir);
    return err;
}
