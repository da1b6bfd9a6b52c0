#include "fs/tree/file_caching.h"

#include <assert.h>
#include <fcntl.h>

#include "base/blocking.h"
#include "fs/tree/inode.h"

enum pfs_caching pfs_file_caching_choose(struct pfs_handle *handle, enum pfs_caching wanted)
{
    struct pfs_file_caching *file = &handle->inode->caching;

    assert(wanted != PFS_CACHING_NONE && handle->caching == PFS_CACHING_NONE);
    pfs_mutex_lock(&handle->inode->mu);
    if (file->n_handles++ == 0)
        file->is_direct = wanted == PFS_CACHING_DIRECT;
    if (file->is_direct) {
        file->has_dropped = false;
        handle->caching = PFS_CACHING_DIRECT;
    } else if (file->has_dropped || wanted == PFS_CACHING_KEEPS) {
        handle->caching = PFS_CACHING_KEEPS;
    } else {
        handle->caching = PFS_CACHING_DROPS;
    }
    pthread_mutex_unlock(&handle->inode->mu);
    return handle->caching;
}

bool pfs_file_may_have_dirty_pages(const struct pfs_handle *handle)
{
    bool may_have;

    pfs_mutex_lock(&handle->inode->mu);
    may_have = handle->inode->caching.n_mappable > 0;
    pthread_mutex_unlock(&handle->inode->mu);
    return may_have;
}

void pfs_file_caching_open(struct pfs_handle *handle, int flags)
{
    handle->is_mappable = (flags & O_ACCMODE) == O_RDWR;
    handle->inode->caching.n_mappable += handle->is_mappable;
}

void pfs_file_caching_release(const struct pfs_handle *handle)
{
    struct pfs_file_caching *file = &handle->inode->caching;

    file->n_mappable -= handle->is_mappable;
    if (handle->caching == PFS_CACHING_NONE)
        return;
    assert(file->n_handles > 0);
    file->n_handles--;
    file->has_dropped |= handle->caching == PFS_CACHING_DROPS;
}
