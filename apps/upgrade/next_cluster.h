/* Creates the new cluster of a major upgrade. It converts the copy of the old cluster on the
 * upgrade's work branch (work_branch.h), together with its configuration, wherever that is
 * stored. */
#ifndef PFS_APPS_UPGRADE_NEXT_CLUSTER_H
#define PFS_APPS_UPGRADE_NEXT_CLUSTER_H

#include "apps/upgrade/upgrade.h"
#include "apps/upgrade/work_branch.h"

/* Convert w->cluster to the version of u->programs. A rehearsal collects what the upgrade would
 * break (obstacles.h) and sets the expected downtime, while the real run fails at a new obstacle.
 * Errors: those of pfs_pg_convert(); PFS_ENOTSUP pagefs doesn't know the version. */
int pfs_pg_next_cluster_make(struct pfs_pg_upgrade *u, struct pfs_pg_work_branch *w,
                             bool is_rehearsal) PFS_MUST_USE;

#endif
