/* The steps by which a keeper creates, recovers and removes one mount. Any step may be cut short by
 * a kill, and is then finished or undone by the next keeper. Waiting ends when the thread is
 * canceled (base/cancel.h).
 * Threads: any. */
#ifndef PFS_APPS_CSI_CSI_MOUNT_STEPS_H
#define PFS_APPS_CSI_CSI_MOUNT_STEPS_H

#include "apps/csi/csi_mounts.h"

/* The keeper's implementation of csi_mount_start() and csi_mount_end() (csi_mounts.h). shared:
 * mount options to put before mount->options, or NULL. */
int csi_step_start(const struct csi_mount *mount, const char *shared) PFS_MUST_USE;
int csi_step_end(const char *target) PFS_MUST_USE;

/* --- for a caller that has the mount's turn --------------------------------------------------- */

/* Recover a mount whose supervisor process has exited. The caller holds the lock from
 * csi_mount_turn(). A paused mount (see enum csi_mount_state) is continued. If the mount is dead,
 * can never be continued, or `gives_up` is set, its servers are stopped and it is mounted again. If
 * nothing is left of the mount, it is forgotten.
 * Errors: PFS_EFENCED the mount stays dead; PFS_EAGAIN another process is working on it; those of
 * mounting. */
int csi_step_revive(const char *dir, const json_t *record, bool gives_up) PFS_MUST_USE;

/* Unmount, and remove the mount's directory. record may be NULL. */
int csi_step_finish(const char *dir, const json_t *record) PFS_MUST_USE;

/* How many dead mounts this process has mounted again. */
uint64_t csi_step_repairs(void);

#endif
