/* Assigns numbers to views, the read-only past states of branches (branches.h). A number stands for
 * the same view as long as anybody knows it.
 *
 * struct pfs_known_view, which is saved for the next process, has no field for a cut, and its
 * layout can't change. So a view with a cut also takes the preceding number, for an extra entry
 * that the kernel never sees. In that entry, `lsn` holds the cut's inode, and `branch` holds the
 * cut's offset with the flag IS_CUT. */
#include "base/blocking.h"
#include "fs/volume/volume_impl.h"

#define IS_CUT (PFS_CUT_OFFSET_MAX + 1u)

static bool is_free(const struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *next = pfs_entry_find(vol, id + 1);

    return !pfs_entry_find(vol, id) && !(next && next->cut.ino);
}

/* Find the next free number. The caller holds mu. */
static int new_id(struct pfs_volume *vol, uint32_t *id)
{
    struct pfs_trees *t = &vol->trees;

    for (uint32_t tries = 0; tries <= PFS_VIEW_ID_MAX - PFS_VIEW_ID_MIN; tries++) {
        *id = PFS_VIEW_ID_MIN + t->next_view;
        if (*id == PFS_VIEW_ID_MAX) {
            t->next_view = 0;
            t->generation++;
        } else {
            t->next_view++;
        }
        if (is_free(vol, *id))
            return 0;
    }
    return pfs_fail(PFS_ENOSPC, "all view numbers are in use");
}

/* The same for a view with a cut, which is kept under the number before. */
static int new_id_for_cut(struct pfs_volume *vol, const struct pfs_cut *cut, uint32_t *id)
{
    struct pfs_known_view kept = {.branch = IS_CUT | (uint32_t)cut->offset, .lsn = cut->ino};
    int err = new_id(vol, id);

    for (uint32_t tries = 0; !err && *id != kept.id + 1; tries++) {
        kept.id = *id;
        kept.generation = vol->trees.generation - (*id == PFS_VIEW_ID_MAX);
        err = tries < PFS_VIEW_ID_MAX ? new_id(vol, id)
                                      : pfs_fail(PFS_ENOSPC, "all view numbers are in use");
    }
    if (!err && vol->config.trees->view_known)
        vol->config.trees->view_known(&kept);
    return err;
}

static void set_lookups(struct pfs_volume *vol, struct pfs_branch_entry *entry, uint64_t lookups)
{
    const struct pfs_known_view view = {.id = entry->id,
                                        .generation = entry->generation,
                                        .branch = entry->branch,
                                        .lsn = entry->lsn,
                                        .lookups = lookups};

    entry->lookups = lookups;
    if (lookups == 0)
        pfs_task_nudge(&vol->trees.closer);
    if (vol->config.trees->view_known && pfs_entry_is_view(entry))
        vol->config.trees->view_known(&view);
}

int pfs_branches_view(struct pfs_volume *vol, const struct pfs_point *point, bool for_root,
                      uint32_t *id_out, uint32_t *generation)
{
    struct pfs_branch_entry *entry;
    uint32_t id;
    int err = 0;

    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find_view(vol, point, for_root);
    if (!entry) {
        err = point->cut.ino ? new_id_for_cut(vol, &point->cut, &id) : new_id(vol, &id);
        entry = err ? NULL : pfs_entry_add(vol, id, point->branch, point->lsn);
        if (entry) {
            entry->generation = vol->trees.generation - (id == PFS_VIEW_ID_MAX);
            entry->cut = point->cut;
        } else if (!err) {
            err = pfs_fail(PFS_ENOMEM, "out of memory");
        }
    }
    if (!err) {
        entry->for_root = for_root;
        set_lookups(vol, entry, entry->lookups + 1);
        *id_out = entry->id;
        *generation = entry->generation;
    }
    pthread_mutex_unlock(&vol->mu);
    return err;
}

void pfs_branches_forget(struct pfs_volume *vol, uint32_t id, uint64_t count)
{
    struct pfs_branch_entry *entry;

    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    if (entry)
        set_lookups(vol, entry, entry->lookups < count ? 0 : entry->lookups - count);
    pthread_mutex_unlock(&vol->mu);
}

int pfs_branches_restore_view(struct pfs_volume *vol, const struct pfs_known_view *view)
{
    struct pfs_known_view *before = &vol->trees.restored;
    struct pfs_branch_entry *entry = NULL;

    pfs_mutex_lock(&vol->mu);
    if (view->id == PFS_VIEW_ID_MIN ||
        view->generation == vol->trees.generation) { /* the newest yet */
        vol->trees.generation = view->generation + (view->id == PFS_VIEW_ID_MAX);
        vol->trees.next_view = view->id == PFS_VIEW_ID_MAX ? 0 : view->id + 1 - PFS_VIEW_ID_MIN;
    }
    if (view->lookups)
        entry = pfs_entry_add(vol, view->id, view->branch, view->lsn);
    if (entry) {
        entry->generation = view->generation;
        entry->lookups = view->lookups;
        if (before->branch & IS_CUT && before->generation == view->generation)
            entry->cut = (struct pfs_cut){before->lsn, before->branch & ~IS_CUT};
    }
    *before = *view;
    pthread_mutex_unlock(&vol->mu);
    return entry || !view->lookups ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static bool has_open_files(const struct pfs_branch_entry *entry)
{
    return entry && entry->tree_state == PFS_ENTRY_OPEN && pfs_tree_handles(entry->tree) > 0;
}

bool pfs_branches_in_use(struct pfs_volume *vol, const struct pfs_point *point)
{
    bool in_use;

    pfs_mutex_lock(&vol->mu);
    in_use = has_open_files(pfs_entry_find_view(vol, point, false)) ||
             has_open_files(pfs_entry_find_view(vol, point, true));
    pthread_mutex_unlock(&vol->mu);
    return in_use;
}

bool pfs_branches_state(struct pfs_volume *vol, uint32_t id, uint32_t *branch, pfs_lsn *lsn)
{
    const struct pfs_branch_entry *entry;
    bool there;

    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    there = entry || pfs_catalog_branch(&vol->shown->catalog, id);
    *branch = entry ? entry->branch : id;
    *lsn = entry ? entry->lsn : PFS_LSN_MAX;
    pthread_mutex_unlock(&vol->mu);
    return there;
}
