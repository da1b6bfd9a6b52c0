/* Starts the supervisors of a keeper, which are its children, and may outlive it. Threads: any. */
#ifndef PFS_APPS_CSI_CSI_MOUNT_LAUNCH_H
#define PFS_APPS_CSI_CSI_MOUNT_LAUNCH_H

#include <jansson.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"

/* Start a supervisor for a record (csi_mount_dir.h), and wait until its worker answers requests.
 * continues: see fs/mount/successor.h; otherwise it mounts. The caller has the mount's turn.
 * Errors: those of the mount; PFS_EAGAIN limit_s has passed, unless it is 0; PFS_ECANCELED. The
 * supervisor is gone then; but see csi_supervisors_leave(). */
int csi_supervisor_launch(const char *dir, const json_t *record, bool continues,
                          unsigned limit_s) PFS_MUST_USE;
/* This process is about to end, so a supervisor that continues a mount may soon be its only holder:
 * from now on, cancellation leaves it running. */
void csi_supervisors_leave(void);

/* Whether this is one of them, and runs. */
bool csi_supervisor_is_ours(pid_t pid);
/* Kill it, if so. */
void csi_supervisor_kill(pid_t pid);
/* Whether this process runs the very program that would be started now. */
bool csi_supervisor_is_current(pid_t pid);
/* Send this signal, unless it is 0, to all that run. Returns how many do, and reaps the others. */
unsigned csi_supervisors_signal(int signal);

#endif
