/* Finds the two records of a cluster's WAL between which a *target* lies. A target is a time, a
 * Postgres LSN, a transaction or a restore point (fs/volume/history.h). */
#ifndef PFS_FS_POSTGRES_WAL_WAL_PLACES_H
#define PFS_FS_POSTGRES_WAL_WAL_PLACES_H

#include "fs/postgres/wal/wal_history.h"

/* The end of the error message for a target that is too old. */
#define PFS_PG_TOO_OLD                                                                             \
    "is older than the history that is kept, or than the cluster's time in this volume"

/* Postgres' LSNs; 0 where there is no such record. */
struct pfs_pg_wal_place {
    /* The end of the last record that the branch's state at the target must contain. */
    pfs_lsn in_end;
    pfs_lsn out_lsn, out_end; /* the first record that this state must not contain */
    pfs_lsn record;           /* the commit or the restore point that was asked for */
};

/* Find the position of a target in the WAL.
 * - A time lies before the first commit with a later timestamp, as in Postgres' own recovery. The
 *   history must begin shortly before that time.
 * - An LSN lies after the last record that ends at or before it.
 * - An xid may lack the epoch, and may be a subtransaction's.
 * - The point before a transaction that drops a database lies before all of its changes.
 * - If several restore points have the same name, the latest is used.
 * Errors: PFS_ERANGE the WAL doesn't contain the target; PFS_ECANCELED; those of reading. */
int pfs_pg_wal_place_find(struct pfs_pg_wal_history *w, const struct pfs_target *target,
                          struct pfs_pg_wal_place *out) PFS_MUST_USE;
/* Like pfs_pg_wal_place_find(), for a time on the source server that the cluster follows
 * (PFS_TARGET_SOURCE_TIME). is_logical: the cluster follows by logical replication. */
int pfs_pg_wal_place_at_source(struct pfs_pg_wal_history *w, const struct pfs_target *target,
                               bool is_logical, struct pfs_pg_wal_place *out) PFS_MUST_USE;

#endif
