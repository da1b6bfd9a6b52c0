#include "fs/volume/space/upload_space.h"

#include <stdlib.h>

#include "base/path.h"
#include "fs/volume/volume_impl.h"

#define FOUND    1 /* ends a listing */
#define OPEN_MAX 4 /* branches by one call */

static int find_any(void *ctx, const char *name)
{
    (void)ctx, (void)name;
    return FOUND;
}

static bool has_layer_files(struct pfs_volume *vol, uint32_t id)
{
    return vol->io->ops->list(vol->io, pfs_path("branches/%u/layers", id).s, find_any, NULL) ==
           FOUND;
}

/* Get the store of the branch in a directory of branches/, or NULL if it is closed. Returns the
 * branch's id; 0 if it was deleted, or is known to be unusable. */
static uint32_t borrow_store(struct pfs_volume *vol, const char *dir, struct pfs_store **out)
{
    const uint32_t id = (uint32_t)strtoul(dir, NULL, 10);
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const bool exists = pfs_catalog_branch(c, id) != NULL;

    pfs_volume_catalog_put(vol, c);
    return exists && pfs_mirror_borrow(vol, id, NULL, out) == 0 ? id : 0;
}

static bool closed_can_free(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_remote_branches *home = vol->config.remote_branches;
    struct pfs_backlog backlog;

    if (!home)
        return false;
    backlog = pfs_mirror_backlog(vol, id, home->has(home, id));
    return backlog.from < backlog.to || has_layer_files(vol, id);
}

static int find_freeable(void *volume, const char *dir)
{
    struct pfs_store *store;
    const uint32_t id = borrow_store(volume, dir, &store);
    bool can_free;

    if (!id)
        return 0;
    if (!store)
        return closed_can_free(volume, id) ? FOUND : 0;
    can_free = pfs_store_uploads_can_free(store);
    pfs_mirror_borrow_end(volume, store);
    return can_free ? FOUND : 0;
}

bool pfs_uploads_can_free_space(struct pfs_volume *vol)
{
    return !vol->fenced && vol->io->ops->list(vol->io, "branches", find_freeable, vol) == FOUND;
}

void pfs_uploads_wake(struct pfs_volume *vol)
{
    pfs_task_wake(&vol->watchers[PFS_WATCH_LAYERS]);
    pfs_task_wake(&vol->watchers[PFS_WATCH_JOURNAL]);
}

struct opening {
    struct pfs_volume *vol;
    unsigned n_opened;
};

static int open_if_closed(void *ctx, const char *dir)
{
    static const struct pfs_mirrored nothing;
    struct opening *o = ctx;
    struct pfs_store *store;
    const uint32_t id = borrow_store(o->vol, dir, &store);

    if (!id)
        return 0;
    if (!store && has_layer_files(o->vol, id) &&
        pfs_mirror_borrow(o->vol, id, &nothing, &store) == 0)
        o->n_opened++;
    if (store)
        pfs_mirror_borrow_end(o->vol, store);
    return o->n_opened == OPEN_MAX ? FOUND : 0;
}

void pfs_uploads_open_closed(struct pfs_volume *vol)
{
    (void)!vol->io->ops->list(vol->io, "branches", open_if_closed, &(struct opening){.vol = vol});
}
