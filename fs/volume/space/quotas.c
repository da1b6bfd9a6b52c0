/* Enforces quotas. The number of branches is checked when a branch is created. Only the process
 * that has the layers knows sizes, so it marks in the catalog which branches are over their quota,
 * and writers on all machines obey the mark.
 *
 * The limits of the whole volume apply to other users as soon as all branches together reach them.
 * They apply to the volume's owner only when the owner's branches alone reach them; otherwise a
 * user could use up the space that a standby needs. Production, its standbys and repairs may each
 * use the full quota (purpose.h).
 *
 * Invariant: writes begin to fail at a quota only after an attempt to free space (reclaim.h), and
 * only if the data written before that attempt still exceeds the quota. Until then writes are
 * delayed. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/epoch.h"
#include "base/log.h"
#include "fs/store/space/disk_space.h"
#include "fs/volume/branch/branch_impl.h"
#include "fs/volume/space/shortage.h"
#include "fs/volume/volume_impl.h"

int pfs_quota_check_count(const struct pfs_catalog *draft, const struct pfs_branch_ref *added)
{
    const char *owner = added->owner;
    uint64_t all = 0, owned = 0;

    if (!pfs_purpose_of(added)->is_counted)
        return 0;
    if (!(draft->max_branches && pfs_catalog_counts(draft).named > draft->max_branches) &&
        !(draft->user_branches && *owner))
        return 0;
    for (const struct pfs_branch_ref *b = draft->branches; b < draft->branches + draft->n_branches;
         b++) {
        all += *b->name && pfs_purpose_of(b)->is_counted && (*owner || !*b->owner);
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

/* --- sizes ------------------------------------------------------------------------------------ */

static uint64_t quota_of(const struct pfs_catalog *c, const struct pfs_branch_ref *ref)
{
    const enum pfs_quota_class kind = pfs_limits_class(c, ref);
    const bool is_exempt =
        ref->id == c->default_branch ||
        (kind != PFS_CLASS_COPY && pfs_purpose_of(ref)->quota_class != PFS_CLASS_COPY);

    return ref->quota_bytes || is_exempt ? ref->quota_bytes : c->branch_quota_bytes;
}

static void measure_store(struct pfs_store *store, struct pfs_measured_branch *size)
{
    size->head = pfs_store_head(store);
    size->bytes = pfs_max64(1, pfs_store_size(store));
}

void pfs_quota_note_size(struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    struct pfs_measured_branch *size = vol->sizes ? &vol->sizes[pfs_branch_slot(entry->id)] : NULL;

    if (size && size->id == entry->id && size->bytes > 0)
        measure_store(entry->store, size);
}

/* A closed branch doesn't grow, so it is opened only if its size isn't known. */
static void measure(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                    struct pfs_measured_branch *size)
{
    const uint32_t id = ref->id;
    struct pfs_store *store;

    if (pfs_branch_archive_record(vol, ref)) {
        size->head = ref->archived.head;
        size->bytes = pfs_max64(1, ref->archived.unique_bytes);
        return;
    }
    pfs_epoch_begin(); /* changes to the branch wait for this, as for a request */
    store = pfs_volume_peek(vol, id);
    if (store || (size->bytes == 0 && pfs_volume_branch(vol, id, &store) == 0)) {
        measure_store(store, size);
        pfs_volume_put(vol, store);
    }
    pfs_epoch_end();
}

/* What a catalog's branches take. */
struct usage {
    const struct pfs_catalog *c;
    const struct pfs_measured_branch *sizes; /* by slot */
    uint64_t all;
    /* Of the owner's branches. Copies count all of these, and production what it is based on. */
    uint64_t of_class[PFS_CLASSES];
    struct usage_role {
        bool has_successor; /* a branch with a name has taken this one's place, in some steps */
        pfs_lsn base;       /* production is based on it up to here; 0: not at all */
    } * roles;              /* by index */
};

/* The slot of a new branch may still have the size of a deleted one. */
static const struct pfs_measured_branch *measured(const struct usage *u,
                                                  const struct pfs_branch_ref *ref)
{
    static const struct pfs_measured_branch empty;
    const struct pfs_measured_branch *size = &u->sizes[pfs_branch_slot(ref->id)];

    return size->id == ref->id ? size : &empty;
}

/* A lower bound. What an ancestor has written after production's fork is a copy's data. */
static uint64_t size_up_to(const struct pfs_measured_branch *size, pfs_lsn lsn)
{
    const uint64_t bytes = size->bytes, head = size->head;

    return bytes - pfs_min64(bytes, head - pfs_min64(head, lsn));
}

