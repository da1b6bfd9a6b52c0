/* Exports the cluster on a temporary branch to a directory outside the volume. */
#ifndef PFS_PG_IMPORT_EXPORT_H
#define PFS_PG_IMPORT_EXPORT_H

#include "pg/copy/temp_branch.h"
#include "pg/process/server.h"

/* Copy the cluster to an ordinary directory, as in transfer.h. *out is the cluster there. Its
 * subscriptions are disconnected if the options say "copy", and reconnected if "original".
 * updates: an earlier export in `target` is brought up to date (export_update.h). */
int pfs_pg_export(const struct pfs_temp_branch *branch, const struct pfs_pg_options *o,
                  const char *target, bool updates, struct pfs_pg_cluster *out) PFS_MUST_USE;

#endif
