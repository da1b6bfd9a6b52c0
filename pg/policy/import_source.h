/* The server that a cluster was imported from. While that runs, the import must not act in its
 * name. The file pagefs.source in the data directory says where to look; it counts until the import
 * first runs as the original. It has two lines:
 *
 *     HOST            the name of the machine that made the import
 *     KIND PLACE      running DATADIR, stopped DATADIR, socket PATH, or address IP:PORT */
#ifndef PFS_PG_POLICY_IMPORT_SOURCE_H
#define PFS_PG_POLICY_IMPORT_SOURCE_H

#include "fs/postgres/follower_mark.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/sql.h"
#include "pg/policy/plan.h"

/* The text of the file. data: the source's directory, or "" if it is elsewhere. session: with its
 * server, or NULL if that is stopped. */
struct pfs_path pfs_pg_source_describe(const char *data, const struct pfs_pg_session *session);

/* Find out whether the source runs; that may take some seconds. It is gone if its directory has no
 * lock file, or its machine refuses connections. *place says where it is, for messages. */
int pfs_pg_source_look(const struct pfs_pg_cluster *c, enum pfs_pg_source_state *state,
                       struct pfs_path *place) PFS_MUST_USE;

/* Read a follower's mark under one of its two names; *out is zeros if there is none. */
int pfs_pg_source_mark(const char *data, const char *name,
                       struct pfs_follow_mark *out) PFS_MUST_USE;
/* Note that the cluster no longer follows a source, if it did. Errors: PFS_EBUSY its branch is the
 * one that follows. */
int pfs_pg_source_leave(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
