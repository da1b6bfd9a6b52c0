/* Operations on branches. Each of them is one change of the catalog. */
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/volume/branch/branch_impl.h"
#include "fs/volume/owner_only.h"
#include "fs/volume/volume_impl.h"

int pfs_catalog_name_free(const struct pfs_catalog *c, const char *name)
{
    if (pfs_catalog_find_branch(c, name))
        return pfs_fail(PFS_EEXIST, "there is a branch '%s' already", name);
    if (pfs_catalog_find_snapshot(c, name))
        return pfs_fail(PFS_EEXIST, "there is a snapshot '%s' already", name);
    return 0;
}

int pfs_catalog_new_name(const struct pfs_catalog *c, const char *name)
{
    int err = pfs_ref_name_check(name);

    return err ? err : pfs_catalog_name_free(c, name);
}

bool pfs_has_expired(uint64_t expires_ns, uint64_t now_ns)
{
    return expires_ns != 0 && expires_ns <= now_ns;
}

int pfs_expiry_check(uint64_t expires_ns)
{
    if (pfs_has_expired(expires_ns, pfs_wall_ns()))
        return pfs_fail(PFS_EINVAL, "the expiry time has already passed");
    return 0;
}

/* --- creating branches ------------------------------------------------------------------------ */

/* Add a branch to the draft that begins with the state at a point, which `pin` keeps. Its parent
 * is the point's branch, or, if the state is before that one's fork, the ancestor that wrote it.
 * The caller sets name and options. */
static int add_branch(struct pfs_catalog *draft, const struct pfs_point *from,
                      const struct pfs_pin *pin, struct pfs_branch_ref **out)
{
    const struct pfs_branch_ref *parent = pfs_catalog_branch(draft, from->branch);
    struct pfs_branch_ref ref = {.created_ns = pfs_wall_ns(), .cut = from->cut};
    struct pfs_store_stats stats;
    pfs_lsn lsn = from->lsn;
    int err;

    /* The default branch is the present, whatever state it once began with. */
    ref.of_past =
        lsn != PFS_LSN_MAX || (parent && parent->of_past && from->branch != draft->default_branch);
    ref.capacity_bytes = parent ? parent->capacity_bytes : 0;
    if (lsn == PFS_LSN_MAX)
        lsn = pin->lsn;
    while (parent && parent->parent && lsn < parent->fork)
        parent = pfs_catalog_branch(draft, parent->parent);
    if (!parent)
        return pfs_fail(PFS_ENOENT, "the branch was deleted in the meantime");
    if ((err = pfs_catalog_take_id(draft, &ref.id)))
        return err;
    pfs_store_stats(pin->entry->store, &stats);
    ref.parent = parent->id;
    ref.fork = lsn;
    ref.start = pfs_store_child_start(pin->entry->store, lsn);
    ref.first_ino = pfs_max64(stats.next_ino, parent->first_ino);
    if (ref.first_ino > pfs_ino_limit(ref.id))
        return pfs_fail(PFS_ENOSPC, "all inode numbers are used: copy the files to a new volume");
    err = pfs_catalog_add_branch(draft, &ref);
    if (!err)
        *out = pfs_catalog_edit_branch(draft, ref.id);
    return err;
}

int pfs_pin_durable(struct pfs_volume *vol, const struct pfs_point *point, struct pfs_pin **out)
{
    int err = pfs_pin_acquire(vol, point->branch, point->lsn, out);

    if (err)
        return err;
    err = pfs_pin_check_whole(vol, *out);
    if (!err)
        err = pfs_store_sync((*out)->entry->store, (*out)->lsn);
    if (err)
        pfs_pin_drop(vol, *out);
    return err;
}

/* Check a draft in which somebody with a grant has added a branch; name is new, or NULL. */
static int check_reserved(const struct pfs_catalog *draft, const char *name)
{
    const int err = name ? pfs_owner_only_check_name(draft, name) : 0;

    return err ? err : pfs_owner_only_check_capacity(draft);
}

/* What a new branch takes over from a parent that is marked as rewound. */
struct inherited_mark {
    bool rewound;
    uint32_t timeline;
};

