#include "fs/backup/expiry_rule.h"

#include "base/bytes.h"
#include "base/clock.h"

#define DAY_NS (86400 * PFS_NS_PER_S)

/* A clock that has jumped ahead looks like a pause between two clones. So the longest pause since
 * the i-th counts only as much as the second longest. For a generation that was replaced on
 * 1 March, with all times at the same hour:
 *
 *     later clones         now      pauses in days  age in days
 *     2 and 3 March        4 March  1, 1, 1         3
 *     2 and 3 March        3 June   1, 1, 92        3: the clock may be wrong
 *     1 April              1 May    31, 30          60: long pauses are usual here
 *     none                 3 June   94              0 */
static uint64_t age_ns(const struct pfs_generations *all, size_t i, uint64_t now_ns)
{
    uint64_t age = 0, longest = 0, second = 0, later_ns = now_ns;

    /* Walk back from now. Each time is clamped between that of the i-th and the one after it, so a
     * clock that was set back makes no span count twice. */
    for (size_t k = all->n; k-- > i;) {
        const uint64_t replaced_ns = pfs_max64(all->at[k].replaced_ns, all->at[i].replaced_ns);
        const uint64_t pause_ns = later_ns - pfs_min64(replaced_ns, later_ns);

        if (!all->at[k].replaced_ns)
            continue;
        second = pfs_max64(second, pfs_min64(longest, pause_ns));
        longest = pfs_max64(longest, pause_ns);
        age += pause_ns;
        later_ns -= pause_ns;
    }
    return age - longest + second;
}

/* The first of a day stays, so that a burst of clones can't push out what came before it.
 * Days are those of UTC. Say that clones run on the hour, and the newest generation is that of
 * 10 March, 11:00. The newest 48 reach back to 8 March, 12:00. Those of 01:00 to 11:00 on that day
 * are thinned out, and that of 00:00 stays until its time is up. */
static bool is_thinned_out(const struct pfs_generations *all, size_t i)
{
    const struct pfs_generation *g = &all->at[i];

    if (i == 0 || i + PFS_GENERATIONS_DENSE >= all->n || !g->state_ns)
        return false;
    return g[-1].state_ns / DAY_NS == g->state_ns / DAY_NS;
}

enum pfs_verdict pfs_expiry_decide(const struct pfs_generations *all, size_t i,
                                   const struct pfs_expiry_facts *facts)
{
    const struct pfs_generation *g = &all->at[i];
    const bool is_aged = age_ns(all, i, facts->now_ns) >= facts->keep_ns;

    /* It may be the only copy of a history that the source no longer has. */
    if (g->held)
        return PFS_KEPT_HELD;
    /* It may have been current until a moment ago. */
    if (!g->replaced_ns)
        return PFS_KEPT_UNDATED;
    if (!is_aged && !is_thinned_out(all, i))
        return PFS_KEPT_YOUNG;
    /* From here on it is due, so the verdict tells the user what holds it up. */
    if (facts->is_suspended)
        return PFS_KEPT_SUSPENDED;
    /* The last complete state stays however old it is, and so do the ones after it. */
    if (g->number >= facts->keeps_from)
        return PFS_KEPT_LATEST;
    /* A restore of the whole prefix would lack this volume. */
    if (g->is_needed)
        return PFS_KEPT_NEEDED;
    /* This comes last, so that it is reported only if the reader is the one obstacle. */
    if (g->is_read)
        return PFS_KEPT_READ;
    return is_aged ? PFS_EXPIRED_AGED : PFS_EXPIRED_THINNED;
}

static const struct {
    const char *name, *text;
} verdicts[] = {
    [PFS_KEPT_HELD] = {"held", "it is held"},
    [PFS_KEPT_UNDATED] = {"undated", "it isn't known when it was replaced"},
    [PFS_KEPT_YOUNG] = {"young", "its time hasn't come"},
    [PFS_KEPT_SUSPENDED] = {"suspended", "expiry is suspended"},
    [PFS_KEPT_LATEST] = {"latest", "too few complete states follow it"},
    [PFS_KEPT_NEEDED] = {"needed", "a generation of the prefix needs it"},
    [PFS_KEPT_READ] = {"read", "it is being read"},
    [PFS_EXPIRED_AGED] = {"aged", "its time is up"},
    [PFS_EXPIRED_THINNED] = {"thinned", "an earlier one of its day stays"},
    [PFS_EXPIRED_BY_HAND] = {"by_hand", "that was requested"},
};

const char *pfs_verdict_name(enum pfs_verdict verdict)
{
    return verdicts[verdict].name;
}

const char *pfs_verdict_text(enum pfs_verdict verdict)
{
    return verdicts[verdict].text;
}
