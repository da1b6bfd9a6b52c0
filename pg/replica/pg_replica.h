/* A replica: a streaming standby on a child of its primary's branch. To Postgres, the child is the
 * primary's disk after a crash, so it needs no base backup. It needs Postgres 13 or later.
 *
 * Two small files in a data directory, its *marks*, record the branch's role in replication. Each
 * begins with the branch's id, so it means nothing in a copy. */
#ifndef PFS_PG_REPLICA_PG_REPLICA_H
#define PFS_PG_REPLICA_PG_REPLICA_H

#include <stdint.h>

#include "fs/postgres/timeline.h"
#include "pg/replica/replica_record.h"
#include "pg/sql/sql.h"

#define PFS_PG_MARK_REPLICA PFS_REPLICA_NAME /* see replica_record.h */
/* Holds the id of the branch that replaces this one in a fail-over (pg/replica/failover.h). */
#define PFS_PG_MARK_SEAL PFS_SEAL_NAME

/* The application_name of a gateway's connections to a primary. */
#define PFS_PG_GATEWAY_STANDBY "pagefs-gateway"

/* Read or write the mark file named `mark`. Reading gives its first line, or "" if there is none.
 * Writing is atomic and durable, and a NULL `text` removes the file. */
int pfs_pg_mark_read(const struct pfs_pg_cluster *c, const char *mark,
                     struct pfs_path *out) PFS_MUST_USE;
int pfs_pg_mark_write(const struct pfs_pg_cluster *c, const char *mark,
                      const char *text) PFS_MUST_USE;
/* Make everything durable that was written to the cluster's branch. Fails if it was fenced. */
int pfs_pg_cluster_sync(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Turn `c`, the cluster on a new child of the branch record->source, into a replica of that branch.
 * Errors: PFS_EAGAIN retry with a later copy; PFS_EINVAL the cluster can't have replicas. */
int pfs_pg_replica_prepare(const struct pfs_pg_cluster *c,
                           const struct pfs_pg_replica_record *record) PFS_MUST_USE;

struct pfs_pg_primary {
    const char *volume, *mount; /* as in struct pfs_pg_place */
    const char *branch;
    const char *pgdata;   /* below the root of the branch */
    const char *conninfo; /* from the user, overrides what is found; or NULL */
};

/* A recent state of the primary's branch, wherever that is written. */
struct pfs_pg_primary_state {
    struct pfs_path root;
    struct pfs_path writer;      /* the address of the branch's writer; "": unknown */
    struct pfs_pg_server server; /* as in postmaster.pid; port 0: there is none */
    bool served;
    bool is_unwritten; /* the state is still the parent's, and so is its postmaster.pid */
};
int pfs_pg_primary_inspect(const struct pfs_pg_primary *p,
                           struct pfs_pg_primary_state *out) PFS_MUST_USE;

/* Get the connection string by which the standby `c` reaches the primary. Errors: PFS_EAGAIN no
 * server runs on the primary's branch. */
int pfs_pg_primary_conninfo(const struct pfs_pg_cluster *c, const struct pfs_pg_primary *p,
                            struct pfs_path *out) PFS_MUST_USE;

/* Run a checkpoint on the primary. c: a copy of the primary's cluster. */
int pfs_pg_primary_checkpoint(const struct pfs_pg_cluster *c,
                              const struct pfs_pg_primary *p) PFS_MUST_USE;

/* Check that a replica belongs to the cluster in primary_data. Errors: PFS_ECHANGED it doesn't. */
int pfs_pg_replica_check_primary(const struct pfs_pg_cluster *c,
                                 const char *primary_data) PFS_MUST_USE;

/* A standby doesn't start with lower limits, such as max_connections, than its primary has. Raise
 * those that `s` sets too low. */
int pfs_pg_replica_raise_limits(const struct pfs_pg_control *primary,
                                struct pfs_pg_settings *s) PFS_MUST_USE;

/* Find the primary's server, and have the replica `c` stream from it after its next start or
 * reload. The replica adopts any limits, such as max_connections, that the primary has raised, and
 * gets its own files where the two servers would otherwise share a file. c->config must be set.
 * recorded: the settings from its record, in which those limits are raised, too; or NULL.
 * Until the caller closes *hold, the primary retains its WAL.
 * Errors: PFS_EAGAIN no server runs on the primary's branch; PFS_EIO the primary can't be reached,
 * or refuses; PFS_ECHANGED the replica belongs to another cluster. */
int pfs_pg_replica_stream_from(const struct pfs_pg_cluster *c, const struct pfs_pg_primary *primary,
                               const char *name, struct pfs_pg_settings *recorded,
                               struct pfs_pg_session **hold) PFS_MUST_USE;

/* Remove the settings that pfs_pg_replica_stream_from() has added. Until they or the replica's mark
 * are gone, a promotion fails. */
int pfs_pg_replica_stop_streaming(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Add the settings for a replica's command line, where ALTER SYSTEM can't undo them: it stops at no
 * recovery target of its primary, and a promotion fails until its mark is gone. */
int pfs_pg_replica_settings(struct pfs_pg_settings *s) PFS_MUST_USE;

/* Call this before a start: a server that has died in the midst of its promotion becomes a standby
 * again. Otherwise it would go on in its old timeline, beside files of the new one. */
int pfs_pg_replica_resume_promotion(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
