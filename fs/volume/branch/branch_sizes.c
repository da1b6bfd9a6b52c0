/* Measures a branch at its head. */
#include "base/epoch.h"
#include "fs/volume/volume_impl.h"

/* A restore of the branch waits for this, as for a request. */
static int own_stats(struct pfs_volume *vol, uint32_t branch, struct pfs_store_stats *out)
{
    struct pfs_store *store;
    int err;

    pfs_epoch_begin();
    err = pfs_volume_branch(vol, branch, &store);
    if (!err) {
        pfs_store_stats(store, out);
        pfs_volume_put(vol, store);
    }
    pfs_epoch_end();
    return err;
}

int pfs_branch_sizes(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                     struct pfs_sizes *out)
{
    struct pfs_store_stats own;
    struct pfs_store *view;
    int err = pfs_volume_at(vol, ref->id, PFS_LSN_MAX, &view);

    if (err)
        return err;
    if (ref->made)
        err = own_stats(vol, ref->id, &own);
    else
        pfs_store_stats(view, &own);
    if (!err)
        err = pfs_tree_sizes(view, &own, out);
    pfs_volume_put(vol, view);
    return err;
}
