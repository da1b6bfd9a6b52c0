/* Quotas. Numbers of branches are checked when one is made. Sizes are known only where the layers
 * are, so that process marks in the catalog which branches are over their quota, and writers on all
 * machines go by the mark.
 *
 * The limits of the whole volume stop users when all branches together reach them. They stop the
 * volume's owner only when the owner's branches alone do, or a user could stop the default branch,
 * or leave no room for its standby. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/epoch.h"
#include "base/log.h"
#include "fs/store/room.h"
#include "fs/store/store_reclaim.h"
#include "fs/volume/branch_impl.h"
#include "fs/volume/volume_impl.h"

#define RECLAIM_PART 8 /* of a quota */

int pfs_quota_check_count(const struct pfs_catalog *draft, const char *owner)
{
    uint64_t all = 0, owned = 0;

    if (!(draft->max_branches && pfs_catalog_counts(draft).named > draft->max_branches) &&
        !(draft->user_branches && *owner))
        return 0;
    for (const struct pfs_branch_ref *b = draft->branches; b < draft->branches + draft->n_branches;
         b++) {
        all += *b->name && (*owner || !*b->owner);
        owned += *b->name && *owner && strcmp(b->owner, owner) == 0;
    }
    if (draft->max_branches && all > draft->max_branches)
        return pfs_fail(PFS_EDQUOT,
                        "the volume may have %" PRIu64 " branches (max_branches): delete one first",
                        draft->max_branches);
    if (draft->user_branches && owned > draft->user_branches)
        return pfs_fail(PFS_EDQUOT,
                        "%s may have %" PRIu64 " branches (user_branches): delete one first", owner,
                        draft->user_branches);
    return 0;
}

/* What the observer writes into a rewound branch while its tree is opened must never be refused. */
static bool is_being_prepared(struct pfs_volume *vol, const struct pfs_branch_ref *ref)
{
    const struct pfs_branch_entry *entry;
    bool opening;

    if (!ref->rewound)
        return false;
    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, ref->id);
    opening = entry && entry->tree_state == PFS_ENTRY_BUSY;
    pthread_mutex_unlock(&vol->mu);
    return opening;
}

int pfs_quota_check_write(void *volume, uint32_t id)
{
    struct pfs_volume *vol = volume;
    const struct pfs_branch_ref *ref;
    const struct pfs_catalog *c;
    int err = 0;

    if (!vol->any_over_quota)
        return 0;
    c = pfs_volume_catalog(vol);
    ref = pfs_catalog_branch(c, id);
    if (ref && ref->over_quota && !is_being_prepared(vol, ref))
        err = pfs_fail(PFS_EDQUOT, "branch '%s' is over its quota", ref->name);
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* --- sizes ------------------------------------------------------------------------------------ */

static uint64_t quota_of(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    return ref->quota_bytes || ref->id == c->default_branch ? ref->quota_bytes
                                                            : c->branch_quota_bytes;
}

/* A closed branch doesn't grow, so it is opened only if its size isn't known. */
static void measure(struct pfs_volume *vol, uint32_t id, _Atomic uint64_t *size)
{
    struct pfs_store_stats stats;
    struct pfs_store *store;

    pfs_epoch_begin(); /* changes to the branch wait for this, as for a request */
    store = pfs_volume_peek(vol, id);
    if (store || (*size == 0 && pfs_volume_branch(vol, id, &store) == 0)) {
        pfs_store_stats(store, &stats);
        *size = pfs_max64(1, pfs_store_own_bytes(&stats));
        pfs_volume_put(vol, store);
    }
    pfs_epoch_end();
}

/* What a catalog's branches take. */
struct usage {
    const struct pfs_catalog *c;
    const _Atomic uint64_t *sizes; /* by id */
    uint64_t all, owners;          /* of all branches, and of those of the volume's owner */
    bool *has_heir; /* by index: a branch with a name has taken this one's place, in some steps */
};

static int usage_init(struct usage *u, const struct pfs_volume *vol, const struct pfs_catalog *c)
{
    *u = (struct usage){
        .c = c, .sizes = vol->sizes, .has_heir = calloc(c->n_branches, sizeof(bool))};
    if (!u->has_heir)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = c->n_branches; i-- > 0;) { /* children before their parents */
        const struct pfs_branch_ref *ref = &c->branches[i];

        u->all += u->sizes[ref->id];
        u->owners += *ref->owner ? 0 : u->sizes[ref->id];
        if (ref->succeeds && ref->parent && (*ref->name || u->has_heir[i]))
            u->has_heir[pfs_catalog_branch(c, ref->parent) - c->branches] = true;
    }
    return 0;
}

/* A deleted branch that is still kept counts for the branch that has taken its place. If that is
 * gone, too, it counts for each of those for which it is kept. */
static uint64_t size_of(const struct usage *u, const struct pfs_branch_ref *ref)
{
    uint64_t size = u->sizes[ref->id];
    bool is_heir = ref->succeeds;

    while ((ref = pfs_catalog_branch(u->c, ref->parent)) && !*ref->name) {
        if (is_heir || !u->has_heir[ref - u->c->branches])
            size += u->sizes[ref->id];
        is_heir &= ref->succeeds;
    }
    return size;
}

static bool is_over(const struct usage *u, const struct pfs_branch_ref *ref)
{
    const uint64_t quota = quota_of(u->c, ref), sum = *ref->owner ? u->all : u->owners;

    return *ref->name &&
           ((u->c->quota_bytes && sum > u->c->quota_bytes) || (quota && size_of(u, ref) > quota));
}

