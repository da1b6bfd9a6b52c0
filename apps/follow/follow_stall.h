/* Finds out why a physical follower waits for WAL. The answer comes from positions and exit codes;
 * the server's log only adds detail to a message. */
#ifndef PFS_APPS_FOLLOW_FOLLOW_STALL_H
#define PFS_APPS_FOLLOW_FOLLOW_STALL_H

#include "apps/follow/follow_server.h"

/* The state of the diagnosis, kept by the follower's agent (follow.h). Initially zeroed. */
struct pfs_follow_stall {
    /* Set by the agent in each iteration of its loop. */
    bool is_starved; /* the standby has found no WAL, and pauses before it asks again */
    bool is_source_primary;

    pfs_lsn at; /* how far the standby has replayed */
    /* Iterations in which it was seen at `at`, after all its WAL sources had failed. */
    unsigned turns;
    /* The last check's error, or 0; valid until the next check, or until the standby makes
     * progress. */
    int verdict;
    struct pfs_error why;
    pfs_lsn fork;     /* with PFS_ESTALE: the source's history leaves the follower's here; or 0 */
    uint64_t doubted; /* the newest timeline in the archive that may or may not be production's */
};

/* Call this in each iteration of the agent's loop. It may change and save the settings "timeline"
 * and "other_timeline".
 * Errors: PFS_ESTALE the follower needs a new copy, or has to be rewound; PFS_ECHANGED the source
 * has gone back in time; PFS_EIO a problem that may be temporary. */
int pfs_follow_stall_check(struct pfs_follow_stall *stall, struct pfs_follow *f,
                           const struct pfs_pg_cluster *c, struct pfs_pg_session *local,
                           pfs_lsn replayed) PFS_MUST_USE;
/* Whether a streaming standby has exited because its source's timeline history has diverged from
 * its own, which is fatal during startup. If so, this sets `fork` and the thread's error
 * message. */
bool pfs_follow_stall_has_forked(struct pfs_follow_stall *stall, struct pfs_follow *f,
                                 const struct pfs_pg_cluster *c);

#endif
