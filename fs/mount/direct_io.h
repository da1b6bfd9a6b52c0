/* Chooses which files bypass the kernel's cache: all with the option cache=direct, and those of the
 * default branch while the volume has the setting direct_io. That setting can change at any time,
 * and takes effect for a file once nobody has it open (fs/tree/file_caching.h). */
#ifndef PFS_MOUNT_DIRECT_IO_H
#define PFS_MOUNT_DIRECT_IO_H

#include "fs/mount/mount.h"
#include "fs/tree/file_caching.h"

/* Choose the caching of a file that is being opened in a branch or view. Threads: any that answers
 * requests. */
enum pfs_caching pfs_direct_io_choose(struct pfs_mount *m, uint32_t branch,
                                      struct pfs_handle *handle);

#endif
