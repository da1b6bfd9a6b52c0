/* Inline volumes: a branch that is created for a pod, and deleted with the pod. It is a claim
 * (csi_claim.h) that isn't listed, and whose field `note` identifies the pod.
 *
 * Anyone who may create a pod can set the volume's attributes, so sources are restricted. The
 * source is given either by the attribute `claim`, which is looked up in the pod's own namespace,
 * or by `from`, an id that one of driver->inline_from matches. `point` chooses a state of the
 * source's past; with `from`, a pattern must allow that, too.
 * Threads: any, with a session each. */
#ifndef PFS_APPS_CSI_CSI_INLINE_H
#define PFS_APPS_CSI_CSI_INLINE_H

#include "apps/csi/csi_claim.h"
#include "apps/csi/csi_driver.h"

/* Create the branch for this request, or find the existing one; *is_new says which. pod: see
 * csi_pod.h. The caller releases *out.
 * Errors: PFS_EINVAL the attributes are invalid; PFS_EACCES that source isn't allowed; PFS_ENOENT
 * it doesn't exist; PFS_EBUSY the claim isn't bound yet; those of csi_item_create() and
 * kube_api_get(). */
int csi_inline_create(const struct csi_driver *driver, struct csi_session *s,
                      const Csi__V1__NodePublishVolumeRequest *request, const json_t *pod,
                      struct csi_item *out, bool *is_new) PFS_MUST_USE;

/* Delete the branch of the inline volume that the kubelet calls `volume_id`, if it exists. Errors:
 * those of csi_item_delete(). */
int csi_inline_delete(struct csi_session *s, const char *volume_id) PFS_MUST_USE;

/* Periodically deletes the inline volumes whose pods are gone, since a lost node never unpublishes
 * its volumes. */
extern const struct csi_part csi_inline_part;

#endif