/* A copy of a branch's head must look the same whether or not that branch has been prepared yet.
 * The copies that only pagefs starts need no new timeline. */
static struct inherited_mark mark_for_child(struct pfs_volume *vol, const struct pfs_point *from,
                                            enum pfs_purpose purpose)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *parent = pfs_catalog_branch(c, from->branch);
    struct inherited_mark mark = {0};

    if (parent && parent->rewound && from->lsn == PFS_LSN_MAX && purpose == PFS_FOR_USER)
        mark = (struct inherited_mark){.rewound = true, .timeline = parent->timeline};
    pfs_volume_catalog_put(vol, c);
    return mark;
}

int pfs_branch_create(struct pfs_volume *vol, const char *name, const struct pfs_point *from,
                      const struct pfs_branch_options *options)
{
    const enum pfs_purpose purpose = options ? options->purpose : PFS_FOR_USER;
    /* Before the pin: if the mark is gone by now, the pinned state has the preparation. */
    const struct inherited_mark mark = mark_for_child(vol, from, purpose);
    struct pfs_branch_ref *ref;
    struct pfs_catalog draft;
    struct pfs_pin *pin;
    int err = pfs_ref_name_check(name);

    if (!err && options)
        err = pfs_expiry_check(options->expires_ns);
    if (!err)
        err = pfs_pin_durable(vol, from, &pin);
    if (err)
        return err;
    err = pfs_volume_edit(vol, &draft);
    if (!err) {
        err = pfs_catalog_name_free(&draft, name);
        if (!err)
            err = add_branch(&draft, from, pin, &ref);
        if (!err) {
            snprintf(ref->name, sizeof(ref->name), "%s", name);
            ref->expires_ns = options ? options->expires_ns : 0;
            ref->purpose = purpose;
            ref->rewound = mark.rewound;
            ref->timeline = mark.timeline;
            ref->protect = options && options->protect;
            snprintf(ref->owner, sizeof(ref->owner), "%s",
                     options && options->owner ? options->owner : "");
            err = *ref->owner ? check_reserved(&draft, name) : 0;
        }
        if (!err)
            err = pfs_quota_check_count(&draft, ref);
        if (!err)
            err = pfs_quota_mark_new(vol, &draft, ref->id);
        err = err ? pfs_volume_abort(vol, &draft, err) : pfs_volume_commit(vol, &draft);
    }
    pfs_pin_drop(vol, pin);
    if (!err)
        pfs_volume_changed(vol);
    return err;
}

/* --- taking another branch's place ------------------------------------------------------------ */

static int check_promote(const struct pfs_catalog *c, const char *child, const char *retired_name,
                         const struct pfs_branch_ref **ref, const struct pfs_branch_ref **parent)
{
    const struct pfs_branch_ref *found;
    int err = pfs_catalog_get_branch(c, child, &found);

    if (err)
        return err;
    *ref = found;
    if (found->id == c->default_branch)
        return pfs_fail(PFS_EINVAL, "branch '%s' is the default branch already", child);
    if (found->succeeds || found->replaced)
        return pfs_fail(PFS_EINVAL,
                        "branch '%s' has already taken the place of the branch it was made from; "
                        "to give it another branch's name, rename both",
                        child);
    *parent = pfs_catalog_branch(c, found->parent);
    if (!*parent)
        return pfs_fail(PFS_EINVAL, "branch '%s' has no parent whose place it could take", child);
    if (!*(*parent)->name)
        return pfs_fail(PFS_EINVAL,
                        "the parent of branch '%s' was deleted, so there is no place to take; "
                        "rename the branch instead",
                        child);
    if ((*parent)->protect)
        return pfs_fail(PFS_EBUSY, "branch '%s' is protected", (*parent)->name);
    if ((err = pfs_purpose_check_unpinned(*parent)))
        return err;
    if ((err = pfs_purpose_check_not_masked(found))) /* the parent could be kept under its name */
        return err;
    if ((err = pfs_purpose_check_replacement(c, (*parent)->id, found->id)))
        return err;
    if ((*parent)->capacity_bytes && found->capacity_bytes > (*parent)->capacity_bytes)
        return pfs_fail(PFS_EINVAL,
                        "branch '%s' would get its parent's smaller capacity, and might be full; "
                        "make them equal with: pagefs branch set --capacity",
                        child);
    if (strcmp(retired_name, child) == 0) /* the child's own name becomes free */
        return 0;
    return pfs_catalog_new_name(c, retired_name);
}

