#include "apps/follow/follow_progress.h"

#include "base/bytes.h"
#include "base/clock.h"

#define DELAY_MIN_NS (60 * PFS_NS_PER_S)
#define DELAY_MAX_NS (6 * 3600 * PFS_NS_PER_S)

/* An idle primary leaves records without a commit unflushed for 15 s or more. */
static enum pfs_follow_source_state keep_goal(struct pfs_follow_progress *p)
{
    if (!p->seen.timeline || p->seen.lsn >= p->goal.lsn || p->has_requested_flush)
        return PFS_FOLLOW_SOURCE_IS_FINE;
    p->has_requested_flush = true;
    return PFS_FOLLOW_SOURCE_MUST_FLUSH;
}

enum pfs_follow_source_state pfs_follow_see_source(struct pfs_follow_progress *p,
                                                   struct pfs_follow_position seen,
                                                   pfs_lsn inserted, uint64_t now_ns)
{
    const uint64_t before_ns = p->seen.time_ns;
    const bool is_primary = seen.timeline != 0;

    p->seen = seen;
    p->has_seen_primary |= is_primary;
    /* A standby may be behind its follower, and so may a primary after a failover. */
    if (is_primary && seen.timeline <= p->reached.timeline && inserted < p->reached.lsn)
        return PFS_FOLLOW_SOURCE_IS_REWOUND;
    /* A goal stands until it is reached, unless a crash or a failover has lost its WAL. */
    if (p->goal.lsn && p->goal.lsn <= inserted && p->goal.timeline == seen.timeline)
        return keep_goal(p);
    /* The position covers every commit that was logged by now, however late it is flushed. Taking
     * the time of the turn before also covers one that had read the clock but wasn't yet logged. */
    p->goal = (struct pfs_follow_position){before_ns, inserted, seen.timeline};
    p->goal_ns = now_ns;
    p->has_requested_flush = false;
    return PFS_FOLLOW_SOURCE_IS_FINE;
}

/* On another timeline, the same position has other commits. */
static bool is_connected(const struct pfs_follow_progress *p, enum pfs_follow_kind kind,
                         struct pfs_follow_position at)
{
    if (kind == PFS_FOLLOW_LOGICAL)
        return at.lsn != 0;
    return at.timeline && (!p->goal.timeline || at.timeline == p->goal.timeline);
}

struct pfs_follow_step pfs_follow_see_follower(struct pfs_follow_progress *p,
                                               enum pfs_follow_kind kind, bool has_archive,
                                               struct pfs_follow_position at)
{
    const bool has_goal = is_connected(p, kind, at) && p->goal.lsn && at.lsn >= p->goal.lsn;
    /* Otherwise it only replays the WAL that it had before its start. */
    const bool is_fed = is_connected(p, kind, at) || has_archive;
    const bool has_advanced = p->reached.lsn && at.lsn > p->reached.lsn;
    const struct pfs_follow_step step = {
        .as_of_ns = pfs_max64(at.time_ns, has_goal ? p->goal.time_ns : 0),
        .has_reached_goal = has_goal,
        .is_following = has_goal || kind == PFS_FOLLOW_ARCHIVE || (is_fed && has_advanced)};

    if (at.lsn)
        p->reached.lsn = at.lsn;
    if (at.timeline)
        p->reached.timeline = at.timeline;
    if (has_goal) {
        p->fresh_ns = p->goal_ns;
        p->goal.lsn = 0;
    }
    return step;
}

/* The delay doubles, and begins anew after a long time without a copy. */
uint64_t pfs_follow_next_delay_ns(const struct pfs_follow_settings *settings, uint64_t now_ns)
{
    const uint64_t due_ns = settings->resync_ns + settings->resync_delay_ns;

    if (now_ns > due_ns + DELAY_MAX_NS)
        return DELAY_MIN_NS;
    return pfs_min64(2 * settings->resync_delay_ns + DELAY_MIN_NS, DELAY_MAX_NS);
}
