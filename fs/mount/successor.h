/* Lets a new supervisor (supervisor.h) take over the mount of an old one, which may run in another
 * container, or may be gone. The *worker* is the supervisor's child that serves the mount; the
 * locks are those of handover_dir.h. The steps, and what is left if either side is killed after
 * one:
 *
 *   1. fetch spare descriptors (spare_fds.h)         nothing has changed
 *   2. check that this program could continue        nothing has changed
 *   3. lock `successor`, and restart the worker      a paused mount; the old supervisor leaves
 *   4. lock `supervisor`                             a paused mount
 *   5. start a worker, as after any crash            a paused mount, until that worker is ready
 *
 * Any supervisor can continue a paused mount by the same steps, also one of the old version. */
#ifndef PFS_MOUNT_SUCCESSOR_H
#define PFS_MOUNT_SUCCESSOR_H

#include "fs/mount/spare_fds.h"
#include "fs/node/mount_options.h"

/* Carry out steps 1 to 4. The lock `supervisor` is held until this process exits.
 * Errors: those of pfs_spare_fetch() and pfs_handover_stop_supervisor(); PFS_EVERSION; PFS_EBUSY
 * there is another successor; PFS_ESTALE no version could continue the mount; PFS_EINVAL; PFS_EIO
 * and PFS_EACCES the pageservers or the store can't be reached. */
int pfs_successor_take(const char *dir, const struct pfs_mount_options *opt,
                       struct pfs_spare_fds *out) PFS_MUST_USE;

/* What identifies this process' PID namespace; 0: unknown. */
uint32_t pfs_pid_namespace(void);

#endif
