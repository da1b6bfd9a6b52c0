/* The Controller service of CSI: it checks requests, and turns items (claims and snapshots; see
 * csi_claim.h) into replies. It has no state, so any number of controllers may run at once. */
#ifndef PFS_APPS_CSI_CSI_CONTROLLER_H
#define PFS_APPS_CSI_CSI_CONTROLLER_H

#include "apps/csi/csi_claim.h"
#include "apps/csi/csi_driver.h"

extern const struct csi_part csi_controller_part;

/* --- what its files share --------------------------------------------------------------------- */

/* The protobuf messages that describe one item. They point to each other and to the item, so
 * neither the struct nor the item may move in memory. */
struct csi_volume_reply {
    Csi__V1__Volume volume;
    Csi__V1__VolumeContentSource source;
    Csi__V1__VolumeContentSource__SnapshotSource from_snapshot;
    Csi__V1__VolumeContentSource__VolumeSource from_volume;
};
struct csi_snapshot_reply {
    Csi__V1__Snapshot snapshot;
    Csi__V1__Timestamp time;
};
/* Fill in the reply for an item. */
void csi_volume_reply_init(struct csi_volume_reply *reply, struct csi_item *item);
void csi_snapshot_reply_init(struct csi_snapshot_reply *reply, struct csi_item *item);

/* Handlers of csi_controller_list.c. */
int csi_list_volumes(struct csi_session *s, struct pfs_grpc_call *call,
                     const Csi__V1__ListVolumesRequest *request) PFS_MUST_USE;
int csi_get_volume(struct csi_session *s, struct pfs_grpc_call *call,
                   const Csi__V1__ControllerGetVolumeRequest *request) PFS_MUST_USE;
int csi_list_snapshots(struct csi_session *s, struct pfs_grpc_call *call,
                       const Csi__V1__ListSnapshotsRequest *request) PFS_MUST_USE;

#endif