/* Postgres clusters in the branch must begin a new timeline, later than `timeline` and than those
 * in the branch's previous states. 0: there are no clusters. Whoever next opens the branch's tree
 * does this. */
static void rewind_branch(struct pfs_branch_ref *ref, const struct pfs_branch_ref *before,
                          uint32_t timeline)
{
    ref->rewound = timeline > 0;
    ref->before = timeline ? before->id : 0;
    ref->timeline = timeline > before->timeline ? timeline : before->timeline;
}

/* Make ref the upstream of the branches whose upstream `from` is. */
static void pass_followers(struct pfs_catalog *draft, const struct pfs_branch_ref *ref,
                           const struct pfs_branch_ref *from)
{
    const struct pfs_branch_uses uses = pfs_catalog_uses(draft, from->id);

    if (uses.forks + uses.followers == 0)
        return;
    for (unsigned i = 0; i < draft->n_branches; i++) {
        const struct pfs_branch_ref *b = &draft->branches[i];

        if (b != ref && !b->succeeds && pfs_catalog_upstream(draft, b) == from->id)
            pfs_catalog_edit_branch(draft, b->id)->upstream = ref->id;
    }
}

/* Give ref the name of `from`, and all that goes with it; `from` gets retired_name. */
static void pass_name(struct pfs_catalog *draft, struct pfs_branch_ref *ref,
                      struct pfs_branch_ref *from, const char *retired_name, uint32_t timeline)
{
    pass_followers(draft, ref, from);
    ref->role = pfs_role_with_name(draft, from, ref);
    from->role = PFS_NAMED_COPY;
    if (draft->default_branch == from->id)
        draft->default_branch = ref->id;
    memcpy(ref->name, from->name, sizeof(ref->name));
    snprintf(from->name, sizeof(from->name), "%s", retired_name);
    ref->retention_ns = from->retention_ns;
    ref->retention_bytes = from->retention_bytes;
    ref->quota_bytes = from->quota_bytes;
    ref->quota_trims = from->quota_trims;
    ref->capacity_bytes = from->capacity_bytes;
    ref->purpose = pfs_purpose_with_name(from->purpose, ref->purpose);
    from->purpose = PFS_FOR_KEPT;
    ref->line = from->line ? from->line : from->id;
    ref->port = from->port;
    from->port = 0;
    ref->warm = from->warm;
    from->warm = (struct pfs_warm_setting){0};
    memcpy(ref->owner, from->owner, sizeof(ref->owner));
    rewind_branch(ref, from, timeline);
}

/* The child takes over its parent's name and settings. */
static void take_over(struct pfs_catalog *draft, struct pfs_branch_ref *ref,
                      struct pfs_branch_ref *parent, const char *retired_name, uint32_t timeline)
{
    ref->succeeds = true;
    ref->expires_ns = 0; /* the expiry was for a trial */
    pass_name(draft, ref, parent, retired_name, timeline);
}

/* Nobody may have the parent open, because its name, and so every path in it, will mean another
 * branch. Nobody may have the child open either if its tree has to be opened again. */
