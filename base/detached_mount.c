/* Wrappers for the system calls that create and attach detached mounts. glibc wraps them only since
 * 2.36. Their constants are in <linux/mount.h>, which conflicts with <sys/mount.h> in some
 * versions, so they have this file to themselves. */
#include "base/detached_mount.h"

#include <fcntl.h>
#include <linux/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/beneath.h"

int pfs_detached_mount_create(const char *type)
{
    const int context = (int)syscall(SYS_fsopen, type, FSOPEN_CLOEXEC);
    int fd = -1;

    if (context >= 0 && syscall(SYS_fsconfig, context, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0)
        fd = (int)syscall(SYS_fsmount, context, FSMOUNT_CLOEXEC, 0);
    pfs_close_quietly(context);
    return fd;
}

int pfs_detached_mount_clone(const char *path)
{
    return (int)syscall(SYS_open_tree, AT_FDCWD, path,
                        OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_RECURSIVE);
}

int pfs_detached_mount_attach(int mount_fd, const char *path)
{
    return (int)syscall(SYS_move_mount, mount_fd, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH);
}
