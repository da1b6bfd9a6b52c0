/* The driver's own file operations on a mount. They run in a child process, so that a hung mount
 * can't block a handler. Errors of both: PFS_EAGAIN the mount doesn't answer; PFS_EIO it fails, or
 * isn't there; PFS_ECANCELED. Threads: any. */
#ifndef PFS_APPS_CSI_CSI_TARGET_H
#define PFS_APPS_CSI_CSI_TARGET_H

#include <sys/types.h>
#include <sys/vfs.h>

#include "base/err.h"

/* Get what df shows. */
int csi_target_usage(const char *target, struct statfs *out) PFS_MUST_USE;

/* Apply an fsGroup: to the root directory, and, if that had another group, to all below it. Data
 * directories keep their modes and their contents, since Postgres would refuse any change. */
int csi_target_set_group(const char *target, gid_t group) PFS_MUST_USE;

#endif
