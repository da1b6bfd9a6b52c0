/* Recovers Postgres clusters whose branch was set back to an older state (fs/postgres/timeline.h).
 * They would recover at their next start, but such a server is reported as ready long before it
 * accepts connections. So the recovery is done at once if the volume is mounted and programs of the
 * cluster's version are installed. */
#ifndef PFS_PG_INSTANCE_TIMELINE_RECOVERY_H
#define PFS_PG_INSTANCE_TIMELINE_RECOVERY_H

#include <jansson.h>

#include "pg/cluster/cluster.h"

/* Called by a mount: have Postgres recover the clusters below this root that must begin a new
 * timeline. To keep mounting fast, clusters that need more than ten seconds are left to their next
 * start. */
void pfs_pg_timelines_recover_soon(const char *root);

/* Call this after a change that set a branch back to an older state. Recovers its clusters, and
 * adds the results to the reply as "recovered" and "keeps_unlogged". Originals are also
 * rearmed (disarm.h). */
void pfs_pg_timelines_changed(const char *volume, json_t *reply);

/* Call this before starting a server on a cluster with its programs. If it was set back to a clean
 * shutdown and has unlogged tables, it is recovered now, in a way that keeps their rows. After an
 * error, the recovery is left to the server. */
void pfs_pg_timeline_keep_unlogged(const struct pfs_pg_cluster *c);

#endif
