#include "base/replace_file.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/durable.h"
#include "base/failpoint.h"
#include "base/path.h"

static int write_and_rename(struct pfs_io *io, const char *draft, const char *name,
                            const void *data, size_t len, bool syncs)
{
    const struct iovec iov = {.iov_base = (void *)(uintptr_t)data, .iov_len = len};
    struct pfs_file *file;
    int err = io->ops->open(io, draft, PFS_IO_RDWR | PFS_IO_CREATE, &file);

    if (err)
        return err;
    err = io->ops->pwritev(file, &iov, 1, 0);
    if (!err && syncs)
        err = io->ops->sync(file);
    io->ops->close(file);
    if (!err)
        err = PFS_FAILPOINT_FILE(name, "written");
    if (!err)
        err = io->ops->rename(io, draft, name);
    return err ? err : PFS_FAILPOINT_FILE(name, "renamed");
}

int pfs_io_replace_file(struct pfs_io *io, const char *dir, const char *name, const void *data,
                        size_t len)
{
    char draft[512], why[1024];
    int err;

    snprintf(draft, sizeof(draft), "%s.new", name);
    snprintf(why, sizeof(why), "%s", pfs_err_message()); /* callers may still print this message */
    err = io->ops->unlink(io, draft);
    if (err && err != PFS_ENOENT)
        return err;
    (void)pfs_fail(0, "%s", why); /* restore it: a missing draft is not an error */
    err = write_and_rename(io, draft, name, data, len, true);
    return err ? err : io->ops->sync_dir(io, dir);
}

static struct pfs_path draft_name(const char *name, const struct pfs_replace_options *options)
{
    /* Threads in different containers may have the same id, so the time is added. */
    if (options->has_concurrent_writers)
        return pfs_path("%s.%d-%" PRIx64, name, (int)gettid(), pfs_wall_ns());
    return options->draft ? pfs_path("%s", options->draft) : pfs_path("%s.new", name);
}

int pfs_replace_file(const char *dir, const char *name, const char *text,
                     const struct pfs_replace_options *options)
{
    const struct pfs_path draft = draft_name(name, options);
    struct pfs_io *io;
    int err = pfs_io_posix_create_with_access(dir, &options->access, &io);

    assert(options->skips_sync || !strchr(name, '/'));
    if (err)
        return err;
    (void)unlinkat(pfs_io_posix_dirfd(io), draft.s, 0); /* a crash may have left one */
    err = write_and_rename(io, draft.s, name, text, strlen(text), !options->skips_sync);
    if (err && err != PFS_EEXIST)
        (void)unlinkat(pfs_io_posix_dirfd(io), draft.s, 0);
    io->ops->destroy(io);

    /* Unlike a volume's directory, this one may be unreadable, or may not support syncs. */
    if (!err && !options->skips_sync && pfs_sync_dir(dir) != 0)
        err = pfs_fail_errno(errno, "cannot sync directory %s", dir);
    return err;
}

int pfs_replace_json_file(const char *dir, const char *name, const json_t *json, size_t flags,
                          const struct pfs_replace_options *options)
{
    char *text = json_dumps(json, flags);
    const int err = text ? pfs_replace_file(dir, name, text, options)
                         : pfs_fail(PFS_ENOMEM, "%s/%s: out of memory", dir, name);

    free(text);
    return err;
}
