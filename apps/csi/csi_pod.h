/* Identifies pods in the driver's records, and finds out whether a pod still runs.
 *
 * A pod is a JSON object with "namespace", "name", "uid" and "cluster". "cluster" is the uid of the
 * namespace kube-system, or "" if that can't be read. It keeps clusters that share pageservers from
 * mistaking each other's pods for deleted ones. Threads: any. */
#ifndef PFS_APPS_CSI_CSI_POD_H
#define PFS_APPS_CSI_CSI_POD_H

#include "apps/csi/csi_driver.h"

/* The kubelet's keys in the context of a volume begin with this. */
#define CSI_KUBELET_KEY "csi.storage.k8s.io/"

enum csi_fate {
    CSI_POD_UNKNOWN, /* there is no pod, or no API server that would know it */
    CSI_POD_LIVES,   /* also while it is being deleted, and while its node doesn't answer */
    CSI_POD_ENDED,   /* it never runs again, but its node may not have unmounted yet */
    CSI_POD_GONE,    /* it is deleted; this never changes again */
};

/* Whether the pod will never run again. */
static inline bool csi_pod_is_over(enum csi_fate fate)
{
    return fate == CSI_POD_ENDED || fate == CSI_POD_GONE;
}

/* The pod for which the kubelet publishes a volume. Ownership: the caller releases *out, which is
 * NULL if the request names none. Errors: PFS_EINVAL. */
int csi_pod_of(const struct csi_driver *driver, const Csi__V1__NodePublishVolumeRequest *request,
               json_t **out) PFS_MUST_USE;

/* Ask the API server for the pod's state. pod may be NULL. Errors: PFS_EIO it can't be found out
 * now; PFS_ECANCELED. */
int csi_pod_fate(const struct csi_driver *driver, const json_t *pod,
                 enum csi_fate *out) PFS_MUST_USE;

#endif
