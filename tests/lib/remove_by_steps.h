/* The operation remove_tree of a disk that is simulated. */
#ifndef PFS_TESTS_LIB_REMOVE_BY_STEPS_H
#define PFS_TESTS_LIB_REMOVE_BY_STEPS_H

#include <stdio.h>

#include "base/io.h"

/* Lists and unlinks by the disk's own operations, so that each step can fail or be cut off. */
static inline int remove_by_steps(struct pfs_io *io, const char *name);

struct removal_steps {
    struct pfs_io *io;
    const char *dir;
};

static inline int remove_step(void *ctx, const char *name)
{
    const struct removal_steps *r = ctx;
    char path[512];
    int err;

    if (snprintf(path, sizeof(path), "%s/%s", r->dir, name) >= (int)sizeof(path))
        return pfs_fail(PFS_ENAMETOOLONG, "%s/%s: the name is too long", r->dir, name);
    err = remove_by_steps(r->io, path);
    return err == PFS_ENOENT ? 0 : err;
}

static inline int remove_by_steps(struct pfs_io *io, const char *name)
{
    struct removal_steps r = {.io = io, .dir = name};
    const int err = io->ops->list(io, name, remove_step, &r);

    return err && err != PFS_ENOTDIR ? err : io->ops->unlink(io, name);
}

#endif