static int usage_init(struct usage *u, const struct pfs_volume *vol, const struct pfs_catalog *c)
{
    *u = (struct usage){
        .c = c, .sizes = vol->sizes, .roles = calloc(c->n_branches, sizeof(*u->roles))};
    if (!u->roles)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = c->n_branches; i-- > 0;) { /* children before their parents */
        const struct pfs_branch_ref *ref = &c->branches[i];
        const enum pfs_quota_class kind = pfs_limits_class(c, ref);
        const pfs_lsn needed = kind == PFS_CLASS_PRODUCTION ? PFS_LSN_MAX : u->roles[i].base;

        u->all += measured(u, ref)->bytes;
        u->of_class[PFS_CLASS_COPY] += *ref->owner ? 0 : measured(u, ref)->bytes;
        u->of_class[PFS_CLASS_PRODUCTION] +=
            needed && !*ref->owner ? size_up_to(measured(u, ref), needed) : 0;
        if (kind == PFS_CLASS_STANDBY || kind == PFS_CLASS_REPAIR)
            u->of_class[kind] += measured(u, ref)->bytes;
        if (ref->parent) {
            struct usage_role *parent = &u->roles[pfs_catalog_branch(c, ref->parent) - c->branches];

            parent->has_successor |= ref->succeeds && (*ref->name || u->roles[i].has_successor);
            parent->base = pfs_max64(parent->base, needed ? ref->fork : 0);
        }
    }
    return 0;
}

/* A deleted branch that is still kept counts for the branch that has taken its place. If that is
 * gone, too, it counts for each of those for which it is kept. */
static uint64_t size_of(const struct usage *u, const struct pfs_branch_ref *ref)
{
    uint64_t size = measured(u, ref)->bytes;
    bool is_successor = ref->succeeds;

    while ((ref = pfs_catalog_branch(u->c, ref->parent)) && !*ref->name) {
        if (is_successor || !u->roles[ref - u->c->branches].has_successor)
            size += measured(u, ref)->bytes;
        is_successor &= ref->succeeds;
    }
    return size;
}

/* What counts against the volume's quota for a branch (NULL: none). */
static uint64_t sum_for(const struct usage *u, const struct pfs_branch_ref *ref)
{
    return ref && !*ref->owner ? u->of_class[pfs_limits_class(u->c, ref)] : u->all;
}

static uint64_t beyond(uint64_t quota, uint64_t size)
{
    return quota && size > quota ? size - quota : 0;
}

/* By how many bytes a branch is over its quota or the volume's. */
static uint64_t excess_of(const struct usage *u, const struct pfs_branch_ref *ref)
{
    const uint64_t quota = quota_of(u->c, ref);

    if (!*ref->name)
        return 0;
    return pfs_max64(beyond(u->c->quota_bytes, sum_for(u, ref)),
                     quota ? beyond(quota, size_of(u, ref)) : 0);
}

/* The volume's quota limits the copies if any of their classes has reached it. */
static uint64_t sum_for_copies(const struct usage *u)
{
    uint64_t sum = 0;

    for (const struct pfs_branch_ref *ref = u->c->branches; ref < u->c->branches + u->c->n_branches;
         ref++)
        if (*ref->name)
            sum = pfs_max64(sum, sum_for(u, ref));
    return sum;
}

struct pfs_shortage pfs_quota_shortage(struct pfs_volume *vol, uint32_t branch)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, branch);
    const uint64_t quota = ref ? quota_of(c, ref) : branch ? 0 : c->quota_bytes;
    struct pfs_shortage shortage = {.room_bytes = quota};
    struct usage u;

    if (quota && usage_init(&u, vol, c) == 0) {
        const uint64_t used = ref ? size_of(&u, ref) : sum_for_copies(&u);

        shortage.bytes = pfs_shortage_bytes(quota, used);
        shortage.production_bytes =
            pfs_shortage_bytes(quota, ref ? used : u.of_class[PFS_CLASS_PRODUCTION]);
        shortage.is_full = used > quota;
        free(u.roles);
    }
    pfs_volume_catalog_put(vol, c);
    return shortage;
}

static void limit_space(struct pfs_space *space, uint64_t quota, uint64_t used)
{
    const uint64_t left = quota - pfs_min64(quota, used);

    if (!quota)
        return;
    space->total_bytes = pfs_min64(space->total_bytes, quota);
    space->free_bytes = pfs_min64(space->free_bytes, left);
    space->available_bytes = pfs_min64(space->available_bytes, left);
}

void pfs_quota_limit_space(struct pfs_volume *vol, uint32_t id, struct pfs_space *space)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    const uint64_t quota = ref ? quota_of(c, ref) : 0;
    struct usage u;

    if (vol->sizes && (quota || c->quota_bytes) && usage_init(&u, vol, c) == 0) {
        limit_space(space, c->quota_bytes, sum_for(&u, ref));
        limit_space(space, quota, ref ? size_of(&u, ref) : 0);
        free(u.roles);
    }
    pfs_volume_catalog_put(vol, c);
}

static bool is_freeing(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *entry;
    bool yes;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find_open(vol, id);
    yes = entry && entry->freeing.is_on;
    pthread_mutex_unlock(&vol->mu);
    return yes;
}

/* Count the marks that are wrong. If c is also given as `draft`, correct them.
 * Errors: PFS_ENOMEM. */
