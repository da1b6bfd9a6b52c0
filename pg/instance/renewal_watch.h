/* The *watcher* of a replica that a user has started: a process that runs `pagefs pg renew` when
 * the replica is due (pg/replica/renewal_due.h). It exits with the server, and keeps no file of the
 * mount open. Its messages go into the server's log. */
#ifndef PFS_PG_INSTANCE_RENEWAL_WATCH_H
#define PFS_PG_INSTANCE_RENEWAL_WATCH_H

#include "pg/cluster/pg_place.h"

/* The user's renewal options for a replica. Without this record, the replica is never renewed
 * automatically. */
struct pfs_pg_renewal_options {
    uint64_t after_ns;
    bool ends_idle;
};
int pfs_pg_renewal_options_read(const struct pfs_pg_cluster *c,
                                struct pfs_pg_renewal_options *out) PFS_MUST_USE;
int pfs_pg_renewal_options_write(const struct pfs_pg_cluster *c,
                                 const struct pfs_pg_renewal_options *options) PFS_MUST_USE;

/* A replica whose server runs on this machine. */
struct pfs_pg_running_replica {
    struct pfs_path name, of; /* its branch, and its primary's */
    struct pfs_path pgdata;   /* below their roots, as "/data" or "/" */
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server;
    struct pfs_pg_renewal_options options;
};
/* Find the running replica on the branch `name`.
 * Errors: PFS_EINVAL the branch isn't a replica; PFS_ENOENT no server runs on it here. */
int pfs_pg_running_replica_find(const struct pfs_pg_place *p, const char *name, const char *pgdata,
                                struct pfs_pg_running_replica *out) PFS_MUST_USE;

/* Call this when a replica has started: start its watcher, if it is to have one. */
int pfs_pg_renewal_watch_start(const struct pfs_pg_place *p, const char *name,
                               const char *pgdata) PFS_MUST_USE;

/* Run the watcher's loop until the server exits. */
void pfs_pg_renewal_watch(const struct pfs_pg_place *p, const struct pfs_pg_running_replica *r);

#endif
