#include "migrate/fs/registry/unbound_volume.h"

#include "base/cancel.h"
#include "fs/layout/fetch.h"
#include "fs/layout/writer.h"
#include "fs/registry/registry_impl.h"

static int bind_if_related(struct pfs_objstore *store, const struct pfs_root *root,
                           const struct pfs_members *given)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_catalog c;
    bool related = false;
    const int err = pfs_fetch_catalog(store, &call, root, &c);

    if (err)
        return err;
    for (unsigned i = 0; i < c.safekeepers.n; i++)
        related |= given->n == 0 || pfs_members_at(given, c.safekeepers.at[i].address);
    pfs_catalog_release(&c);
    return related ? pfs_binding_add_name(store) : 0;
}

int pfs_registry_bind(struct pfs_registry *r, const struct pfs_registry_entry *entry,
                      const struct pfs_members *given)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_objstore *store;
    struct pfs_root root = {0};
    int err = pfs_place_open(r, pfs_registry_place(r, entry).s, false, &store);

    if (err)
        return err;
    err = pfs_root_get(store, &call, &root, etag);
    if (!err && root.binding.n_ids == 0 && !root.writer_id)
        err = bind_if_related(store, &root, given);
    pfs_root_release(&root);
    pfs_objstore_close(store);
    return err;
}
