#include "fs/volume/branch/served_pins.h"

#include "fs/volume/volume_impl.h"

/* A mount that follows a branch leaves each of its roots behind. A program that keeps a file open
 * there, such as `tail -f`, must not keep all later history from being collected. */
static void mark_old_roots(struct pfs_volume *vol)
{
    for (const struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->tree_state == PFS_ENTRY_OPEN && e->pin)
            e->pin->old_root = e->name.kind == PFS_VIEW_ROOT && !e->held;
}

int pfs_volume_each_pin(struct pfs_volume *vol, pfs_pinned_cb *cb, void *ctx)
{
    int err = 0;

    pthread_mutex_lock(&vol->mu);
    mark_old_roots(vol);
    for (const struct pfs_pin *pin = vol->pins; pin && !err; pin = pin->next)
        if (!pin->old_root)
            err = cb(ctx, pin->entry->id, pin->lsn);
    pthread_mutex_unlock(&vol->mu);
    return err;
}
