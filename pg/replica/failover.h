/* Decides which Postgres server is the primary of a branch. These are pure functions: `pagefs ha`
 * carries out what they return, and so does tests/sim/sim_failover.c.
 *
 * The primary runs on the *named* branch: the one that currently has the branch name that the user
 * gave. Each standby runs on a branch of its own. Within one branch, the election of its writer is
 * the only lock that is needed. A *succession* moves the name to a standby's branch, the successor:
 *
 *     FENCE      become the writer of the primary's branch: its WAL ends here
 *     CATCH_UP   the successor durably gets the rest of that WAL, which it replays, and the files
 *                beside the cluster
 *     SEAL       record the successor in the primary's branch, in the same term as FENCE
 *     RENAME     the catalog gives the name to the successor
 *
 * The seal is the commit point. If it is committed, nobody has written to the branch since FENCE,
 * so the successor has every commit. Each later writer of the branch finds the seal, and completes
 * the succession instead of starting a server. Before the seal, nothing has happened that must be
 * undone.
 *
 * Invariant: a server accepts commits only on a branch that has had the name, and has no seal.
 * There is at most one such branch. No clock is trusted, and all facts may be outdated: a wrong
 * suspicion costs a fail-over, but never a commit. */
#ifndef PFS_PG_REPLICA_FAILOVER_H
#define PFS_PG_REPLICA_FAILOVER_H

#include <stdbool.h>
#include <stdint.h>

enum pfs_server_role {
    PFS_SERVER_NONE,
    PFS_SERVER_STARTING,
    PFS_SERVER_STANDBY,
    PFS_SERVER_PRIMARY,
};

/* What the agent (the `pagefs ha` process) on one host knows. */
struct pfs_failover_facts {
    uint32_t named; /* the branch that has the name */
    bool written;   /* the named branch has a writer */
    /* The named branch has had no writer for long enough to take it over. Without a quorum, neither
     * this nor `written` is known. */
    bool vacant;
    bool warm; /* this host is to run a standby */

    uint32_t own; /* the branch that is mounted here; 0: none */
    bool replica; /* `own` was created for a standby, and has never had the name */
    bool sealed;  /* `own` has a seal, as read after this host became its writer */
    bool lost;    /* the mount or server of `own` has exited, or is unusable */
    enum pfs_server_role server;
};

enum pfs_failover_action {
    PFS_FAILOVER_WAIT,
    PFS_FAILOVER_DROP,    /* stop the server and the mount */
    PFS_FAILOVER_TAKE,    /* mount the named branch, which fences its writer */
    PFS_FAILOVER_START,   /* start the server on the named branch */
    PFS_FAILOVER_COPY,    /* mount a new child of the named branch, as a replica */
    PFS_FAILOVER_FOLLOW,  /* start the standby, or make sure that it streams */
    PFS_FAILOVER_SUCCEED, /* a succession, from FENCE on */
    PFS_FAILOVER_RESUME,  /* finish the succession that has sealed our branch, from RENAME on */
    PFS_FAILOVER_PROMOTE, /* if the server is a standby, it begins to accept commits */
};

/* What the agent does next. */
enum pfs_failover_action pfs_failover_choose(const struct pfs_failover_facts *f);

enum pfs_succession_step {
    PFS_SUCCESSION_FENCE,
    PFS_SUCCESSION_CATCH_UP,
    PFS_SUCCESSION_SEAL,
    PFS_SUCCESSION_RENAME,
    PFS_SUCCESSION_UNSEAL,
    PFS_SUCCESSION_END,
};

/* Return the next step, given that `step` has returned `err`. sealed: the fenced branch has a seal.
 * RENAME fails with PFS_ENOENT if the successor can never get the name. */
enum pfs_succession_step pfs_succession_next(enum pfs_succession_step step, int err, bool sealed);

#endif