static int mark(struct pfs_volume *vol, const struct pfs_catalog *c, struct pfs_catalog *draft,
                unsigned *wrong)
{
    struct usage u;
    const int err = usage_init(&u, vol, c);

    *wrong = 0;
    if (err)
        return err;
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        const bool over = excess_of(&u, ref) > 0, waits = over && is_freeing(vol, ref->id);

        if (over == ref->over_quota && waits == ref->quota_waits)
            continue;
        ++*wrong;
        if (!draft)
            continue;
        pfs_catalog_edit_branch(draft, ref->id)->over_quota = over;
        pfs_catalog_edit_branch(draft, ref->id)->quota_waits = waits;
        if (*ref->name)
            pfs_log_warn("volume", "branch '%s' is %s", ref->name,
                         waits  ? "at a quota: writes are delayed while space is freed"
                         : over ? "over its quota or the volume's: writes fail"
                                : "writable again");
    }
    free(u.roles);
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
        ref->over_quota = excess_of(&u, ref) > 0;
    free(u.roles);
    return err;
}

static bool is_near(uint64_t quota, uint64_t size)
{
    return quota && size > quota - quota / 4;
}

/* Whether the writers of a branch that exceeds a quota should wait for space instead of failing. An
 * attempt that has just ended may have freed space, so it is judged by the next measurement. */
static bool await_space(struct pfs_volume *vol, const struct usage *u,
                        const struct pfs_branch_ref *ref, struct pfs_branch_entry *entry)
{
    const enum pfs_need_kind kind = beyond(quota_of(u->c, ref), size_of(u, ref))
                                        ? PFS_NEED_BRANCH_QUOTA
                                        : PFS_NEED_VOLUME_QUOTA;
    const pfs_lsn head = pfs_store_head(entry->store);

    if (entry->freeing.is_on && !entry->freeing.ticket &&
        excess_of(u, ref) > head - entry->freeing.head)
        return false;
    if (!entry->freeing.is_on || !entry->freeing.ticket) {
        entry->freeing.ticket = 0;
        entry->freeing.head = head;
    }
    if (!pfs_reclaim_is_under_way(vol, kind, ref->id, &entry->freeing.ticket))
        entry->freeing.ticket = 0;
    return true;
}

/* Have space freed for the branches that are near or over a quota. Errors: PFS_ENOMEM. */
static int ask_for_space(struct pfs_volume *vol, const struct pfs_catalog *c)
{
    struct usage u;
    const int err = usage_init(&u, vol, c);

    if (err)
        return err;
    vol->is_filling = is_near(c->quota_bytes, sum_for_copies(&u));
    if (vol->is_filling)
        pfs_reclaim_soon(vol, PFS_NEED_VOLUME_QUOTA, 0);
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        const uint64_t quota = *ref->name ? quota_of(c, ref) : 0, excess = excess_of(&u, ref);
        struct pfs_branch_entry *entry;

        if (quota && is_near(quota, size_of(&u, ref))) {
            vol->is_filling = true;
            pfs_reclaim_soon(vol, PFS_NEED_BRANCH_QUOTA, ref->id);
        }
        if (!excess && !ref->over_quota)
            continue;
        pfs_epoch_begin();
        if ((entry = pfs_entry_peek(vol, ref->id))) {
            const bool is_refused = ref->over_quota && !ref->quota_waits;

            entry->freeing.is_on = excess && !is_refused && await_space(vol, &u, ref, entry);
            vol->is_freeing |= entry->freeing.is_on;
            pfs_entry_put(vol, entry);
        }
        pfs_epoch_end();
    }
    free(u.roles);
    return 0;
}

int pfs_quota_watch(struct pfs_volume *vol)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_catalog_counts counts = pfs_catalog_counts(c);
    const bool were_set = vol->has_quotas;
    struct pfs_catalog draft;
    bool any = false;
    unsigned wrong = 0;
    int err;

    vol->is_freeing = vol->is_filling = false;
    vol->has_quotas =
        c->quota_bytes || c->branch_quota_bytes || counts.with_quota || counts.over_quota;
    if (!vol->has_quotas && !were_set) { /* after the last quota, the sizes are forgotten once */
        pfs_volume_catalog_put(vol, c);
        return 0;
    }
    for (unsigned i = 0; i < c->n_branches; i++)
        any |= quota_of(c, &c->branches[i]) > 0;
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        struct pfs_measured_branch *size = &vol->sizes[pfs_branch_slot(ref->id)];
        const bool is_limited = c->quota_bytes || (*ref->name ? quota_of(c, ref) > 0 : any);

        if (size->id != ref->id || !is_limited)
            size->bytes = 0;
        size->id = ref->id;
        if (ref->made && is_limited)
            measure(vol, ref, size);
    }
    err = ask_for_space(vol, c);
    if (!err)
        err = mark(vol, c, NULL, &wrong);
    pfs_volume_catalog_put(vol, c);
    if (!err && wrong)
        err = pfs_volume_edit(vol, &draft);
    if (err || !wrong)
        return err;
    return pfs_volume_finish(vol, &draft, mark(vol, &draft, &draft, &wrong));
}
