/* Reads and writes PFS_PG_UPGRADE_FILE, the record that a major upgrade leaves in the new cluster
 * so that the upgrade can be rolled back. */
#ifndef PFS_APPS_UPGRADE_UPGRADE_RECORD_H
#define PFS_APPS_UPGRADE_UPGRADE_RECORD_H

#include "apps/upgrade/work_branch.h"

/* Write the record into the new cluster on `w`. It names d's current branch as the one that holds
 * the state before the upgrade. */
int pfs_pg_upgrade_record_write(const struct pfs_pg_deployment *d,
                                const struct pfs_pg_work_branch *w) PFS_MUST_USE;

/* Use the record in d->cluster to find the branch from before the upgrade, and the cluster in that
 * branch. That cluster gets the programs in `bindir`. If `bindir` is NULL, it gets its former
 * programs if they still exist, and otherwise any installed ones of its version.
 * Errors: PFS_ENOENT there was no upgrade, or the branch is gone; PFS_ECHANGED it was changed. */
int pfs_pg_upgrade_record_follow(const struct pfs_pg_deployment *d, const char *bindir,
                                 struct pfs_path *branch, struct pfs_pg_cluster *out) PFS_MUST_USE;

#endif
