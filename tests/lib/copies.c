#include "tests/lib/copies.h"

#include "base/path.h"
#include "fs/layout/object_list.h"
#include "tests/lib/memio.h"

struct disk_copy {
    struct pfs_io *from, *to;
    const char *prefix;
};

static int copy_entry(void *ctx, const char *name)
{
    const struct disk_copy *c = ctx;
    const struct pfs_path path = pfs_path("%s%s", c->prefix, name), below = pfs_path("%s/", path.s);
    size_t len = 0;
    const void *bytes = memio_bytes(c->from, path.s, &len);
    int err;

    if (bytes) {
        memio_put(c->to, path.s, bytes, len);
        return 0;
    }
    err = c->to->ops->mkdir(c->to, path.s);
    if (err)
        return err;
    return c->from->ops->list(c->from, path.s, copy_entry,
                              &(struct disk_copy){c->from, c->to, below.s});
}

int copy_disk_files(struct pfs_io *from, struct pfs_io *to)
{
    return from->ops->list(from, ".", copy_entry, &(struct disk_copy){from, to, ""});
}

int copy_store_objects(struct pfs_objstore *from, struct pfs_objstore *to)
{
    struct pfs_object_list all = {0};
    int err = pfs_object_list_load(from, &all);

    for (size_t i = 0; i < all.n && !err; i++) {
        const char *name = all.at[i].name;
        struct pfs_buf bytes;

        pfs_buf_init(&bytes, (size_t)all.at[i].info.size_bytes + 1);
        err = pfs_obj_get(from, NULL, name, 0, UINT64_MAX, &bytes, NULL);
        if (!err)
            err = pfs_obj_put(to, NULL, name, bytes.data, bytes.len, PFS_OBJ_ALWAYS, NULL, NULL);
        pfs_buf_release(&bytes);
    }
    pfs_object_list_release(&all);
    return err;
}
