#include "base/paced_io.h"

#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"

#define PAUSE_NS (PFS_NS_PER_S / 50) /* shorter pauses are added up */

struct paced_file {
    struct pfs_file file;
    struct pfs_paced_io *paced;
    char name[];
};

static int open_inner(const struct paced_file *f, struct pfs_file **out)
{
    return f->paced->inner->ops->open(f->paced->inner, f->name, PFS_IO_RDONLY, out);
}

static int paced_size(struct pfs_file *file, uint64_t *size_out)
{
    struct pfs_file *inner;
    int err = open_inner((struct paced_file *)file, &inner);

    if (err)
        return err;
    err = inner->ops->size(inner, size_out);
    inner->ops->close(inner);
    return err;
}

int pfs_paced_io_pause(struct pfs_paced_io *paced, uint64_t bytes)
{
    uint64_t ns;

    if (paced->bytes_per_s)
        paced->owed_ns += bytes * PFS_NS_PER_S / paced->bytes_per_s;
    ns = paced->owed_ns < PAUSE_NS ? 0 : paced->owed_ns;
    paced->owed_ns -= ns;
    return pfs_cancel_sleep(ns);
}

static int paced_pread(struct pfs_file *file, void *buf, size_t len, uint64_t off)
{
    const struct paced_file *f = (struct paced_file *)file;
    struct pfs_file *inner;
    int err = pfs_paced_io_pause(f->paced, len);

    if (!err)
        err = open_inner(f, &inner);
    if (err)
        return err;
    err = inner->ops->pread(inner, buf, len, off);
    inner->ops->close(inner);
    return err;
}

static void paced_close(struct pfs_file *file)
{
    free(file);
}

static int paced_open(struct pfs_io *io, const char *name, int flags, struct pfs_file **out)
{
    struct paced_file *f = malloc(sizeof(*f) + strlen(name) + 1);
    uint64_t size;
    int err;

    (void)flags;
    if (!f)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    f->file.ops = io->ops;
    f->paced = (struct pfs_paced_io *)io;
    strcpy(f->name, name);
    err = paced_size(&f->file, &size); /* it must exist */
    if (err)
        free(f);
    else
        *out = &f->file;
    return err;
}

void pfs_paced_io_init(struct pfs_paced_io *paced, struct pfs_io *inner, uint64_t bytes_per_s)
{
    static const struct pfs_io_ops ops = {
        .open = paced_open, .close = paced_close, .pread = paced_pread, .size = paced_size};

    *paced = (struct pfs_paced_io){.io.ops = &ops, .inner = inner, .bytes_per_s = bytes_per_s};
}