static int shut_both(struct pfs_volume *vol, struct pfs_branch_change *change, const char *child,
                     const char *retired_name, uint32_t timeline)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref, *parent;
    int err = check_promote(c, child, retired_name, &ref, &parent);

    if (!err)
        err = pfs_branch_change_take(change, parent->id, parent->name);
    if (!err && timeline)
        err = pfs_branch_change_take(change, ref->id, child);
    if (!err)
        err = pfs_branch_change_shut(vol, change, false);
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int promote(struct pfs_volume *vol, struct pfs_branch_change *change, const char *child,
                   const char *retired_name, const struct pfs_promote_plan *plan)
{
    const uint32_t timeline = plan ? plan->timeline : 0;
    const struct pfs_branch_ref *ref, *parent;
    char name[PFS_REF_NAME_MAX + 1] = "";
    struct pfs_catalog draft;
    uint32_t old = 0;
    int err = shut_both(vol, change, child, retired_name, timeline);

    if (!err)
        err = pfs_volume_edit(vol, &draft);
    if (err)
        return err;
    err = check_promote(&draft, child, retired_name, &ref, &parent);
    if (!err && plan && plan->parent &&
        (ref->id != plan->child || strcmp(parent->name, plan->parent) != 0))
        err =
            pfs_fail(PFS_ECHANGED, "branch '%s' or its parent was replaced in the meantime", child);
    if (!err) {
        old = parent->id;
        memcpy(name, parent->name, sizeof(name));
        take_over(&draft, pfs_catalog_edit_branch(&draft, ref->id),
                  pfs_catalog_edit_branch(&draft, old), retired_name, timeline);
    }
    err = pfs_branch_change_commit(vol, change, &draft, err);
    if (!err)
        pfs_volume_moved(vol, old, name);
    return err;
}

int pfs_branch_promote(struct pfs_volume *vol, const char *child, const char *retired_name,
                       const struct pfs_promote_plan *plan)
{
    struct pfs_branch_change change;
    int err;

    pfs_branch_change_begin(vol, &change);
    err = pfs_branch_change_end(vol, &change, promote(vol, &change, child, retired_name, plan));
    if (!err)
        pfs_volume_changed(vol);
    return err;
}

/* The parameters of a reset. */
struct reset {
    const char *name;
    const struct pfs_point *to;
    const struct pfs_pin *pin; /* of that state */
    const char *retired_name;  /* or NULL */
    uint32_t timeline;
    const char *user; /* NULL: the volume's owner */
};

/* Whether a branch that is based on `parent` and takes old's name also takes parent's place. It
 * does if parent is old itself, or a branch whose place old has taken. */
static bool succeeds(const struct pfs_catalog *c, const struct pfs_branch_ref *old, uint32_t parent)
{
    while (old && old->id != parent)
        old = old->succeeds ? pfs_catalog_branch(c, old->parent) : NULL;
    return old != NULL;
}

/* The new branch takes over old's name and settings. old is renamed to retired_name, or to nothing
 * ("") for now. */
static void take_place(struct pfs_catalog *draft, struct pfs_branch_ref *ref,
                       struct pfs_branch_ref *old, const char *retired_name, uint32_t timeline)
{
    const struct pfs_branch_ref *original = pfs_catalog_first_predecessor(draft, old);

    ref->succeeds = succeeds(draft, old, ref->parent);
    ref->upstream = ref->parent == original->parent ? original->upstream : 0;
    ref->expires_ns = old->expires_ns;
    pass_name(draft, ref, old, retired_name, timeline);
}

/* A gateway builds a database's next state on a staging branch, and checks that it is masked. */
static bool is_by_gateway(const struct pfs_catalog *c, const struct pfs_branch_ref *old,
                          const struct pfs_point *to)
{
    const struct pfs_branch_ref *next = to->adopt ? pfs_catalog_branch(c, to->branch) : NULL;

    return old->purpose == PFS_FOR_MASKED && next && next->purpose == PFS_FOR_STAGING;
}

static int check_reset(const struct pfs_catalog *c, const char *name, const char *retired_name,
                       const struct pfs_point *to, uint32_t *id)
{
    const struct pfs_branch_ref *old;
    int err = pfs_catalog_get_branch(c, name, &old);

    if (err)
        return err;
    *id = old->id;
    if (old->protect)
        return pfs_fail(PFS_EBUSY, "branch '%s' is protected", name);
    if (!is_by_gateway(c, old, to) && (err = pfs_purpose_check_unpinned(old)))
        return err;
    if ((err = pfs_purpose_check_replacement(c, old->id, to->branch)))
        return err;
    if (to->adopt && !retired_name) /* that branch may be its child; discarding checks that */
        return 0;
    return retired_name ? pfs_catalog_new_name(c, retired_name)
                        : pfs_branch_check_needed(c, *id, name);
}

