/* Starts a server on a branch of a mounted volume, in the part that the branch has. The server
 * keeps running after this process, unless the options say otherwise. */
#ifndef PFS_PG_HA_BRANCH_START_H
#define PFS_PG_HA_BRANCH_START_H

#include "pg/server/pg_place.h"

enum pfs_pg_part {
    PFS_PG_ORIGINAL,
    PFS_PG_COPY,
    PFS_PG_REPLICA,
    PFS_PG_HEIR, /* a replica whose branch has just got its primary's name */
};

/* A server that accepts connections. */
struct pfs_pg_started {
    struct pfs_path branch;
    enum pfs_pg_part part;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server;
    bool sandboxed, sockets_only;
};

/* Start it, and wait until it is ready. From now on interrupts are caught (base/interrupt.h). *out
 * is set only on success.
 * Errors: PFS_EEXIST one runs there already; PFS_EPERM none may; PFS_ECANCELED; those of its
 *         cluster, and of pfs_pg_server_wait(). */
int pfs_pg_branch_start(const struct pfs_pg_place *p, const char *name,
                        const struct pfs_pg_options *given,
                        struct pfs_pg_started *out) PFS_MUST_USE;

/* Make a child of the branch `of`, and start it as a replica. given: its name, or NULL. After an
 * error the child is deleted again. */
int pfs_pg_branch_start_replica(struct pfs_pg_place *p, const char *of, const char *given,
                                const struct pfs_pg_options *o,
                                struct pfs_pg_started *out) PFS_MUST_USE;

/* For a daemon that starts a copy by itself, and holds its lock: do all that comes before, and add
 * the server's settings to s. The options must ask for isolation. The caller releases the
 * sandbox in any case.
 * Errors: PFS_EPERM it gets no sandbox or no isolation; those of the cluster. Threads: any. */
int pfs_pg_branch_confine(struct pfs_pg_cluster *c, const char *root,
                          const struct pfs_pg_confinement *confinement,
                          const struct pfs_pg_options *o, struct pfs_pg_settings *s) PFS_MUST_USE;

/* For a caller that starts a primary by itself, with the settings s: give an original its
 * subscriptions back, or disconnect those that a copy has inherited (pg/server/subscriptions.h). */
int pfs_pg_settle_subscriptions(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                bool copy) PFS_MUST_USE;

#endif
