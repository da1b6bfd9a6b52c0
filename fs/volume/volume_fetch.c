/* Recreates a replicated volume's files from the volume's own journal (volume_log.h) on the
 * safekeepers, on a machine that has none of the files yet. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/create_at.h"
#include "base/durable.h"
#include "base/replace_file.h"
#include "fs/volume/volume_dir.h"
#include "fs/volume/volume_log.h"

/* The volume file is written last, because a directory that has one counts as a complete volume. */
static int write_files(struct pfs_io *io, const struct pfs_volume_texts *texts)
{
    struct pfs_catalog catalog;
    int err = pfs_catalog_parse(texts->refs, texts->refs_len, &catalog);

    if (err)
        return err;
    err = pfs_catalog_write(io, &catalog);
    pfs_catalog_release(&catalog);
    if (!err)
        err = pfs_io_replace_file(io, ".", "volume", texts->volume, texts->volume_len);
    return err;
}

int pfs_volume_dir_fetch_io(struct pfs_io *io, const uint8_t uuid[16],
                            struct pfs_replication *replication, uint32_t segment_bytes)
{
    struct pfs_volume_log_config config = {
        .io = io, .replication = replication, .segment_bytes = segment_bytes};
    struct pfs_volume_log *log;
    int err;

    memcpy(config.uuid, uuid, sizeof(config.uuid));
    err = pfs_volume_log_open(&config, &log);
    if (err)
        return err;
    err = write_files(io, pfs_volume_log_last(log));
    pfs_volume_log_close(log);
    return err;
}

static int refuse_entry(void *ctx, const char *name)
{
    static const char *const ours[] = {"lost+found",
                                       "lock",
                                       "branches",
                                       "refs",
                                       "refs.new",
                                       "volume.new",
                                       "tls",
                                       "control",
                                       "reserve",
                                       "move.new",
                                       "home",
                                       "home.new",
                                       "last_root",
                                       "last_root.new",
                                       "last_journal_root",
                                       "last_journal_root.new"};

    for (size_t i = 0; i < sizeof(ours) / sizeof(ours[0]); i++)
        if (strcmp(name, ours[i]) == 0)
            return 0;
    return pfs_fail(strcmp(name, "volume") == 0 ? PFS_EEXIST : PFS_ENOTEMPTY,
                    "%s holds '%s' already; choose an empty or new directory", (const char *)ctx,
                    name);
}

/* Take the same lock that a mount takes. */
static int lock(struct pfs_io *io, const char *path, int *fd)
{
    struct flock what = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    *fd = pfs_create_at(pfs_io_posix_dirfd(io), "lock", O_RDWR);
    if (*fd < 0)
        return pfs_beneath_fail(errno, "cannot open %s/lock", path);
    if (fcntl(*fd, F_OFD_SETLK, &what) == 0)
        return 0;
    close(*fd);
    return pfs_fail(PFS_EBUSY, "%s is in use by another process", path);
}

int pfs_volume_dir_lock(const char *path, struct pfs_io **io, int *lock_fd)
{
    int err = pfs_io_posix_create(path, io);

    if (err)
        return err;
    err = lock(*io, path, lock_fd);
    if (err)
        (*io)->ops->destroy(*io);
    return err;
}

int pfs_volume_dir_begin(const char *path, struct pfs_io **io, int *lock_fd)
{
    int err;

    if (pfs_mkdir_durably(path, 0700) < 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "cannot create directory %s", path);
    err = pfs_volume_dir_lock(path, io, lock_fd);
    if (err)
        return err;
    err = (*io)->ops->list(*io, ".", refuse_entry, (void *)(uintptr_t)path);
    if (err) {
        close(*lock_fd);
        (*io)->ops->destroy(*io);
    }
    return err;
}

int pfs_volume_dir_fetch(const char *path, const uint8_t uuid[16],
                         struct pfs_replication *replication)
{
    struct pfs_io *io;
    int fd, err = pfs_volume_dir_begin(path, &io, &fd);

    if (!err) {
        err = pfs_volume_dir_fetch_io(io, uuid, replication, 0);
        close(fd);
        io->ops->destroy(io);
    }
    return err ? pfs_context(err, "%s", path) : 0;
}
