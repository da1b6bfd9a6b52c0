/* Exports the metrics of this node's mounts, which have no metrics port of their own. */
#ifndef PFS_APPS_CSI_CSI_MOUNT_METRICS_H
#define PFS_APPS_CSI_CSI_MOUNT_METRICS_H

#include <stdio.h>

/* Ask all mounts for their status at once, and write the metrics of those that answer within a few
 * seconds. Threads: any. */
void csi_mount_metrics(FILE *f);

#endif
