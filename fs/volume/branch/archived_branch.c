/* Makes, stores and reads the catalog's record of an archived branch (archive_record.h). */
#include <string.h>

#include "base/epoch.h"
#include "base/log.h"
#include "fs/store/store_lost.h"
#include "fs/volume/mirror.h"
#include "fs/volume/volume_impl.h"

#define NO_LAYERS 1 /* the layers_version of a branch that was never opened */

/* A volume in a directory may have records, too, if it was restored from a backup. */
const struct pfs_archive_record *pfs_branch_archive_record(const struct pfs_volume *vol,
                                                           const struct pfs_branch_ref *ref)
{
    const bool may_archive = vol->config.remote_branches || vol->role->served;

    return may_archive && ref && ref->archived.layers_version ? &ref->archived : NULL;
}

bool pfs_entry_is_archived(const struct pfs_volume *vol, uint32_t id)
{
    return pfs_branch_archive_record(vol, pfs_catalog_branch(&vol->shown->catalog, id)) != NULL;
}

bool pfs_branch_is_archived(struct pfs_volume *vol, uint32_t id)
{
    bool yes;

    pthread_mutex_lock(&vol->mu);
    yes = pfs_entry_is_archived(vol, id);
    pthread_mutex_unlock(&vol->mu);
    return yes;
}

bool pfs_branch_archived_root(struct pfs_volume *vol, uint32_t id, struct pfs_attr *out)
{
    const struct pfs_branch_ref ref = pfs_volume_copy_ref(vol, id);
    const struct pfs_archive_record *r = pfs_branch_archive_record(vol, &ref);

    if (!r || !r->root_mode)
        return false;
    *out = (struct pfs_attr){.ino = PFS_ROOT_INO,
                             .mode = (uint32_t)r->root_mode,
                             .nlink = (uint32_t)r->root_nlink,
                             .uid = (uint32_t)r->root_uid,
                             .gid = (uint32_t)r->root_gid,
                             .size = r->root_size,
                             .blocks = r->root_blocks,
                             .atime_ns = r->root_atime_ns,
                             .mtime_ns = r->root_mtime_ns,
                             .ctime_ns = r->root_ctime_ns};
    return true;
}

int pfs_archive_record_store(struct pfs_volume *vol, uint32_t id,
                             const struct pfs_archive_record *r)
{
    const struct pfs_branch_ref *ref;
    struct pfs_catalog draft;
    const int err = pfs_volume_edit(vol, &draft);

    if (err)
        return err;
    ref = pfs_catalog_branch(&draft, id);
    if (!ref || memcmp(&ref->archived, r, sizeof(*r)) == 0)
        return pfs_volume_abort(vol, &draft, 0);
    pfs_catalog_edit_branch(&draft, id)->archived = *r;
    return pfs_volume_commit(vol, &draft);
}

void pfs_branch_note_use(struct pfs_volume *vol, uint32_t id)
{
    if (vol->role->manages && pfs_volume_copy_ref(vol, id).archived.layers_version &&
        pfs_archive_record_store(vol, id, &(struct pfs_archive_record){0}))
        pfs_log_warn("volume", "branch number %u is in use, but is still listed as archived: %s",
                     id, pfs_err_message());
}

/* If the root directory has xattrs, such as an ACL, or can't be read, a listing has to visit it. */
static void describe_root(struct pfs_volume *vol, uint32_t id, struct pfs_archive_record *r)
{
    struct pfs_tree *tree, *preview;
    struct pfs_attr attr;
    char names[1];
    size_t len;

    if (pfs_branches_preview(vol, id, &tree, &preview))
        return;
    if (pfs_tree_listxattr(tree, PFS_ROOT_INO, names, sizeof(names), &len) == 0 && len == 0 &&
        pfs_tree_getattr(tree, PFS_ROOT_INO, &attr) == 0) {
        r->root_mode = attr.mode;
        r->root_nlink = attr.nlink;
        r->root_uid = attr.uid;
        r->root_gid = attr.gid;
        r->root_size = attr.size;
        r->root_blocks = attr.blocks;
        r->root_atime_ns = attr.atime_ns;
        r->root_mtime_ns = attr.mtime_ns;
        r->root_ctime_ns = attr.ctime_ns;
    }
    pfs_branches_close_preview(vol, preview);
}

/* The head comes first: if it is still the same in the end, so is the rest. */
int pfs_archive_record_make(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                            struct pfs_archive_record *r)
{
    struct pfs_sizes sizes = {0};
    struct pfs_store *store;
    int err = ref->made ? pfs_mirror_borrow(vol, ref->id, &(struct pfs_mirrored){0}, &store) : 0;

    if (err)
        return err;
    *r = (struct pfs_archive_record){.layers_version = NO_LAYERS, .head = ref->fork};
    if (ref->made) {
        struct pfs_store_stats stats;

        pfs_store_stats(store, &stats);
        r->unique_bytes = pfs_store_own_bytes(&stats);
        r->layers_version = pfs_store_layers_version(store);
        r->head = pfs_store_head(store);
        r->horizon = pfs_store_horizon(store);
        r->has_lost = pfs_store_has_lost(store);
        pfs_mirror_borrow_end(vol, store);
    }
    err = pfs_branch_sizes(vol, ref, &sizes);
    r->files = sizes.files;
    r->logical_bytes = sizes.logical_bytes;
    r->history_bytes = sizes.history_bytes;
    pfs_epoch_begin();
    describe_root(vol, ref->id, r);
    pfs_epoch_end();
    return err == PFS_ECORRUPT ? 0
                               : err; /* damaged inodes only leave the size of the files unknown */
}
