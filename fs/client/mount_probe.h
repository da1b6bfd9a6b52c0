/* Asks a mount whether it answers, without hanging if it doesn't. */
#ifndef PFS_CLIENT_MOUNT_PROBE_H
#define PFS_CLIENT_MOUNT_PROBE_H

#include <stdbool.h>

#include "fs/node/mountpoint.h"

/* Whether statfs(), which the kernel never caches, blocks for some seconds; on a dead mount it
 * fails at once. The mount may only be slow, so use this only to choose whom to ask first. A thread
 * doesn't wait twice in a row for the same silent mount. */
bool pfs_mount_is_silent(const struct pfs_mount_entry *entry);

#endif
