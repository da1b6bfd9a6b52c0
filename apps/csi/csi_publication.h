/* What a NodePublishVolume asks for, once its fields are checked. */
#ifndef PFS_APPS_CSI_CSI_PUBLICATION_H
#define PFS_APPS_CSI_CSI_PUBLICATION_H

#include <sys/types.h>

#include "apps/csi/csi_driver.h"
#include "base/path.h"

#define CSI_NO_GROUP ((gid_t)-1)

struct csi_publication {
    const char *id, *target; /* borrowed from the request */
    bool is_inline;
    bool readonly;
    gid_t group;           /* the pod's fsGroup, or CSI_NO_GROUP */
    struct pfs_path flags; /* for mount.pagefs, each with a comma before it */
};

/* Errors: PFS_EINVAL; PFS_EBUSY no volume has such a capability. No message has the value of a
 * flag that isn't allowed, which may be a secret. */
int csi_publication_read(const Csi__V1__NodePublishVolumeRequest *request,
                         struct csi_publication *out) PFS_MUST_USE;

/* Check the two fields with which all calls about a publication begin. Errors: PFS_EINVAL. */
int csi_publication_check(const char *id, const char *path) PFS_MUST_USE;

#endif
