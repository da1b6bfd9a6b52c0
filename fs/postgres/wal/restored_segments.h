/* Lets a search of a branch's history skip the states in which Postgres is restoring a WAL segment
 * from the archive. Postgres copies the segment to RECOVERYXLOG, removes the one that it has
 * streamed, and renames the copy. Between the last two steps, the cluster lacks WAL that earlier
 * states have. LSNs are pagefs's.
 * Threads: any. */
#ifndef PFS_FS_POSTGRES_WAL_RESTORED_SEGMENTS_H
#define PFS_FS_POSTGRES_WAL_RESTORED_SEGMENTS_H

#include "fs/postgres/cluster_state.h"

/* Find the cluster's state before `state`, or `state` itself if it is the first. Restoring a
 * segment counts as one step. */
int pfs_pg_state_before(const struct pfs_pg_lifetime *life, pfs_lsn state,
                        pfs_lsn *out) PFS_MUST_USE;

/* If Postgres has removed a segment in this state, and the archive's copy isn't in its place yet,
 * set *state to the last state that has the segment. */
int pfs_pg_state_before_removal(const struct pfs_pg_lifetime *life, pfs_lsn *state) PFS_MUST_USE;

#endif
