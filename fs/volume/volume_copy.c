/* Keeps the local copy of the catalog up to date, for a volume that another process manages. */
#include "fs/volume/catalog/catalog_impl.h"
#include "fs/volume/mirror.h"
#include "fs/volume/volume_impl.h"

/* Nobody publishes the journals of an earlier incarnation any more. */
#define SUPERSEDED "the volume was recovered or moved, and has other journals now: mount it again"

/* Whether the branch `was` has given its name to another branch. That one is new, or has just taken
 * its parent's place; after a plain rename it is neither. A fail-over doesn't count: a mount of the
 * old primary must never lead its server into the files of the new one. */
static bool gave_name(const struct pfs_catalog *old, const struct pfs_catalog *new,
                      const struct pfs_branch_ref *was)
{
    const struct pfs_branch_ref *successor = pfs_catalog_find_branch(new, was->name), *before;

    if (!*was->name || !successor || successor->id == was->id || successor->replaced ||
        pfs_catalog_successor(new, was->id))
        return false;
    before = pfs_catalog_branch(old, successor->id);
    return !before || (successor->succeeds && !before->succeeds);
}

struct news {
    struct pfs_volume *vol;
    const struct pfs_catalog *old, *new;
};

static void tell_branch(void *ctx, const struct pfs_branch_ref *was,
                        const struct pfs_branch_ref *is)
{
    struct news *news = ctx;

    if (was && gave_name(news->old, news->new, was))
        pfs_volume_moved(news->vol, was->id, was->name);
    /* A deleted parent has no name. It needs its journal, but nobody may write to it. */
    if (!is || !*is->name)
        pfs_volume_tell_deleted(news->vol, is ? is->id : was->id);
}

static void tell_changes(struct pfs_volume *vol, const struct pfs_catalog *old)
{
    struct news news = {.vol = vol, .old = old, .new = pfs_volume_catalog(vol)};
    const struct pfs_catalog_visitor visitor = {.branch = tell_branch, .ctx = &news};

    pfs_volume_compare(vol, old, news.new, &visitor);
    pfs_volume_catalog_put(vol, news.new);
    pfs_volume_changed(vol);
}

/* Make the catalog that the text describes. The caller holds edit_mu. */
static int decode(struct pfs_volume *vol, const void *text, size_t len, struct pfs_catalog *out)
{
    int err;

    if (!pfs_catalog_is_change(text, len))
        return pfs_catalog_parse(text, len, out);
    err = pfs_volume_draft(vol, out);
    if (err)
        return err;
    err = pfs_catalog_apply(out, text, len);
    if (!err)
        err = pfs_catalog_check_draft(out);
    if (err)
        pfs_volume_draft_drop(vol, out);
    return err;
}

int pfs_volume_take_catalog(struct pfs_volume *vol, const void *text, size_t len)
{
    const struct pfs_catalog *old;
    struct pfs_catalog catalog;
    bool newer;
    int err;

    pthread_mutex_lock(&vol->edit_mu);
    old = pfs_volume_catalog(vol);
    err = decode(vol, text, len, &catalog);
    if (!err && catalog.incarnation != old->incarnation) {
        pfs_volume_draft_drop(vol, &catalog);
        pfs_mirror_fence(vol, SUPERSEDED);
        err = pfs_fail(PFS_EFENCED, SUPERSEDED);
    }
    newer = !err && catalog.generation > old->generation;
    if (newer)
        err = pfs_volume_show(vol, &catalog);
    else if (!err)
        pfs_volume_draft_drop(vol, &catalog);
    pthread_mutex_unlock(&vol->edit_mu);
    if (newer && !err)
        tell_changes(vol, old);
    if (newer && vol->role->served) /* a branch may have been archived */
        pfs_task_wake(&vol->trees.closer);
    pfs_volume_catalog_put(vol, old);
    return err ? pfs_context(err, "the volume's current catalog") : 0;
}
