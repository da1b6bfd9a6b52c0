#include "base/io.h"

#include <stdio.h>
#include <stdlib.h>

int pfs_io_read_file(struct pfs_io *io, const char *name, size_t max, void **data_out,
                     size_t *len_out)
{
    struct pfs_file *file;
    uint64_t size;
    void *data;
    int err = io->ops->open(io, name, PFS_IO_RDONLY, &file);

    if (err)
        return err;
    err = io->ops->size(file, &size);
    if (err)
        goto out;
    if (size > max) {
        err = pfs_fail(PFS_ECORRUPT, "%s: %llu bytes, but at most %zu are allowed", name,
                       (unsigned long long)size, max);
        goto out;
    }
    data = malloc(size + 1);
    if (!data) {
        err = pfs_fail(PFS_ENOMEM, "%s: out of memory", name);
        goto out;
    }
    err = io->ops->pread(file, data, size, 0);
    if (err) {
        free(data);
        goto out;
    }
    ((char *)data)[size] = '\0';
    *data_out = data;
    *len_out = size;
out:
    io->ops->close(file);
    return err;
}

struct removal {
    struct pfs_io *io;
    const char *dir;
};

static int remove_entry(void *ctx, const char *name)
{
    const struct removal *r = ctx;
    char path[512];
    int err;

    if (snprintf(path, sizeof(path), "%s/%s", r->dir, name) >= (int)sizeof(path))
        return pfs_fail(PFS_ENAMETOOLONG, "%s/%s: the name is too long", r->dir, name);
    err = pfs_io_remove_tree(r->io, path);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_io_remove_tree(struct pfs_io *io, const char *name)
{
    struct removal r = {.io = io, .dir = name};
    const bool is_link = io->ops->is_link && io->ops->is_link(io, name);
    const int err = is_link ? 0 : io->ops->list(io, name, remove_entry, &r);

    return err && err != PFS_ENOTDIR ? err : io->ops->unlink(io, name);
}