/* The state that a user keeps counts for some user, and doesn't double a larger quota. */
static int charge_kept(struct pfs_catalog *draft, struct pfs_branch_ref *kept, const char *user)
{
    if (!*kept->owner)
        snprintf(kept->owner, sizeof(kept->owner), "%s", user);
    if (draft->branch_quota_bytes && kept->quota_bytes > draft->branch_quota_bytes)
        kept->quota_bytes = 0;
    return pfs_quota_check_count(draft, kept);
}

static int reset_in(struct pfs_volume *vol, struct pfs_branch_change *change,
                    struct pfs_catalog *draft, const struct reset *r, uint32_t *old)
{
    uint32_t id = r->to->adopt ? r->to->branch : 0;
    const struct pfs_branch_ref *given = pfs_catalog_branch(draft, id);
    struct pfs_branch_ref *ref;
    int err = check_reset(draft, r->name, r->retired_name, r->to, old);

    if (!err && r->to->adopt &&
        (!given || id <= *old || given->succeeds || given->replaced || r->to->lsn != PFS_LSN_MAX))
        return pfs_fail(PFS_EINVAL, "'adopt' needs a branch that was created after '%s'", r->name);
    if (!err)
        err = given ? pfs_owner_only_check_branch(draft, given)
                    : add_branch(draft, r->to, r->pin, &ref);
    if (err)
        return err;
    id = given ? id : ref->id;
    ref = pfs_catalog_edit_branch(draft, id);
    take_place(draft, ref, pfs_catalog_edit_branch(draft, *old),
               r->retired_name ? r->retired_name : "", r->timeline);
    /* No limit stands in the way of the volume's owner, who may have to save the day. */
    if (r->user)
        err = check_reserved(draft, r->retired_name);
    if (!err && !r->retired_name)
        err = pfs_branch_discard(vol, change, draft, *old, r->name);
    else if (!err && r->user)
        err = charge_kept(draft, pfs_catalog_edit_branch(draft, *old), r->user);
    return err ? err : pfs_quota_mark_new(vol, draft, id);
}

static int reset(struct pfs_volume *vol, struct pfs_branch_change *change, const struct reset *r)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    struct pfs_catalog draft;
    uint32_t old = 0;
    int err = check_reset(c, r->name, r->retired_name, r->to, &old); /* before anybody waits */

    if (!err)
        err = r->retired_name ? pfs_branch_change_take(change, old, r->name)
                              : pfs_branch_take_line(change, c, old, r->name);
    pfs_volume_catalog_put(vol, c);
    if (!err)
        err = pfs_branch_change_shut(vol, change, false);
    if (!err && !r->retired_name)
        pfs_branch_change_revoke(vol, change);
    if (!err)
        err = pfs_volume_edit(vol, &draft);
    if (err)
        return err;
    err = pfs_branch_change_commit(vol, change, &draft, reset_in(vol, change, &draft, r, &old));
    if (!err)
        pfs_volume_moved(vol, old, r->name);
    return err;
}

int pfs_branch_reset(struct pfs_volume *vol, const char *name, const struct pfs_point *to,
                     const char *retired_name, uint32_t timeline, const char *user)
{
    struct reset r = {
        .name = name, .to = to, .retired_name = retired_name, .timeline = timeline, .user = user};
    struct pfs_branch_change change;
    struct pfs_pin *pin;
    int err = pfs_pin_durable(vol, to, &pin);

    if (err)
        return err;
    r.pin = pin;
    pfs_branch_change_begin(vol, &change);
    err = pfs_branch_change_end(vol, &change,
                                reset(vol, &change, &r)); /* which needs the pin until its end */
    pfs_pin_drop(vol, pin); /* not earlier: the new branch may be based on the old one */
    if (!err)
        pfs_volume_changed(vol);
    return err;
}

