/* The directories in which unsent writes are set aside (unsent.h). */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "base/human_text.h"
#include "base/path.h"
#include "base/replace_file.h"
#include "fs/volume/unsent/unsent.h"

static int make_dir(struct pfs_io *io, struct pfs_unsent_name *out)
{
    uint64_t ns = pfs_wall_ns();
    int err = io->ops->mkdir(io, PFS_UNSENT_DIR);

    if (err && err != PFS_EEXIST)
        return err;
    do {
        snprintf(out->s, sizeof(out->s), PFS_UNSENT_DIR "/%s", pfs_time_for_name(ns).s);
        err = io->ops->mkdir(io, out->s);
        ns += PFS_NS_PER_S;
    } while (err == PFS_EEXIST);
    if (!err)
        err = io->ops->mkdir(io, pfs_path("%s/branches", out->s).s);
    if (!err)
        err = io->ops->sync_dir(io, PFS_UNSENT_DIR);
    return err ? err : io->ops->sync_dir(io, ".");
}

static int copy_file(struct pfs_io *io, const char *name, const char *to_dir)
{
    void *text;
    size_t len;
    int err = pfs_io_read_file(io, name, INT32_MAX, &text, &len);

    if (err)
        return err;
    err = pfs_io_replace_file(io, to_dir, pfs_path("%s/%s", to_dir, name).s, text, len);
    free(text);
    return err;
}

static int stop_at_first(void *ctx, const char *name)
{
    (void)ctx, (void)name;
    return PFS_ENOTEMPTY;
}

int pfs_unsent_set_aside(struct pfs_io *io, uint32_t branch, struct pfs_unsent_name *out)
{
    const struct pfs_path from = branch ? pfs_path("branches/%u", branch) : pfs_path("branches");
    int err = io->ops->list(io, from.s, stop_at_first, NULL);

    if (!err)
        err = io->ops->unlink(io, from.s);
    if (err != PFS_ENOTEMPTY)
        return err ? err : PFS_ENOENT;
    err = make_dir(io, out);
    if (!err)
        err = copy_file(io, "refs", out->s);
    if (!err)
        err = copy_file(io, "volume", out->s);
    if (!err)
        err = io->ops->rename(io, from.s, pfs_path("%s/%s", out->s, from.s).s);
    if (!err)
        err = io->ops->sync_dir(io, branch ? pfs_path("%s/branches", out->s).s : out->s);
    return err ? err : PFS_FAILPOINT("unsent-set-aside");
}

int pfs_unsent_find(const char *dir, const char *name)
{
    const struct pfs_path path = pfs_path("%s/%s", dir, name);

    if (access(path.s, F_OK) == 0)
        return 0;
    return errno == ENOENT || errno == ENOTDIR ? PFS_ENOENT : pfs_fail_errno(errno, "%s", path.s);
}

struct listing {
    struct pfs_path all;
    pfs_unsent_cb *cb;
    void *ctx;
    unsigned n;
};

static void count(struct listing *l, const char *path)
{
    l->n++;
    if (l->cb)
        l->cb(l->ctx, path);
}

static int count_if_complete(void *ctx, const char *name)
{
    struct listing *l = ctx;
    const struct pfs_path path = pfs_path("%s/%s", l->all.s, name);

    /* Without that file, it was interrupted before it got data, or while it was removed. */
    if (pfs_unsent_find(path.s, "volume") != PFS_ENOENT)
        count(l, path.s);
    return 0;
}

unsigned pfs_unsent_dirs(const char *volume_dir, pfs_unsent_cb *cb, void *ctx)
{
    struct listing l = {pfs_path("%s/" PFS_UNSENT_DIR, volume_dir), cb, ctx, 0};
    struct pfs_io *io;
    int err;

    if (pfs_unsent_find(volume_dir, PFS_UNSENT_DIR) == PFS_ENOENT)
        return 0;
    err = pfs_io_posix_create(l.all.s, &io);
    if (!err) {
        err = io->ops->list(io, ".", count_if_complete, &l);
        io->ops->destroy(io);
    }
    if (err)
        count(&l, l.all.s);
    return l.n;
}
