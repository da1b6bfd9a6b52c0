/* Parses and validates NodePublishVolume requests. */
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

/* Parse a request. Errors: PFS_EINVAL; PFS_EBUSY the requested capability isn't supported. Messages
 * never include the value of a rejected mount flag, which may be a secret. */
int csi_publication_read(const Csi__V1__NodePublishVolumeRequest *request,
                         struct csi_publication *out) PFS_MUST_USE;

/* Check the volume id and the path, which every request about a publication has. Errors:
 * PFS_EINVAL. */
int csi_publication_check(const char *id, const char *path) PFS_MUST_USE;

#endif
