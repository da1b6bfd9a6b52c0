#include "fs/tree/file_caching.h"

#include <assert.h>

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

void pfs_file_caching_release(const struct pfs_handle *handle)
{
    struct pfs_file_caching *file = &handle->inode->caching;

    if (handle->caching == PFS_CACHING_NONE)
        return;
    assert(file->n_handles > 0);
    file->n_handles--;
    file->has_dropped |= handle->caching == PFS_CACHING_DROPS;
}
