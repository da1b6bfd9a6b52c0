/* Starts a server on a branch of a mounted volume, as the original or as a copy, whichever its
 * cluster is. The server keeps running after this process exits, unless the options say
 * otherwise. */
#ifndef PFS_PG_INSTANCE_BRANCH_START_H
#define PFS_PG_INSTANCE_BRANCH_START_H

#include "pg/policy/outage.h"
#include "pg/process/pg_place.h"

/* A server that accepts connections. */
struct pfs_pg_started {
    struct pfs_path branch;
    struct pfs_pg_spec spec;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server;
    bool sandboxed, sockets_only;
    bool wants_tcp;          /* the user has given a port, but no addresses */
    struct pfs_path notices; /* lines for the user */
};

/* Start it, and wait until it is ready. From now on interrupts are caught (base/cancel.h). *out
 * is set only on success. A replica gets the options that aren't given from its record
 * (pg/replica/replica_record.h).
 * Errors: PFS_EEXIST one runs there already; PFS_EPERM none may; PFS_ECANCELED; those of its
 *         cluster, and of pfs_pg_server_wait(). */
int pfs_pg_branch_start(const struct pfs_pg_place *p, const char *name,
                        const struct pfs_pg_options *given,
                        struct pfs_pg_started *out) PFS_MUST_USE;

/* Start a server in place of one that was stopped: with its port, its programs and the settings
 * that its user has given, or by its systemd unit. pgdata: below the branch's root. */
int pfs_pg_branch_start_again(const struct pfs_pg_place *p, const char *name, const char *pgdata,
                              const struct pfs_pg_outage *was,
                              struct pfs_pg_started *out) PFS_MUST_USE;

#endif
