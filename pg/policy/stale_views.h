/* Logical replication doesn't send the rows of materialized views, so a follower has those of its
 * first copy, or none. A copy of the follower refreshes them before its first server starts. */
#ifndef PFS_PG_POLICY_STALE_VIEWS_H
#define PFS_PG_POLICY_STALE_VIEWS_H

#include "pg/process/server.h"

/* Whether the cluster comes from a logical follower, and its views haven't been refreshed yet. */
bool pfs_pg_views_are_stale(const struct pfs_pg_cluster *c);

/* Refresh the views if they are stale. No server may run. A view that can't be refreshed is left
 * without data, so that a query of it fails. With the setting pagefs.refresh_views=off, all are.
 * Errors: those of single_user.h. */
int pfs_pg_views_refresh(const struct pfs_pg_cluster *c,
                         const struct pfs_pg_settings *s) PFS_MUST_USE;

#endif
