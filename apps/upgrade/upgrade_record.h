/* The record that an upgrade leaves in the new cluster, so that it can be rolled back:
 * PFS_PG_UPGRADE_FILE. */
#ifndef PFS_APPS_UPGRADE_UPGRADE_RECORD_H
#define PFS_APPS_UPGRADE_UPGRADE_RECORD_H

#include "apps/upgrade/work_branch.h"

/* Record in the work branch that the deployment's current branch holds the state before the
 * upgrade. */
int pfs_pg_upgrade_record_write(const struct pfs_pg_deployment *d,
                                const struct pfs_pg_work_branch *w) PFS_MUST_USE;

/* Use the record in the deployment's cluster to find the branch from before the upgrade, and the
 * cluster in that branch. Its programs are those in bindir; or if that is NULL, those that it had,
 * or any installed ones.
 * Errors: PFS_ENOENT there was no upgrade, or the branch is gone; PFS_ECHANGED it was changed. */
int pfs_pg_upgrade_record_follow(const struct pfs_pg_deployment *d, const char *bindir,
                                 struct pfs_path *branch, struct pfs_pg_cluster *out) PFS_MUST_USE;

#endif
