/* Decides which publication, the *holder*, may write to a branch. The decision is stored in a
 * record of the kind CSI_HOLDERS (csi_record.h):
 *
 *     {"holder": {"place": …, "node": …, "pod": {…}}, "former": [{"place": …, "uid": …}, …]}
 *
 * A place stands for a node and a target path. A publication is in the record from before it mounts
 * until it is unpublished: as the holder or, once another publication has found its pod gone, as a
 * former holder. Its mount is named after the pod's uid, and takes over only from the mounts of
 * former holders.
 *
 * Invariants
 * 1. A holder whose pod lives isn't replaced, even while it has no mount.
 * 2. A writer is fenced only if the API server has said that this very writer's pod is gone. That
 *    stays true, so it doesn't matter how long anybody stalls before the mount is made.
 * 3. A pod that is gone replaces no holder.
 *
 * If no API server can be asked about a holder, only the safekeepers know whether it is still
 * alive. Such a holder is replaced after the safekeepers have let the next publication mount. The
 * same applies to a holder whose pod has terminated but still exists: its mount may be saving what
 * the pod hasn't synced.
 * Errors of all functions: those of csi_record.h. Threads: any, with a session each. */
#ifndef PFS_APPS_CSI_CSI_HOLDER_H
#define PFS_APPS_CSI_CSI_HOLDER_H

#include "apps/csi/csi_driver.h"
#include "apps/csi/csi_record.h"
#include "base/path.h"

struct csi_holder {
    const struct csi_driver *driver;
    struct csi_session *session;
    const char *id; /* of the claim */
    const char *target;
    const json_t *pod; /* the publication's pod (csi_pod.h); or NULL */
};

/* Enter this publication in the record. Call this before mounting. *options receives the mount
 * options, each preceded by a comma. *is_new: the publication wasn't the holder before.
 * Errors: PFS_EBUSY another publication holds the branch, or the pod is gone; those of
 * csi_pod_fate(). */
int csi_holder_enter(const struct csi_holder *me, struct pfs_path *options,
                     bool *is_new) PFS_MUST_USE;

/* Confirm this publication as the holder. Call this after mounting, before the mount is used.
 * Errors: as for csi_holder_enter(). */
int csi_holder_confirm(const struct csi_holder *me) PFS_MUST_USE;

/* Remove this publication from the record, after unmounting. me->pod isn't needed. Succeeds if the
 * publication isn't in the record. */
int csi_holder_leave(const struct csi_holder *me) PFS_MUST_USE;

/* How often this process has replaced a holder whose pod was gone. */
uint64_t csi_holders_replaced(void);

#endif
