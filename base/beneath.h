/* Safe access to files below a directory that another user may own, such as a volume that root
 * mounts.
 *
 * The path of that directory comes from the caller and is trusted; it may contain links. The
 * directory's contents are controlled by its owner, who must not be able to redirect this process
 * to anybody else's files. So a path is resolved one component at a time, each relative to an open
 * directory, by these rules:
 *
 *  1. A symbolic link is followed only if nobody gains access through it. The link's owner, and the
 *     owner of its directory, must each be root, this process's user, or the owner of the target.
 *  2. In a directory that others may change, a file with several hard links is written only if it
 *     belongs to the directory's owner.
 *  3. Only regular files and directories are opened: a pipe would hang.
 *
 * These functions return what the system calls do, and set errno. A violation of rule 1, 2 or 3
 * gives ENOLINK, EMLINK or ENXIO, respectively. Descriptors are closed on exec. Threads: any. */
#ifndef PFS_BASE_BENEATH_H
#define PFS_BASE_BENEATH_H

#include <stdio.h>
#include <sys/stat.h>

/* Open the directory that contains the last component of *name, with O_PATH, and set *name to that
 * component. */
int pfs_beneath_parent(int dirfd, const char **name);

/* openat(); O_CREAT gives mode 0600, and O_TRUNC isn't allowed. O_PATH opens a socket, under rule
 * 2. */
int pfs_beneath_open(int dirfd, const char *name, int flags);
/* Like pfs_beneath_open(), with the directory given by its path. */
int pfs_beneath_open_in(const char *dir, const char *name, int flags);

/* These functions never follow a symbolic link in the last path component. */
int pfs_beneath_stat(int dirfd, const char *name, struct stat *st);
int pfs_beneath_unlink(int dirfd, const char *name, int flags);
int pfs_beneath_rename(int dirfd, const char *from, const char *to);

/* Like pfs_fail_errno(), for errors of the functions above. A violated rule is explained in the
 * message, and returned as PFS_EACCES. */
int pfs_beneath_fail(int errnum, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* close() that leaves errno as it is, and accepts -1. */
void pfs_close_quietly(int fd);

#endif
