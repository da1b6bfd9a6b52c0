/* The driver's own file operations on a mount. They run in a child process, so that a hung mount
 * can't block a handler. Errors of both functions: PFS_EAGAIN the mount doesn't respond; PFS_EIO
 * the mount returns errors, or is missing; PFS_ECANCELED. Threads: any. */
#ifndef PFS_APPS_CSI_CSI_TARGET_H
#define PFS_APPS_CSI_CSI_TARGET_H

#include <sys/types.h>
#include <sys/vfs.h>

#include "base/err.h"

/* Get what df shows. */
int csi_target_usage(const char *target, struct statfs *out) PFS_MUST_USE;

/* Apply a pod's fsGroup to the mount's root directory and, if the root had another group, to
 * everything below it. The modes and contents of Postgres data directories aren't changed, since
 * Postgres would refuse any change. */
int csi_target_set_group(const char *target, gid_t group) PFS_MUST_USE;

#endif
