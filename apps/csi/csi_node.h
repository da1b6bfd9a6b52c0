/* CSI's Node service. A publication is one mount at the target path (csi_mounts.h), whose field
 * `note` records what the request asked for. csi_holder.h decides who may write, and csi_inline.h
 * creates the branches of inline volumes. */
#ifndef PFS_APPS_CSI_CSI_NODE_H
#define PFS_APPS_CSI_CSI_NODE_H

#include "apps/csi/csi_driver.h"

extern const struct csi_part csi_node_part;

/* The handlers in csi_node_publish.c. */
int csi_node_publish(void *driver, struct pfs_grpc_call *call, const void *request);
int csi_node_unpublish(void *driver, struct pfs_grpc_call *call, const void *request);

#endif
