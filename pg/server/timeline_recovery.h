/* Recovers Postgres clusters whose branch was set back to an older state (pg/files/timeline.h).
 * They would recover at their next start, but such a server is reported as ready long before it
 * accepts connections. So the recovery is done at once if the volume is mounted and programs of the
 * cluster's version are installed. */
#ifndef PFS_PG_SERVER_TIMELINE_RECOVERY_H
#define PFS_PG_SERVER_TIMELINE_RECOVERY_H

#include <jansson.h>
#include <stdbool.h>

#include "pg/server/cluster.h"

/* Whether a cluster was set back, and has yet to begin its new timeline. Recoveries that users have
 * prepared don't count. */
bool pfs_pg_timeline_is_pending(const char *data);

/* Call this before a start: if a server has died in the last steps of that recovery, it becomes
 * pending again. Otherwise the next one would go on in the old timeline. */
int pfs_pg_timeline_resume(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Called by a mount: have Postgres recover the clusters below this root that must begin a new
 * timeline. To keep the mount short, clusters that need more than ten seconds are left to their
 * next start. */
void pfs_pg_timelines_recover_soon(const char *root);

/* Call this after a change that set a branch back to an older state. Recovers its clusters, and
 * adds the results to the reply as "recovered". Those of the default branch also get their
 * subscriptions back (subscriptions.h). */
void pfs_pg_timelines_changed(const char *volume, json_t *reply);

#endif
