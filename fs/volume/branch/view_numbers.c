/* Assigns numbers to views, the read-only past states of branches (branches.h). A number stands for
 * the same view as long as anybody knows it.
 *
 * struct pfs_known_view, which is saved for the next process, has no fields for a name or a cut,
 * and its layout can't change. So a view also takes the preceding numbers, for extra entries that
 * the kernel never sees:
 *
 *     entry                `branch`                   `lsn`
 *     -------------------  -------------------------  ---------------
 *     the name, if any     IS_NAME, the name's kind   the name's key
 *     the cut, if any      IS_CUT, the cut's offset   the cut's inode
 *     the view             its branch                 its LSN */
#include <string.h>

#include "base/blocking.h"
#include "base/checksum.h"
#include "fs/volume/volume_impl.h"

#define IS_CUT     (PFS_CUT_OFFSET_MAX + 1u)
#define IS_NAME    (IS_CUT / 2)
#define EXTRAS_MAX 2

_Static_assert(IS_NAME > PFS_BRANCH_ID_MAX, "an extra entry must differ from a view's");

struct pfs_view_name pfs_view_name_of_snapshot(const struct pfs_snapshot_ref *snapshot)
{
    return (struct pfs_view_name){PFS_VIEW_SNAPSHOT, snapshot->created_ns};
}

struct pfs_view_name pfs_view_name_of_point(const char *text)
{
    return (struct pfs_view_name){PFS_VIEW_POINT, pfs_hash(text, strlen(text), 0)};
}

static unsigned count_extras(struct pfs_view_name name, const struct pfs_cut *cut)
{
    return (name.kind != PFS_VIEW_UNNAMED ? 1u : 0) + (cut->ino ? 1u : 0);
}

static bool is_free(const struct pfs_volume *vol, uint32_t id)
{
    for (unsigned ahead = 0; ahead <= EXTRAS_MAX; ahead++) {
        const struct pfs_branch_entry *e = pfs_entry_find(vol, id + ahead);

        if (e && count_extras(e->name, &e->cut) >= ahead)
            return false;
    }
    return true;
}

/* Take the next `count` free numbers in a row, and return the last. The caller holds mu. */
static int take_numbers(struct pfs_volume *vol, unsigned count, uint32_t *id, uint32_t *generation)
{
    struct pfs_trees *t = &vol->trees;
    unsigned in_a_row = 0;

    for (uint32_t tries = 0; tries <= PFS_VIEW_ID_MAX - PFS_VIEW_ID_MIN + count; tries++) {
        *id = PFS_VIEW_ID_MIN + t->next_view++;
        *generation = t->generation;
        in_a_row = is_free(vol, *id) ? in_a_row + 1 : 0;
        const bool is_complete = in_a_row == count;

        if (*id == PFS_VIEW_ID_MAX) {
            t->next_view = in_a_row = 0;
            t->generation++;
        }
        if (is_complete)
            return 0;
    }
    return pfs_fail(PFS_ENOSPC, "all view numbers are in use");
}

static void save_extras(const struct pfs_volume *vol, const struct pfs_branch_entry *view)
{
    void (*const save)(const struct pfs_known_view *) = vol->config.trees->view_known;
    uint32_t id = view->id;

    if (save && view->cut.ino)
        save(&(struct pfs_known_view){--id, view->generation, IS_CUT | (uint32_t)view->cut.offset,
                                      view->cut.ino, 0});
    if (save && view->name.kind != PFS_VIEW_UNNAMED)
        save(&(struct pfs_known_view){--id, view->generation, IS_NAME | view->name.kind,
                                      view->name.key, 0});
}

/* `before` has the two preceding entries, the nearer one first. */
static void restore_extras(const struct pfs_known_view *before, struct pfs_branch_entry *view)
{
    if (before->generation == view->generation && before->branch & IS_CUT) {
        view->cut = (struct pfs_cut){before->lsn, before->branch & ~IS_CUT};
        before++;
    }
    if (before->generation == view->generation && (before->branch & (IS_CUT | IS_NAME)) == IS_NAME)
        view->name = (struct pfs_view_name){before->branch & ~IS_NAME, before->lsn};
}

/* The caller holds mu. */
static int add_view(struct pfs_volume *vol, const struct pfs_point *point,
                    struct pfs_view_name name, struct pfs_branch_entry **out)
{
    uint32_t id, generation;
    const int err = take_numbers(vol, 1 + count_extras(name, &point->cut), &id, &generation);

    if (err)
        return err;
    *out = pfs_entry_add(vol, id, point->branch, point->lsn);
    if (!*out)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    (*out)->generation = generation;
    (*out)->cut = point->cut;
    (*out)->name = name;
    save_extras(vol, *out);
    return 0;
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

int pfs_branches_view(struct pfs_volume *vol, const struct pfs_point *point,
                      struct pfs_view_name name, uint32_t *id_out, uint32_t *generation)
{
    struct pfs_branch_entry *entry;
    int err;

    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find_view(vol, point, name);
    err = entry ? 0 : add_view(vol, point, name, &entry);
    if (entry) {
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
    struct pfs_known_view *before = vol->trees.restored;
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
        restore_extras(before, entry);
    }
    before[1] = before[0];
    before[0] = *view;
    pthread_mutex_unlock(&vol->mu);
    return entry || !view->lookups ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

struct pfs_tree_use pfs_branches_use(struct pfs_volume *vol, const struct pfs_point *point,
                                     struct pfs_view_name name)
{
    const struct pfs_branch_entry *entry;
    struct pfs_tree_use use = {0};

    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find_view(vol, point, name);
    if (entry && entry->tree_state == PFS_ENTRY_OPEN)
        use = pfs_tree_use(entry->tree);
    pthread_mutex_unlock(&vol->mu);
    return use;
}

struct pfs_view_name pfs_branches_view_name(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *entry;
    struct pfs_view_name name = {0};

    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    if (entry)
        name = entry->name;
    pthread_mutex_unlock(&vol->mu);
    return name;
}

const struct pfs_snapshot_ref *pfs_branches_snapshot(struct pfs_volume *vol,
                                                     const struct pfs_catalog *c, uint32_t id)
{
    const struct pfs_view_name name = pfs_branches_view_name(vol, id);

    for (unsigned i = 0; name.kind == PFS_VIEW_SNAPSHOT && i < c->n_snapshots; i++)
        if (pfs_view_name_of_snapshot(&c->snapshots[i]).key == name.key)
            return &c->snapshots[i];
    return NULL;
}

bool pfs_branches_has_cut(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *entry;
    bool has_cut;

    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    has_cut = entry && entry->cut.ino;
    pthread_mutex_unlock(&vol->mu);
    return has_cut;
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
