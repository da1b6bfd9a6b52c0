/* Computes how up to date a follower is, from the positions that its agent (the supervising
 * process, follow.h) sees in each iteration of its loop.
 *
 * The agent sets a *goal*: the end of the source's WAL, paired with a time such that all commits up
 * to that time lie before that position. Once the follower reaches the position, it has all commits
 * up to that time. */
#ifndef PFS_APPS_FOLLOW_FOLLOW_PROGRESS_H
#define PFS_APPS_FOLLOW_FOLLOW_PROGRESS_H

#include "apps/follow/follow.h"

struct pfs_follow_position {
    uint64_t time_ns; /* by the source's clock */
    pfs_lsn lsn;
    uint32_t timeline; /* 0: the source is a standby, or the follower doesn't stream */
};

/* The state that is kept between iterations. Initially zeroed. */
struct pfs_follow_progress {
    struct pfs_follow_position seen;    /* the source's flushed position in the last iteration */
    struct pfs_follow_position goal;    /* lsn 0: none is set */
    struct pfs_follow_position reached; /* by the follower */
    /* By our clock: when the current goal was set, and when the last goal that was reached had been
     * set. */
    uint64_t goal_ns, fresh_ns;
    bool has_seen_primary;
    bool has_requested_flush; /* for this goal */
};

enum pfs_follow_source_state {
    PFS_FOLLOW_SOURCE_IS_FINE,
    /* Unless the source flushes its WAL, the goal won't be reached soon. */
    PFS_FOLLOW_SOURCE_MUST_FLUSH,
    PFS_FOLLOW_SOURCE_IS_REWOUND, /* it lacks WAL that the follower has */
};

/* Record the source's position. inserted: the end of its last record, flushed or not. */
enum pfs_follow_source_state pfs_follow_see_source(struct pfs_follow_progress *p,
                                                   struct pfs_follow_position seen,
                                                   pfs_lsn inserted, uint64_t now_ns);

struct pfs_follow_step {
    uint64_t as_of_ns; /* the follower has all commits until this time; 0: nothing is known */
    bool has_reached_goal;
    bool is_following; /* it is known to get WAL */
};

/* Record the follower's position. at.time_ns is the time of its last commit. at.lsn is 0 if a
 * logical follower hasn't yet completed a round of applying commits. */
struct pfs_follow_step pfs_follow_see_follower(struct pfs_follow_progress *p,
                                               enum pfs_follow_kind kind, bool has_archive,
                                               struct pfs_follow_position at);

/* The minimum delay between the resync (a new copy of the source) that the agent begins now and the
 * next resync. */
uint64_t pfs_follow_next_delay_ns(const struct pfs_follow_settings *settings, uint64_t now_ns);

#endif
