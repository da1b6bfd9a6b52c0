#include "fs/volume/space/upload_space.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/path.h"
#include "fs/store/merge/store_prune.h"
#include "fs/volume/volume_impl.h"

#define FOUND      1                   /* ends a listing */
#define OPEN_MAX   4                   /* branches by one call */
#define WAKE_NS    (PFS_NS_PER_S / 2)  /* between two wake-ups of the publisher, by all writers */
#define SHED_BYTES (UINT64_C(1) << 20) /* less journal of a copy isn't worth a flush */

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

struct waiting_writer {
    struct pfs_volume *vol;
    uint32_t branch;
};

/* Each branch keeps up to a segment of journal here until it is flushed, which takes long if it
 * isn't written. Production keeps that space, and a kept journal may have to be uploaded again. */
static void shed_journal(const struct waiting_writer *w, uint32_t id, struct pfs_store *store)
{
    const struct pfs_catalog *c = pfs_volume_catalog(w->vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);

    if (ref && id != w->branch && !c->keep_journal &&
        (!*ref->name || pfs_limits_class(c, ref) == PFS_CLASS_COPY))
        pfs_store_shed_journal_soon(store, *ref->name ? SHED_BYTES : 0);
    pfs_volume_catalog_put(w->vol, c);
}

static int find_freeable(void *ctx, const char *dir)
{
    const struct waiting_writer *w = ctx;
    struct pfs_store *store;
    const uint32_t id = borrow_store(w->vol, dir, &store);
    bool can_free;

    if (!id)
        return 0;
    if (!store)
        return closed_can_free(w->vol, id) ? FOUND : 0;
    shed_journal(w, id, store);
    can_free = pfs_store_uploads_can_free(store);
    pfs_mirror_borrow_end(w->vol, store);
    return can_free ? FOUND : 0;
}

bool pfs_uploads_free_space(struct pfs_volume *vol, uint32_t branch)
{
    static _Atomic uint64_t woken_ns;
    struct waiting_writer writer = {vol, branch};

    if (vol->fenced || vol->io->ops->list(vol->io, "branches", find_freeable, &writer) != FOUND)
        return false;
    if (pfs_mono_ns() >= woken_ns + WAKE_NS) {
        woken_ns = pfs_mono_ns();
        pfs_task_wake(&vol->watchers[PFS_WATCH_LAYERS]);
        pfs_task_wake(&vol->watchers[PFS_WATCH_JOURNAL]);
    }
    return true;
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
