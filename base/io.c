#include "base/io.h"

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

int pfs_io_remove_tree(struct pfs_io *io, const char *name)
{
    return io->ops->remove_tree(io, name);
}
