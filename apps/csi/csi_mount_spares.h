/* Holds spare descriptors (fs/mount/spare_fds.h) of all mounts of this node, so that their programs
 * only wait when a supervisor, or a keeper's whole container, is gone. If no keeper has run for
 * five minutes, it lets go: a program that waits for an answer can't even be killed.
 * Threads: any. */
#ifndef PFS_APPS_CSI_CSI_MOUNT_SPARES_H
#define PFS_APPS_CSI_CSI_MOUNT_SPARES_H

#include "base/err.h"

/* who: see pfs_spare_listen(). Once for each process. */
int csi_spares_start(const char *who) PFS_MUST_USE;
void csi_spares_stop(void);

/* Hold those of this mount now, which otherwise happens within a second.
 * Errors: those of pfs_spare_fetch(). */
int csi_spares_hold(const char *dir);

#endif