int pfs_branch_check_reset(struct pfs_volume *vol, const char *name, struct pfs_point *to,
                           const char *retired_name)
{
    const struct pfs_catalog *c;
    struct pfs_pin *pin;
    uint32_t id;
    int err = pfs_pin_durable(vol, to, &pin);

    if (err)
        return err;
    to->lsn = pin->lsn;
    pfs_pin_drop(vol, pin);
    c = pfs_volume_catalog(vol);
    err = check_reset(c, name, retired_name, to, &id);
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* --- fail-over -------------------------------------------------------------------------------- */

enum { SUCCESSOR_GONE = 1, DONE_ALREADY };

static int check_succession(const struct pfs_catalog *c, uint32_t old_id, uint32_t successor_id)
{
    const struct pfs_branch_ref *old = pfs_catalog_branch(c, old_id);
    const struct pfs_branch_ref *successor = pfs_catalog_branch(c, successor_id);

    if (old && successor && successor->replaced == old_id)
        return DONE_ALREADY;
    if (!old || !*old->name || pfs_catalog_successor(c, old_id))
        return pfs_fail(PFS_ESTALE, "branch %u was replaced or deleted in the meantime", old_id);
    if (successor_id >= c->next_id) /* another pageserver may have taken over, and made it */
        return pfs_fail(PFS_EAGAIN, "branch %u isn't known here", successor_id);
    if (!successor || !*successor->name || successor == old || successor->replaced ||
        pfs_catalog_successor(c, successor_id))
        return SUCCESSOR_GONE;
    /* A seal is a file, which the owner of a branch could have written. */
    if (successor_id == c->default_branch || (*old->owner && successor->parent != old_id))
        return pfs_fail(PFS_EPERM, "branch '%s' isn't a replica of '%s'", successor->name,
                        old->name);
    if (pfs_purpose_check_not_masked(old) || pfs_purpose_check_not_masked(successor))
        return PFS_EBUSY;
    return 0;
}

static void hand_down(struct pfs_catalog *draft, struct pfs_branch_ref *old,
                      struct pfs_branch_ref *successor, const char *retired_name)
{
    const uint64_t kept_ns = old->retention_ns ? old->retention_ns : draft->retention_ns;
    const enum pfs_named_role role = old->role;

    take_place(draft, successor, old, retired_name, 0);
    successor->role = role;
    successor->replaced = old->id;
    successor->replaced_ns = pfs_wall_ns();
    successor->protect = old->protect;
    old->protect = false;
    old->expires_ns = pfs_min64(
        successor->replaced_ns + (kept_ns ? kept_ns : PFS_RETENTION_NS_DEFAULT), INT64_MAX);
}

static int succeed(struct pfs_volume *vol, struct pfs_branch_change *change, uint32_t old,
                   uint32_t successor, const char *retired_name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    char name[PFS_REF_NAME_MAX + 1];
    struct pfs_catalog draft;
    int err = check_succession(c, old, successor);

    if (!err)
        memcpy(name, pfs_catalog_branch(c, old)->name, sizeof(name));
    pfs_volume_catalog_put(vol, c);
    if (!err && !vol->role->follows) { /* it is shown here, maybe as the root of the mount */
        err = pfs_branch_change_take(change, old, name);
        if (!err)
            err = pfs_branch_change_shut(vol, change, false);
    }
    if (!err)
        err = pfs_volume_edit(vol, &draft);
    if (err)
        return err == DONE_ALREADY ? 0 : err;
    err = pfs_catalog_new_name(&draft, retired_name);
    if (!err)
        hand_down(&draft, pfs_catalog_edit_branch(&draft, old),
                  pfs_catalog_edit_branch(&draft, successor), retired_name);
    err = pfs_branch_change_commit(vol, change, &draft, err);
    if (!err)
        pfs_volume_moved(vol, old, name);
    return err;
}

int pfs_branch_succeed(struct pfs_volume *vol, uint32_t old, uint32_t successor,
                       const char *retired_name)
{
    struct pfs_branch_change change;
    int err;

    pfs_branch_change_begin(vol, &change);
    err = pfs_branch_change_end(vol, &change, succeed(vol, &change, old, successor, retired_name));
    if (!err)
        pfs_volume_changed(vol);
    return err;
}
