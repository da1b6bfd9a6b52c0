#include "fs/tree/named_files.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

int pfs_named_find(struct pfs_tree *tree, uint64_t dir, const char *name, struct pfs_attr *attr)
{
    int err = pfs_tree_lookup(tree, dir, name, attr);

    if (!err)
        pfs_tree_forget(tree, attr->ino, 1);
    else
        attr->ino = 0;
    return err == PFS_ENOENT || err == PFS_ENOTDIR ? 0 : err;
}

int pfs_named_has(struct pfs_tree *tree, uint64_t dir, const char *name, bool *out)
{
    struct pfs_attr attr;
    int err = pfs_named_find(tree, dir, name, &attr);

    *out |= attr.ino != 0;
    return err;
}

int pfs_named_read(struct pfs_tree *tree, uint64_t dir, const char *name, void *buf, size_t *len,
                   struct pfs_attr *attr)
{
    const size_t capacity = *len;
    struct pfs_handle *handle;
    int err = pfs_named_find(tree, dir, name, attr);

    *len = 0;
    if (err || !attr->ino || !S_ISREG(attr->mode))
        return err;
    err = pfs_tree_open_file(tree, attr->ino, O_RDONLY | O_NOATIME, &handle);
    if (err)
        return err;
    err = pfs_file_read(tree, handle, buf, capacity, 0, len);
    pfs_tree_release(tree, handle);
    return err;
}

struct listing {
    struct pfs_buf *names;
    int err;
};

static int add_name(void *ctx, const char *name, const struct pfs_attr *attr, uint64_t off)
{
    struct listing *l = ctx;

    (void)attr, (void)off;
    l->err = pfs_buf_add(l->names, name, strlen(name) + 1);
    return l->err != 0;
}

int pfs_named_list(struct pfs_tree *tree, uint64_t dir, struct pfs_buf *names)
{
    struct listing l = {.names = names};
    struct pfs_handle *handle;
    int err = pfs_tree_open_dir(tree, dir, &handle);

    if (err)
        return err;
    err = pfs_tree_readdir(tree, handle, 0, false, add_name, &l);
    pfs_tree_release(tree, handle);
    return err ? err : l.err;
}
