/* Implements the CSI driver's role `certificates`: maintains a certificate authority, and the
 * certificates of the Helm chart's pods, in Kubernetes Secrets. Helm can't create them, since it
 * can't put rights (net/rights.h) into a certificate.
 *
 * The Secrets are the only state, and belong to no Helm release, so they outlast upgrades and
 * reinstallations. Each write is conditional, so several of these processes may run at once. A
 * certificate is replaced if it is missing, damaged, old, of another authority, or not what was
 * asked for. The authority is created if it is missing, and its validity is extended, but it is
 * never replaced. */
#ifndef PFS_APPS_CSI_CSI_CERTIFICATES_H
#define PFS_APPS_CSI_CSI_CERTIFICATES_H

#include "apps/csi/csi_driver.h"

/* Check the options --authority and --issue against the role. Errors: PFS_EINVAL. */
int csi_certificates_check(const struct csi_driver *driver) PFS_MUST_USE;

extern const struct csi_part csi_certificates_part;

#endif
