/* Creates a new volume at its place below a prefix, in steps that anybody may repeat at any
 * time. */
#include "fs/registry/registry_impl.h"

#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/cancel.h"
#include "base/failpoint.h"
#include "fs/layout/fetch.h"

static int refuse_other(const char *place)
{
    return pfs_fail(PFS_EEXIST, "%s holds something else: remove it, or choose another name",
                    place);
}

/* Takes the text. */
static int put_text(struct pfs_objstore *store, const char *name, char *text, size_t len)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const int err = pfs_obj_put(store, &call, name, text, len, PFS_OBJ_IF_ABSENT, NULL, NULL);

    free(text);
    return err ? err : PFS_FAILPOINT("registry-object-put");
}

/* The first volume file counts. */
static int put_volume_file(struct pfs_objstore *store, const struct pfs_volume_info *info)
{
    struct pfs_volume_info there;
    size_t len;
    char *text;
    int err = pfs_volume_dir_text(info, &text, &len);

    if (!err)
        err = put_text(store, PFS_OBJECT_VOLUME, text, len);
    if (err != PFS_EEXIST || (err = pfs_place_info(store, &there)))
        return err;
    return memcmp(there.uuid, info->uuid, 16) == 0 ? 0 : refuse_other(store->url);
}

static int put_branch(struct pfs_objstore *store, const struct pfs_volume_info *info,
                      const struct pfs_branch_ref *ref, struct pfs_root_branch *out)
{
    struct pfs_manifest m = {.branch_id = ref->id, .next_ino = ref->first_ino, .next_layer = 1};
    char name[PFS_OBJ_NAME_SIZE], *text;
    size_t len;
    int err;

    memcpy(m.uuid, info->uuid, 16);
    m.start = m.flushed = m.durable = m.horizon = ref->start;
    *out = (struct pfs_root_branch){.id = ref->id, .flushed = m.flushed};
    if ((err = pfs_tag_make(out->manifest, 1)) || (err = pfs_manifest_text(&m, &text, &len)))
        return err;
    pfs_object_manifest(name, ref->id, out->manifest);
    return put_text(store, name, text, len);
}

/* The first root counts, too. What others have put for theirs is garbage of the volume. */
static int put_root(struct pfs_objstore *store, const struct pfs_volume_info *info,
                    const struct pfs_catalog *c)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char name[PFS_OBJ_NAME_SIZE], etag[PFS_OBJ_ETAG_MAX] = "", *text;
    struct pfs_root_branch branch;
    struct pfs_root root = {.sequence = 1,
                            .generation = 1,
                            .written_ns = info->created_ns,
                            .catalog = c->generation,
                            .binding = pfs_binding_make(store, 0),
                            .n_branches = 1,
                            .branches = &branch};
    size_t len;
    int err;

    strcpy(root.uuid, info->uuid_text);
    if ((err = put_branch(store, info, &c->branches[0], &branch)) ||
        (err = pfs_tag_make(root.refs, 1)) || (err = pfs_catalog_text(c, &text, &len)))
        return err;
    pfs_object_refs(name, root.refs);
    err = put_text(store, name, text, len);
    if (!err)
        err = pfs_root_put(store, &call, &root, etag);
    return err == PFS_ECHANGED ? 0 : err;
}

static int fill_store(struct pfs_registry *r, const char *place, const struct pfs_volume_info *info)
{
    struct pfs_objstore *store;
    struct pfs_catalog c;
    int err = pfs_place_open(r, place, true, &store);

    if (err)
        return err;
    if (!(err = put_volume_file(store, info)) && !(err = pfs_catalog_init(&c, info->created_ns))) {
        err = put_root(store, info, &c);
        pfs_catalog_release(&c);
    }
    pfs_objstore_close(store);
    return err;
}

/* A directory is made under another name, and renamed. */
static int fill_dir(const struct pfs_registry *r, const char *name,
                    const struct pfs_volume_info *info)
{
    static const char draft[] = ".registry-new";
    struct pfs_io *io, *new_io;
    int err = pfs_place_lock(r->dir, &io);

    if (err)
        return err;
    if (!(err = pfs_place_remove_tree(io, draft)) && !(err = io->ops->mkdir(io, draft)) &&
        !(err = pfs_io_posix_create_nofollow(pfs_path("%s/%s", r->dir, draft).s, &new_io))) {
        err = pfs_volume_dir_format(new_io, info->page_size, info->uuid, info->name_seed,
                                    info->created_ns);
        new_io->ops->destroy(new_io);
        if (!err)
            err = PFS_FAILPOINT("registry-object-put");
        if (!err && (err = io->ops->rename(io, draft, name)) == PFS_ENOTEMPTY)
            err = pfs_place_remove_tree(io, draft);
    }
    if (!err)
        err = io->ops->sync_dir(io, ".");
    io->ops->destroy(io);
    return err;
}

int pfs_place_fill(struct pfs_registry *r, const struct pfs_registry_entry *e)
{
    const struct pfs_path place = pfs_registry_place(r, e);
    struct pfs_volume_info info = {
        .page_size = e->page_size, .created_ns = e->created_ns, .name_seed = pfs_random_id()};
    enum pfs_place_content content;
    int err;

    memcpy(info.uuid, e->uuid, 16);
    pfs_uuid_print(e->uuid, info.uuid_text);
    if (r->is_store)
        return fill_store(r, place.s, &info);
    if ((err = fill_dir(r, pfs_place_name(e).s, &info)) ||
        (err = pfs_place_inspect(r, e, &content, &info)))
        return err;
    return content == PFS_HOLDS_VOLUME && memcmp(info.uuid, e->uuid, 16) == 0
               ? 0
               : refuse_other(place.s);
}
