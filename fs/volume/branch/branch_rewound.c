/* Handles branches whose name now stands for an older state than before. Such a branch is marked as
 * rewound until the tree's observer (fs/tree/observer.h) has prepared Postgres' files for the step
 * back in time. */
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "fs/store/merge/store_prune.h"
#include "fs/tree/observer.h"
#include "fs/volume/branch/branch_impl.h"
#include "fs/volume/volume_impl.h"

int pfs_branches_rewound(struct pfs_volume *vol, bool spares_production)
{
    struct pfs_catalog draft;
    int err = pfs_volume_edit(vol, &draft);

    if (err)
        return err;
    pfs_catalog_rewind(&draft, spares_production);
    return pfs_volume_commit(vol, &draft);
}

static int rewind_one(struct pfs_volume *vol, struct pfs_branch_change *change, const char *name,
                      const char *after, uint32_t timeline)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *found, *before;
    struct pfs_branch_ref *ref;
    struct pfs_catalog draft;
    int err = pfs_catalog_get_branch(c, name, &found);
    const uint32_t id = err ? 0 : found->id;

    pfs_volume_catalog_put(vol, c);
    if (err || (err = pfs_branch_change_take(change, id, name)) ||
        (err = pfs_branch_change_shut(vol, change, false)) || (err = pfs_volume_edit(vol, &draft)))
        return err;
    ref = pfs_catalog_edit_branch(&draft, id);
    before = after ? pfs_catalog_find_branch(&draft, after) : NULL;
    if (ref) {
        ref->rewound = true;
        ref->before = before && before != ref ? before->id : 0;
        ref->timeline =
            (uint32_t)pfs_max64(pfs_max64(timeline, ref->timeline), before ? before->timeline : 0);
    }
    return pfs_branch_change_commit(vol, change, &draft,
                                    ref ? 0 : pfs_fail(PFS_ENOENT, "'%s' was deleted", name));
}

int pfs_branch_rewind(struct pfs_volume *vol, const char *name, const char *after,
                      uint32_t timeline)
{
    struct pfs_branch_change change;
    int err;

    pfs_branch_change_begin(vol, &change);
    err = pfs_branch_change_end(vol, &change, rewind_one(vol, &change, name, after, timeline));
    if (!err)
        pfs_volume_changed(vol);
    return err;
}

/* Whether the branch is marked as rewound. *out is its catalog entry. */
static bool is_rewound(struct pfs_volume *vol, uint32_t id, struct pfs_branch_ref *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    *out = ref ? *ref : (struct pfs_branch_ref){0};
    pfs_volume_catalog_put(vol, c);
    return out->rewound;
}

static int clear_rewound(struct pfs_volume *vol, const struct pfs_branch_ref *prepared)
{
    struct pfs_catalog draft;
    struct pfs_branch_ref *ref;
    int err;

    if (vol->role->served)
        return vol->config.prepared(vol->config.ctx, prepared->name);
    err = pfs_volume_edit(vol, &draft);
    if (err)
        return err;
    ref = pfs_catalog_edit_branch(&draft, prepared->id);
    if (ref)
        ref->rewound = false;
    return pfs_volume_commit(vol, &draft);
}

/* --- preparing the files ---------------------------------------------------------------------- */

/* Open a state of a branch for reading, until pfs_branches_close_preview(). NULL: it was deleted,
 * or can't be read. */
static struct pfs_tree *open_state(struct pfs_volume *vol, uint32_t branch, pfs_lsn lsn)
{
    struct pfs_tree_config config = {.branch_id = branch,
                                     .name_seed =
                                         pfs_volume_dir_info(vol->config.volume_dir)->name_seed,
                                     .atime = PFS_ATIME_NOATIME};
    struct pfs_pin *pin;
    struct pfs_tree *tree;

    if (pfs_view_open(vol, branch, lsn, &pin))
        return NULL;
    config.store = pin->view;
    if (pfs_tree_open(&config, &tree) == 0)
        return tree;
    pfs_view_close(vol, pin);
    return NULL;
}

struct renewal {
    struct pfs_volume *vol;
    const struct pfs_trees_config *trees;
    uint32_t branch;
    const struct pfs_store *store;
};

