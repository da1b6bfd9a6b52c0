/* Holds spare descriptors (fs/mount/spare_fds.h) of all mounts of this node, so that programs which
 * use the mounts block, instead of failing, when a mount's supervisor process, or a keeper's whole
 * container, is gone. If no keeper has run for five minutes, the descriptors are closed: a program
 * that waits for a FUSE reply can't even be killed.
 * Threads: any. */
#ifndef PFS_APPS_CSI_CSI_MOUNT_SPARES_H
#define PFS_APPS_CSI_CSI_MOUNT_SPARES_H

#include "base/err.h"

/* Start and stop holding the descriptors, once per process. who: this holder's name, after which
 * its sockets are named (pfs_spare_listen()). */
int csi_spares_start(const char *who) PFS_MUST_USE;
void csi_spares_stop(void);

/* Fetch this mount's spare descriptors now, which otherwise happens within a second.
 * Errors: those of pfs_spare_fetch(). */
int csi_spares_hold(const char *dir);

#endif
