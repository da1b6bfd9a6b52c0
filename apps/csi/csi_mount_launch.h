/* Starts and signals a keeper's *supervisors*. A supervisor is the process that holds one mount and
 * runs the worker process that serves it. Supervisors are the keeper's children, and may outlive
 * it. Threads: any. */
#ifndef PFS_APPS_CSI_CSI_MOUNT_LAUNCH_H
#define PFS_APPS_CSI_CSI_MOUNT_LAUNCH_H

#include <jansson.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"

/* Start a supervisor for a record (csi_mount_dir.h), and wait until its worker answers requests.
 * With `continues`, it takes over the existing mount (fs/mount/successor.h); otherwise it mounts.
 * The caller holds the lock from csi_mount_turn().
 * Errors: those of the mount; PFS_EAGAIN limit_s has passed, unless it is 0; PFS_ECANCELED. After
 * an error, the supervisor has exited; but see csi_supervisors_leave(). */
int csi_supervisor_launch(const char *dir, const json_t *record, bool continues,
                          unsigned limit_s) PFS_MUST_USE;
/* Call this when the process is about to exit. From then on, cancellation doesn't stop a supervisor
 * that is taking over a mount, since that supervisor may soon be the mount's only holder. */
void csi_supervisors_leave(void);

/* Whether `pid` is a running supervisor that this keeper has started. */
bool csi_supervisor_is_ours(pid_t pid);
/* Kill `pid` if it is one of this keeper's running supervisors. */
void csi_supervisor_kill(pid_t pid);
/* Whether the process `pid` runs the same executable file that a new supervisor would. */
bool csi_supervisor_is_current(pid_t pid);
/* Send this signal, unless it is 0, to all of this keeper's running supervisors. Returns their
 * number, and reaps the supervisors that have exited. */
unsigned csi_supervisors_signal(int signal);

#endif
