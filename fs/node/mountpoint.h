/* Mountpoints, and the system's table of mounts. */
#ifndef PFS_NODE_MOUNTPOINT_H
#define PFS_NODE_MOUNTPOINT_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

#define PFS_MOUNT_TYPE "fuse.pagefs"
/* The hidden directory in the mount of a branch that gives access to the volume's other branches
 * and snapshots. */
#define PFS_HIDDEN_NAME ".pagefs"
/* The symlink to the volume's local directory. It is in .pagefs, or in the root of the mount of a
 * whole volume. */
#define PFS_LOCAL_NAME "local"

/* A supplementary group that opens past states (fs/mount/past_access.h). Root's commands give it to
 * a program that they run as a cluster's owner. Systems leave this id unused, since it is -1 in 16
 * bits. */
#define PFS_PAST_READER_GID 65535

struct pfs_mount_entry {
    const char *device; /* "0:52", of the filesystem */
    const char *dir;
    bool readonly;
    bool slave;         /* mounts and unmounts propagate to this mount from another namespace */
    const char *type;   /* PFS_MOUNT_TYPE for pagefs */
    const char *source; /* for pagefs: the volume's absolute path, or its URL */
    unsigned user;      /* uid of the user who mounted a FUSE filesystem; else 0 */
};

/* Call cb for each line of mountinfo, in the order of mounting. A nonzero result of cb ends the
 * walk and is returned. Errors: PFS_EIO, PFS_EACCES /proc isn't available. */
typedef int pfs_mounts_cb(void *ctx, const struct pfs_mount_entry *entry);
int pfs_mounts_walk(pfs_mounts_cb *cb, void *ctx) PFS_MUST_USE;

/* Parse one line of mountinfo in place. False if it has another format. */
bool pfs_mounts_parse(char *line, struct pfs_mount_entry *out);

/* The absolute path of the volume's directory on this machine, for a pagefs mount. If the source is
 * a URL, this asks the mount; if the mount is dead, the result is the default directory if the
 * mount has used that, or else the mount point. Ownership: the caller frees *out. Errors:
 * PFS_ENOMEM; PFS_ENOENT the mount of a served volume does not respond. */
int pfs_mounts_volume(const struct pfs_mount_entry *entry, char **out) PFS_MUST_USE;

/* Does the table have a pagefs mount, dead or alive, that uses this volume directory (absolute
 * path)? */
bool pfs_volume_is_mounted(const char *volume);

/* The absolute path of a volume's directory. Ownership: the caller frees *out. */
int pfs_volume_resolve(const char *volume, char **out) PFS_MUST_USE;

/* The absolute path of a directory on which the volume (absolute path) can be mounted. If a dead
 * daemon left a mount with the same source there, this removes it. /dev/fd/N, an open /dev/fuse
 * that another program mounts, is returned unchanged. Errors: PFS_ENOENT, PFS_ENOTDIR, PFS_EBUSY in
 * use, PFS_EINVAL one directory is inside the other. Ownership: the caller frees *out. */
int pfs_mountpoint_resolve(const char *dir, const char *volume, const char *source,
                           char **out) PFS_MUST_USE;

/* True for /dev/fd/N. */
bool pfs_mountpoint_is_fd(const char *mountpoint);

/* The device of the filesystem mounted last on this directory (absolute path). False if nothing is
 * mounted there. */
bool pfs_mountpoint_device(const char *mountpoint, char *device, size_t size);

/* Remove the last mount on this directory (absolute path), even if it is in use. An ordinary user
 * can remove their own FUSE mounts. Returns whether that has succeeded. */
bool pfs_mountpoint_detach(const char *mountpoint);

/* Remove our mount if it still exists after its connection was closed. */
void pfs_mountpoint_detach_dead(const char *mountpoint, const char *device);

/* Improve the error message after the directory `volume` has failed to open. A read-only mount of
 * an object store leaves its local directory empty; if that is the cause, the message says so.
 * Returns err. */
int pfs_mounts_explain_no_volume(int err, const char *volume);

#endif
