#include "base/durable.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"

static int sync_path(const char *path, int flags)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC | flags);
    int result, error;

    if (fd < 0)
        return -1;
    result = fsync(fd);
    error = errno;
    close(fd);
    errno = error;
    return result;
}

int pfs_sync_dir(const char *path)
{
    return sync_path(path, O_DIRECTORY) == 0 || errno == EACCES || errno == EINVAL ? 0 : -1;
}

int pfs_sync_file(const char *dir, const char *name)
{
    if (sync_path(pfs_path("%s/%s", dir, name).s, O_NOFOLLOW | O_NONBLOCK) != 0)
        return -1;
    return pfs_sync_dir(dir);
}

int pfs_mkdir_durably(const char *path, mode_t mode)
{
    if (mkdir(path, mode) != 0)
        return -1;
    return pfs_sync_dir(pfs_path("%s/..", path).s);
}
