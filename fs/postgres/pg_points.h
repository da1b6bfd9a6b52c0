/* Exact points: finds the state of a branch in which a cluster has every transaction that committed
 * up to a point, and none that committed later.
 *
 * The point lies between two records of the WAL (wal_places.h). Each state of a branch is what a
 * crash could have left, so Postgres recovers it to the end of its WAL. Any state will do that has
 * the record before the point, and not the record after it. There is no such state if one write has
 * completed both records. Then the point is the state just after that write, with the WAL cut
 * between the two (fs/tree/cut.h). That is what a crash during the write could have left: Postgres
 * changes no other file on the strength of WAL that it hasn't written yet.
 *
 * Several states may qualify. For a time, the state nearest to that time is chosen, so that other
 * files are as they were then. For the point before a transaction the last state is chosen, and for
 * all other points the first. A time applies to all clusters of the branch. If no state is exact
 * for them all, no cluster gets a later commit, and each has all that it had written by then. */
#ifndef PFS_FS_POSTGRES_PG_POINTS_H
#define PFS_FS_POSTGRES_PG_POINTS_H

#include "fs/volume/history.h"

/* Find the exact point for a target: a time, a Postgres LSN, a transaction or a restore point
 * (fs/volume/history.h). This is a pfs_target_finder. */
int pfs_pg_points_find(const struct pfs_history *h, const struct pfs_target *target,
                       struct pfs_target_found *out) PFS_MUST_USE;

#endif
