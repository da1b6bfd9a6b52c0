/* Parses and validates the parameters of storage and snapshot classes, and the volume capabilities
 * in CSI requests. */
#ifndef PFS_APPS_CSI_CSI_CLASS_H
#define PFS_APPS_CSI_CSI_CLASS_H

#include "apps/csi/csi_claim.h"
#include "apps/csi/csi_driver.h"

/* The default for history_percent: history's share of a claim's capacity. */
#define CSI_HISTORY_PERCENT 50

/* Parse the parameters of a storage class or, with `is_snapshot`, of a snapshot class. Errors:
 * PFS_EINVAL a parameter is unknown, or its value is bad. */
int csi_class_parse(Csi__V1__Pair *const *parameters, size_t n, bool is_snapshot,
                    struct csi_class *out) PFS_MUST_USE;
/* Whether two classes have the same parameters. */
bool csi_class_equal(const struct csi_class *a, const struct csi_class *b);
/* Copy a point. Errors: PFS_EINVAL it is too long. */
int csi_point_copy(const char *text, char point[CSI_POINT_MAX + 1]) PFS_MUST_USE;

/* Check that a claim can be used with all these capabilities. Errors: PFS_EINVAL the list is empty,
 * or a capability is incomplete; PFS_ENOTSUP. */
int csi_capabilities_check(Csi__V1__VolumeCapability *const *capabilities, size_t n,
                           bool is_read_only) PFS_MUST_USE;

#endif
