/* Exact points: finds the state of a branch in which a cluster has every transaction that committed
 * up to a point, and none that committed later.
 *
 * The point lies between two records of the WAL (wal_places.h). Each state of a branch is what a
 * crash could have left, so Postgres recovers it to the end of its WAL. Any state will do that has
 * the record before the point, and not the one behind it. There is none if one write has completed
 * both. Then the point is the state just behind that write, with the WAL cut between the two
 * (fs/tree/cut.h). That is what a crash during the write could have left: Postgres changes no other
 * file on the strength of WAL that it hasn't written yet.
 *
 * Of the states that will do, a time takes the nearest to itself, so that other files are as they
 * were then; the point before a transaction takes the last, and all others the first. A time holds
 * for all clusters of the branch. If no state suits them all, none gets a later commit, and each
 * has all that it had written by then. */
#ifndef PFS_FS_POSTGRES_PG_POINTS_H
#define PFS_FS_POSTGRES_PG_POINTS_H

#include "fs/volume/history.h"

/* A pfs_target_finder. */
int pfs_pg_points_find(const struct pfs_history *h, const struct pfs_target *target,
                       struct pfs_target_found *out) PFS_MUST_USE;

#endif
