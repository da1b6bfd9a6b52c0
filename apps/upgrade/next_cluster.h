/* Converts the copy of a deployment's cluster, with its configuration, wherever that is kept. */
#ifndef PFS_APPS_UPGRADE_NEXT_CLUSTER_H
#define PFS_APPS_UPGRADE_NEXT_CLUSTER_H

#include "apps/upgrade/upgrade.h"
#include "apps/upgrade/work_branch.h"

/* A rehearsal collects the obstacles and sets the expected downtime, while the real run stops at a
 * new obstacle. Errors: those of pfs_pg_convert(); PFS_ENOTSUP pagefs doesn't know the version. */
int pfs_pg_next_cluster_make(struct pfs_pg_upgrade *u, struct pfs_pg_work_branch *w,
                             bool is_rehearsal) PFS_MUST_USE;

#endif
