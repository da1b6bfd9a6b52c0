/* Acquires and releases a branch of a served volume. These are the only steps by which a compute
 * becomes the branch's writer, or stops being its writer. Until the branch is acquired, its tree is
 * provisional (fs/tree/provisional.h). */
#include "base/blocking.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "fs/store/store_mirror.h"
#include "fs/tree/provisional.h"
#include "fs/volume/branch/branch_change.h"

/* Hide a tree, and wait for the requests that may use it. Later ones wait for the caller, who holds
 * mu, which is released meanwhile. */
static void drain(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    uint64_t epoch;

    if (entry->shown)
        pfs_entry_hide_tree(vol, entry);
    epoch = entry->draining_epoch = pfs_epoch_close();
    pthread_mutex_unlock(&vol->mu);
    pfs_epoch_wait(epoch);
    pthread_mutex_lock(&vol->mu);
    entry->draining_epoch = 0;
    entry->tree_state = PFS_ENTRY_BUSY;
}

/* Let a provisional tree go on with the writer's store. If that fails, the tree is unusable, like
 * one of a branch that was lost. The caller holds mu, which is released meanwhile. */
static int confirm_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry, bool *changed)
{
    struct pfs_pin *const view = entry->pin;
    int err;

    drain(vol, entry);
    entry->refs++; /* the tree's */
    entry->pin = NULL;
    pthread_mutex_unlock(&vol->mu);
    err = pfs_tree_take_store(entry->tree, entry->store, vol->config.trees->atime, changed);
    if (err)
        pfs_store_fence(entry->store, pfs_err_message());
    else if (pfs_rewound_prepare(vol, entry->id, entry->tree))
        *changed = true;
    pfs_tree_confirm(entry->tree, *changed);
    pfs_view_close(vol, view);
    pthread_mutex_lock(&vol->mu);
    entry->tree_state = PFS_ENTRY_OPEN;
    entry->read_from = pfs_store_head(entry->store);
    entry->opened_ns = pfs_mono_ns();
    pfs_task_nudge(&vol->trees.closer);
    pthread_cond_broadcast(&vol->settled);
    return err;
}

/* A branch that is acquired gets a tree, because closing that releases it if nothing is written. */
static int write_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    struct pfs_tree *tree;
    bool changed = false;
    int err;

    pthread_mutex_lock(&vol->mu);
    err = pfs_entry_await_tree(vol, entry);
    if (!err && entry->tree_state == PFS_ENTRY_OPEN && entry->pin)
        err = confirm_tree(vol, entry, &changed);
    pthread_mutex_unlock(&vol->mu);
    if (changed)
        pfs_volume_changed(vol);
    if (!err)
        err = pfs_branches_tree(vol, entry->id, &tree);
    pthread_mutex_lock(&vol->mu);
    entry->lets_go |= err && !entry->wrote;
    pthread_mutex_unlock(&vol->mu);
    return err;
}

int pfs_branch_acquire(struct pfs_volume *vol, uint32_t id, enum pfs_acquire_mode mode)
{
    struct pfs_branch_entry *entry;
    int err;

    pfs_blocking();
    pfs_epoch_pause();
    err = pfs_entry_acquire(vol, id, &entry);
    if (!err) {
        err = pfs_entry_lead(vol, entry, mode);
        pfs_epoch_pause(); /* taking a new catalog may have resumed it */
        if (!err && vol->config.trees)
            err = write_tree(vol, entry);
        pfs_entry_put(vol, entry);
    }
    pfs_epoch_resume();
    return err;
}

int pfs_branches_tree_to_change(struct pfs_volume *vol, uint32_t id, struct pfs_tree **out)
{
    int err = pfs_branches_tree(vol, id, out);

    while (!err && pfs_tree_is_provisional(*out)) {
        err = pfs_branch_acquire(vol, id, PFS_ACQUIRE_IF_FREE);
        if (!err)
            err = pfs_branches_tree(vol, id, out);
    }
    return err == PFS_EBUSY ? PFS_EROFS : err;
}

/* --- releasing -------------------------------------------------------------------------------- */

static int nothing(struct pfs_volume *vol, uint32_t id, void *ctx)
{
    (void)ctx;
    (void)vol, (void)id;
    return 0;
}

static int take(struct pfs_volume *vol, struct pfs_branch_change *change, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref;
    int err = pfs_catalog_get_branch(c, name, &ref);

    if (!err)
        err = pfs_branch_change_take(change, ref->id, name);
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* Forget the branches that the pageserver has deleted. */
static int mark_deleted(struct pfs_volume *vol, struct pfs_branch_change *change)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    int err = 0;

    for (unsigned i = 0; i < change->n_taken && !err; i++)
        if (!pfs_catalog_branch(c, change->taken[i].id))
            err = pfs_branch_change_mark_deleted(vol, change, change->taken[i].id);
    pfs_volume_catalog_put(vol, c);
    return err;
}

/* Nothing of a released branch is open here, so the mount's root can safely follow a succession. */
static void follow_successor(struct pfs_volume *vol, uint32_t id, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *named = pfs_catalog_find_branch(c, name);
    const bool has_successor = named && named->replaced == id;

    pfs_volume_catalog_put(vol, c);
    if (!has_successor)
        return;
    pfs_volume_moved(vol, id, name);
    pfs_volume_changed(vol);
}

int pfs_branch_release(struct pfs_volume *vol, const char *name, const char *other, bool goes,
                       int (*call)(void *ctx), void *ctx)
{
    struct pfs_branch_change change;
    int err;

    pfs_branch_change_begin(vol, &change);
    err = take(vol, &change, name);
    if (!err && other)
        err = take(vol, &change, other);
    if (!err)
        err = pfs_branch_change_shut(vol, &change, goes);
    for (unsigned i = 0; i < change.n_taken && !err; i++)
        err = pfs_entry_run_exclusive(vol, change.taken[i].id, nothing, NULL);
    if (!err)
        err = call(ctx);
    if (!err)
        follow_successor(vol, change.taken[0].id, name);
    if (!err)
        err = mark_deleted(vol, &change);
    return pfs_branch_change_end(vol, &change, err);
}

void pfs_volume_lost(struct pfs_volume *vol)
{
    pfs_task_wake(&vol->trees.closer);
}
