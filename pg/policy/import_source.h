/* Tracks the *source*: the server that a cluster was imported from. While the source runs, the
 * imported cluster must not act as the original. The file pagefs.source in the data directory says
 * where the source is; it applies until the imported cluster first runs as the original. It has two
 * lines:
 *
 *     HOST            the name of the machine that made the import
 *     KIND PLACE      running DATADIR, stopped DATADIR, socket PATH, or address IP:PORT */
#ifndef PFS_PG_POLICY_IMPORT_SOURCE_H
#define PFS_PG_POLICY_IMPORT_SOURCE_H

#include "fs/postgres/follower_mark.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/sql.h"
#include "pg/policy/plan.h"

/* Return the text for pagefs.source. data: the source's data directory, or "" if it is on another
 * machine. session: connected to the source, or NULL if the source is stopped. */
struct pfs_path pfs_pg_source_describe(const char *data, const struct pfs_pg_session *session);

/* Find out whether the source runs; that may take some seconds. It is gone if its directory has no
 * lock file, or its machine refuses connections. *place says where it is, for messages. */
int pfs_pg_source_probe(const struct pfs_pg_cluster *c, enum pfs_pg_source_state *state,
                        struct pfs_path *place) PFS_MUST_USE;

/* Read the file in which a follower records the span of time that it covers
 * (fs/postgres/follower_mark.h). name: PFS_PG_FOLLOWER_MARK or PFS_PG_FOLLOWED_MARK. *out is zeroed
 * if the file doesn't exist. */
int pfs_pg_source_mark(const char *data, const char *name,
                       struct pfs_follow_mark *out) PFS_MUST_USE;
/* Record that the cluster no longer follows a source, if it did. Errors: PFS_EBUSY the cluster is
 * on the follower's own branch, and not on a copy of it. */
int pfs_pg_source_leave(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
