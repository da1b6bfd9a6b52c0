/* Frees space in branches that are near their quota, so that expired history doesn't fill the
 * quota. Above 75 % of its quota, a branch is merged whenever enough history has expired. With
 * `quota_trims`, history is dropped without waiting for it to expire.
 *
 * Invariant: writes begin to fail at a quota only after the branch was flushed and then merged
 * without the history that it may drop, and only if the data written before that flush still
 * exceeds the quota. Until then writes are delayed. History that readers on other machines pin for
 * a long time counts as needed. */
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/merge/store_reclaim.h"
#include "fs/volume/volume_impl.h"

#define RECLAIM_PART 8                   /* of a quota */
#define READERS_NS   (90 * PFS_NS_PER_S) /* mounts move on, and a pageserver's first minute ends */

bool pfs_quota_is_near(uint64_t quota, uint64_t size)
{
    return quota && size > quota - quota / 4;
}

/* How far the horizon must move for a merge to be worthwhile. The distance shrinks as the branch
 * approaches its quota. */
static uint64_t reclaim_step(uint64_t quota, uint64_t size)
{
    return size > quota ? 0 : pfs_max64(pfs_min64(quota / RECLAIM_PART, quota - size), quota / 32);
}

/* Give up the older half of the history, or more, so that the horizon passes `due`. */
static void trim(struct pfs_volume *vol, struct pfs_branch_entry *entry, pfs_lsn due,
                 uint64_t least)
{
    const pfs_lsn horizon = pfs_store_horizon(entry->store), head = pfs_store_head(entry->store);
    const pfs_lsn to = pfs_max64(horizon + pfs_max64((head - horizon) / 2, least), due + 1);

    if (head > due && pfs_rule_apply(vol, entry, pfs_min64(to, head)))
        pfs_log_warn("volume", "history can't be shortened: %s", pfs_err_message());
}

/* A merge that has just finished may have freed space, so check for a running merge first, and
 * measure the branch afterwards. */
static void reclaim_branch(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                           struct pfs_branch_entry *entry, uint64_t quota)
{
    const pfs_lsn done = pfs_store_reclaimed(entry->store);
    struct pfs_store_stats stats;
    uint64_t size;
    pfs_lsn due;

    pfs_store_stats(entry->store, &stats);
    size = pfs_store_own_bytes(&stats);
    if (done == PFS_LSN_MAX || !pfs_quota_is_near(quota, size))
        return;
    due = done + (ref->quota_trims ? reclaim_step(quota, size) : quota / RECLAIM_PART);
    if (ref->quota_trims && pfs_store_horizon(entry->store) <= due)
        trim(vol, entry, due, quota / RECLAIM_PART);
    if (pfs_store_horizon(entry->store) > due)
        pfs_store_reclaim(entry->store);
}

static void begin_freeing(struct pfs_volume *vol, const struct pfs_catalog *c,
                          struct pfs_branch_entry *entry, bool trims)
{
    entry->freeing.is_on = true;
    entry->freeing.step = PFS_FREEING_BEGUN;
    entry->freeing.since_ns = pfs_mono_ns();
    entry->freeing.head = pfs_store_head(entry->store);
    entry->freeing.goal = trims ? entry->freeing.head : pfs_rule_wanted_horizon(vol, c, entry);
}

static void go_on_freeing(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    if (pfs_store_reclaimed(entry->store) == PFS_LSN_MAX)
        return;
    if (entry->freeing.step == PFS_FREEING_MERGES) { /* it is judged by the next measurement */
        entry->freeing.step = PFS_FREEING_MERGED;
        return;
    }
    if (pfs_rule_apply(vol, entry, pfs_min64(entry->freeing.goal, pfs_store_head(entry->store))) ==
            0 &&
        pfs_store_horizon(entry->store) < entry->freeing.goal &&
        pfs_mono_ns() - entry->freeing.since_ns < READERS_NS)
        return;
    pfs_store_reclaim(entry->store);
    entry->freeing.step = PFS_FREEING_MERGES;
}

void pfs_quota_reclaim(struct pfs_volume *vol, const struct pfs_catalog *c,
                       struct pfs_branch_entry *entry, uint64_t quota, uint64_t excess_bytes)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, entry->id);
    const bool is_merged = entry->freeing.is_on && entry->freeing.step == PFS_FREEING_MERGED;

    if (excess_bytes == 0 || (ref->over_quota && !ref->quota_waits) ||
        (is_merged && excess_bytes > pfs_store_head(entry->store) - entry->freeing.head)) {
        entry->freeing.is_on = false;
        reclaim_branch(vol, ref, entry, quota);
        return;
    }
    if (!entry->freeing.is_on || is_merged)
        begin_freeing(vol, c, entry,
                      ref->quota_trims && quota &&
                          vol->sizes[pfs_branch_slot(ref->id)].bytes > quota);
    go_on_freeing(vol, entry);
}