static void limit_room(struct pfs_room *room, uint64_t quota, uint64_t used)
{
    const uint64_t left = quota - pfs_min64(quota, used);

    if (!quota)
        return;
    room->total_bytes = pfs_min64(room->total_bytes, quota);
    room->free_bytes = pfs_min64(room->free_bytes, left);
    room->room_bytes = pfs_min64(room->room_bytes, left);
}

void pfs_quota_limit_room(struct pfs_volume *vol, uint32_t id, struct pfs_room *room)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    const uint64_t quota = ref ? quota_of(c, ref) : 0;
    struct usage u;

    if (vol->sizes && (quota || c->quota_bytes) && usage_init(&u, vol, c) == 0) {
        limit_room(room, c->quota_bytes, ref && !*ref->owner ? u.owners : u.all);
        limit_room(room, quota, ref ? size_of(&u, ref) : 0);
        free(u.has_heir);
    }
    pfs_volume_catalog_put(vol, c);
}

/* Count the marks that are wrong. If c is also given as `draft`, correct them.
 * Errors: PFS_ENOMEM. */
static int mark(const struct pfs_volume *vol, const struct pfs_catalog *c,
                struct pfs_catalog *draft, unsigned *wrong)
{
    struct usage u;
    const int err = usage_init(&u, vol, c);

    *wrong = 0;
    if (err)
        return err;
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        const bool over = is_over(&u, ref);

        if (over == ref->over_quota)
            continue;
        ++*wrong;
        if (!draft)
            continue;
        pfs_catalog_edit_branch(draft, ref->id)->over_quota = over;
        if (*ref->name)
            pfs_log_warn("volume", "branch '%s' is %s", ref->name,
                         over ? "over its quota or the volume's: writes fail" : "writable again");
    }
    free(u.has_heir);
    return 0;
}

/* A new branch is empty, but deleted ancestors and the volume's other branches count for it. */
static bool may_begin_over(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    const struct pfs_branch_ref *parent = pfs_catalog_branch(c, ref->parent);

    return c->quota_bytes || (quota_of(c, ref) && parent && !*parent->name);
}

/* Otherwise each restore would give a branch that is over its quota another second to write. */
int pfs_quota_mark_new(struct pfs_volume *vol, struct pfs_catalog *draft, uint32_t id)
{
    struct pfs_branch_ref *ref = pfs_catalog_edit_branch(draft, id);
    struct usage u;
    int err;

    if (!vol->sizes || !may_begin_over(draft, ref))
        return 0;
    err = usage_init(&u, vol, draft);
    if (!err)
        ref->over_quota = is_over(&u, ref);
    free(u.has_heir);
    return err;
}

static bool is_near(uint64_t quota, uint64_t size)
{
    return size > quota - quota / 4;
}

/* How far the horizon must move for a merge to be worth it. The less room is left, the less. */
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

/* A merge that has just ended may have made room, so the branch is measured after that check. */
static void reclaim_branch(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                           struct pfs_branch_entry *entry, uint64_t quota)
{
    const pfs_lsn done = pfs_store_reclaimed(entry->store);
    struct pfs_store_stats stats;
    uint64_t size;
    pfs_lsn due;

    pfs_store_stats(entry->store, &stats);
    size = pfs_store_own_bytes(&stats);
    if (done == PFS_LSN_MAX || !is_near(quota, size))
        return;
    due = done + (ref->quota_trims ? reclaim_step(quota, size) : quota / RECLAIM_PART);
    if (ref->quota_trims && pfs_store_horizon(entry->store) <= due)
        trim(vol, entry, due, quota / RECLAIM_PART);
    if (pfs_store_horizon(entry->store) > due)
        pfs_store_reclaim(entry->store);
}

/* What has left the retention must not fill a quota. In its last quarter, a branch is merged
 * whenever enough has left. If its quota trims, that isn't waited for. */
static void reclaim(struct pfs_volume *vol, const struct pfs_catalog *c)
{
    bool has_moved = false;

    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        const uint64_t quota = quota_of(c, ref);
        struct pfs_branch_entry *entry;

        if (!quota || !*ref->name || !is_near(quota, vol->sizes[ref->id]))
            continue;
        if (!has_moved)
            (void)pfs_volume_move_horizons(vol);
        has_moved = true;
        pfs_epoch_begin();
        if ((entry = pfs_entry_peek(vol, ref->id))) {
            reclaim_branch(vol, ref, entry, quota);
            pfs_entry_put(vol, entry);
        }
        pfs_epoch_end();
    }
}

int pfs_quota_watch(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_catalog_counts counts = pfs_catalog_counts(c);
    const bool were_set = vol->has_quotas;
    struct pfs_catalog draft;
    bool any = false;
    unsigned wrong;
    int err;

    vol->has_quotas =
        c->quota_bytes || c->branch_quota_bytes || counts.with_quota || counts.over_quota;
    if (!vol->has_quotas && !were_set) { /* after the last quota, the sizes are forgotten once */
        pfs_volume_catalog_put(vol, c);
        return 0;
    }
    for (unsigned i = 0; i < c->n_branches; i++)
        any |= quota_of(c, &c->branches[i]) > 0;
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        if (ref->made && (c->quota_bytes || (*ref->name ? quota_of(c, ref) > 0 : any)))
            measure(vol, ref->id, &vol->sizes[ref->id]);
        else
            vol->sizes[ref->id] = 0;
    }
    reclaim(vol, c);
    err = mark(vol, c, NULL, &wrong);
    pfs_volume_catalog_put(vol, c);
    if (!err && wrong)
        err = pfs_volume_edit(vol, &draft);
    if (err || !wrong)
        return err;
    return pfs_volume_finish(vol, &draft, mark(vol, &draft, &draft, &wrong));
}
