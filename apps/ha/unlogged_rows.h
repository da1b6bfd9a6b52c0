/* The obstacle `unlogged` (base/consent.h) to a planned change of the primary. */
#ifndef PFS_APPS_HA_UNLOGGED_ROWS_H
#define PFS_APPS_HA_UNLOGGED_ROWS_H

#include "base/consent.h"
#include "pg/cluster/cluster.h"

/* Check that no unlogged table has pages, or that the user accepts their loss. This only reads the
 * sizes of files. Errors: PFS_EPERM; those of reading. */
int pfs_ha_check_unlogged(const struct pfs_pg_cluster *primary,
                          const struct pfs_consent *consent) PFS_MUST_USE;

#endif
