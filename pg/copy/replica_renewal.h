/* Replaces a replica that a user has started by a fresh one, with the same name, port, command line
 * and configuration files (pg/replica/renewal_due.h says why). Two servers can't share a port, so
 * this takes a restart:
 *
 *  1. Check that nobody would be harmed (pg/replica/renewal_ready.h).
 *  2. Have the primary make a checkpoint, so that the fresh replica has little to recover, and
 *     rehearse its start.
 *  3. Check the clients again, and stop the server.
 *  4. Branch the primary, and prepare that branch. It is made after the stop, so it has all that
 *     the old server has ever shown.
 *  5. Pass the name to it, and start its server. If that fails, go back to the old branch.
 *
 * If the renewal is killed, whichever branch then has the name can be started with `pagefs pg
 * start`. */
#ifndef PFS_PG_COPY_REPLICA_RENEWAL_H
#define PFS_PG_COPY_REPLICA_RENEWAL_H

#include "pg/instance/branch_start.h"
#include "pg/instance/renewal_watch.h"

/* Renew a replica. ends_idle: terminate idle sessions this time, whatever the replica's recorded
 * options say.
 * Errors: PFS_EBUSY something prevents the renewal; any other. The message says if no server is
 * left running. */
int pfs_pg_replica_renew(struct pfs_pg_place *p, const struct pfs_pg_running_replica *replica,
                         bool ends_idle, struct pfs_pg_started *out) PFS_MUST_USE;

/* Renew all replicas on this machine's mount of a volume that are due, ignoring the minimum age.
 * Notices report the outcome. Errors: PFS_ECANCELED. */
int pfs_pg_replicas_renew_due(const char *volume) PFS_MUST_USE;

/* If this branch is a replica, block steps 3 to 5 of its renewal until the caller closes *fd, which
 * it must do even after an error. Refreshes the list of branches in *p. */
int pfs_pg_replica_renewal_hold(struct pfs_pg_place *p, const char *name, int *fd) PFS_MUST_USE;
/* Like pfs_pg_replica_renewal_hold(), but for all replicas of the mount. Errors: PFS_EBUSY a
 * renewal in progress doesn't finish. */
int pfs_pg_replica_renewals_hold(struct pfs_pg_place *p, int *fd) PFS_MUST_USE;

#endif
