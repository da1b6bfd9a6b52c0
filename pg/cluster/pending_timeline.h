/* Detects a cluster that was set back to an older state, and is prepared to begin a new timeline
 * (fs/postgres/timeline.h). */
#ifndef PFS_PG_CLUSTER_PENDING_TIMELINE_H
#define PFS_PG_CLUSTER_PENDING_TIMELINE_H

#include "pg/cluster/cluster.h"

/* Whether postgresql.auto.conf still has the settings for beginning a new timeline. */
bool pfs_pg_timeline_has_settings(const char *data);

/* Whether a cluster was set back, and has yet to begin its new timeline. Recoveries that users have
 * prepared don't count. */
bool pfs_pg_timeline_is_pending(const char *data);

/* Call this before starting a server. If a server died in the last steps of the recovery that
 * begins the new timeline, this makes the recovery pending again. Otherwise the next server would
 * continue in the old timeline. */
int pfs_pg_timeline_resume(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