/* Whether branch `id` has had the name that `ref` has now. */
static bool had_name(const struct pfs_catalog *c, const struct pfs_branch_ref *ref, uint32_t id)
{
    for (unsigned steps = 0; ref && steps < c->n_branches; steps++) {
        const uint32_t previous = pfs_catalog_branch(c, ref->before) ? ref->before
                                  : ref->replaced                    ? ref->replaced
                                  : ref->succeeds                    ? ref->parent
                                                                     : 0;

        if (previous == id)
            return true;
        ref = pfs_catalog_branch(c, previous);
    }
    return false;
}

/* A branch that got the name by a failover has replayed its predecessor's WAL: that is no fork. */
static bool each_fork(void *ctx, pfs_fork_cb *cb, void *arg)
{
    const struct renewal *r = ctx;
    const struct pfs_catalog *c = pfs_volume_catalog(r->vol);
    const struct pfs_branch_ref *own = pfs_catalog_branch(c, r->branch);
    struct pfs_fork fork = {.took_name = !own || !own->before};
    bool goes_on = true;

    for (const struct pfs_branch_ref *b = own; b && b->parent && goes_on;
         b = pfs_catalog_branch(c, b->parent)) {
        if (!had_name(c, own, b->parent) || (b->replaced && fork.took_name))
            continue;
        /* The retention has passed a pruned fork. It was settled when the name was taken there. */
        if (fork.took_name && b != own && !pfs_store_is_complete(r->store, b->fork))
            break;
        fork.shared = open_state(r->vol, b->parent, b->fork);
        fork.other = open_state(r->vol, b->parent, PFS_LSN_MAX);
        goes_on = cb(arg, &fork);
        pfs_branches_close_preview(r->vol, fork.shared);
        pfs_branches_close_preview(r->vol, fork.other);
        fork.took_name = true;
    }
    pfs_volume_catalog_put(r->vol, c);
    return fork.took_name;
}

static void tell_renewed(void *ctx, uint64_t dir, const char *name, uint64_t ino)
{
    const struct renewal *r = ctx;

    if (r->trees->renewed)
        r->trees->renewed(r->trees->ctx, r->branch, dir, name, ino);
}

static void tell_invalidated(void *ctx, const char *name)
{
    const struct renewal *r = ctx;

    if (r->trees->invalidated)
        r->trees->invalidated(r->trees->ctx, r->branch, name);
}

bool pfs_rewound_prepare(struct pfs_volume *vol, uint32_t id, struct pfs_tree *tree)
{
    const struct pfs_trees_config *trees = vol->config.trees;
    struct pfs_store *store = pfs_tree_store(tree);
    struct pfs_rewind rewind = {.renewed = tell_renewed,
                                .invalidated = tell_invalidated,
                                .each_fork = each_fork,
                                .ctx = &(struct renewal){vol, trees, id, store}};
    struct pfs_branch_ref ref;
    bool must_recover = false;
    pfs_lsn head;
    int err;

    if (!trees->observer || !is_rewound(vol, id, &ref))
        return false;
    head = pfs_store_head(store);
    rewind.timeline = ref.timeline;
    rewind.before = ref.before ? open_state(vol, ref.before, PFS_LSN_MAX) : NULL;
    err = PFS_FAILPOINT("rewound-prepare");
    if (!err)
        err = trees->observer->rewound(tree, &rewind, &must_recover);
    pfs_branches_close_preview(vol, rewind.before);
    if (!err)
        err = pfs_store_sync(store, pfs_store_head(store));
    if (!err)
        err = clear_rewound(vol, &ref);
    if (err)
        pfs_log_warn("volume", "branch %u went back in time, but isn't prepared for that: %s", id,
                     pfs_err_message());
    else if (must_recover && trees->must_recover)
        trees->must_recover(trees->ctx, &ref);
    return pfs_store_head(store) != head;
}

void pfs_rewound_show(struct pfs_volume *vol, uint32_t id, struct pfs_tree *tree)
{
    const struct pfs_tree_observer *observer = vol->config.trees->observer;

    if (observer && observer->will_rewind(tree))
        pfs_log_warn("volume", "branch %u went back in time, but can't be shown as prepared: %s",
                     id, pfs_err_message());
}

void pfs_branches_open_rewound(struct pfs_volume *vol, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);
    const uint32_t id = ref && ref->rewound ? ref->id : 0;
    struct pfs_tree *tree;

    pfs_volume_catalog_put(vol, c);
    if (!vol->config.trees || !vol->role->manages) /* others may write it */
        return;
    if (id && pfs_branches_tree(vol, id, &tree))
        pfs_log_warn("volume", "branch %s: %s", name, pfs_err_message());
    pfs_volume_changed(vol); /* the kernel is to forget the files that were renewed */
}
