/* Checks that a catalog is consistent. catalog.h lists the invariants. */
#ifndef PFS_FS_VOLUME_CATALOG_CATALOG_CHECK_H
#define PFS_FS_VOLUME_CATALOG_CATALOG_CHECK_H

#include "fs/volume/catalog/catalog.h"

/* Check the invariants. Errors: PFS_ECORRUPT; the message says which one is violated. */
int pfs_catalog_check(const struct pfs_catalog *c) PFS_MUST_USE;
/* Check the invariants of a draft (a catalog that is being edited), examining only the entries that
 * were added, altered or removed. */
int pfs_catalog_check_draft(const struct pfs_catalog *c) PFS_MUST_USE;

#endif
