/* Makes umount(8) call our helper (tools/commands/cmd_umount.c).
 *
 * umount(8) looks for /sbin/umount.TYPE, but the type that statfs(2) returns is only "fuse", and a
 * helper for that type would apply to all FUSE filesystems. However, umount(8) first reads
 * /run/mount/utab, where the option uhelper= names a helper. So this module has mount(8) write such
 * an entry; umount(8) removes it. */
#ifndef PFS_MOUNT_UNMOUNTING_H
#define PFS_MOUNT_UNMOUNTING_H

#include "fs/node/mount_options.h"

/* Call this when the volume was mounted in the background. Does nothing if the helper isn't
 * installed, the caller isn't root, or the mountpoint is a file descriptor: umount(8) then unmounts
 * by itself, and returns earlier. */
void pfs_unmounting_note(const struct pfs_mount_options *opt);

#endif
