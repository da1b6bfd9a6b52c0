/* The keeper: for each mount of the node, a thread ensures that the mount is served, and that its
 * supervisor process (csi_mount_launch.h) belongs to the newest keeper. csi_keeper_plan.h has the
 * states of a mount, and decides what to do in each. */
#ifndef PFS_APPS_CSI_CSI_MOUNT_KEEPER_H
#define PFS_APPS_CSI_CSI_MOUNT_KEEPER_H

#include "apps/csi/csi_driver.h"

/* The keeper's counterparts of the callbacks in struct csi_part (csi_driver.h). Start the keeper
 * once per process, after csi_mount_root_open(). */
int csi_keeper_start(const struct csi_driver *driver) PFS_MUST_USE;
void csi_keeper_stop(void);
bool csi_keeper_unhealthy(char *why, size_t size);
void csi_keeper_metrics(FILE *f);

#endif
