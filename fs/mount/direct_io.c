#include "fs/mount/direct_io.h"

#include "fs/mount/handover.h"

enum pfs_caching pfs_direct_io_choose(struct pfs_mount *m, uint32_t branch,
                                      struct pfs_handle *handle)
{
    atomic_bool *had_direct = pfs_handover ? &pfs_handover->had_direct : &m->had_direct;

    if (m->node->opt->cache == PFS_CACHE_DIRECT)
        return PFS_CACHING_DIRECT;
    if (pfs_id_is_view(branch))
        return PFS_CACHING_KEEPS;
    if (branch == pfs_volume_direct_branch(m->node->volume)) {
        *had_direct = true;
        return pfs_file_caching_choose(handle, PFS_CACHING_DIRECT);
    }
    return pfs_file_caching_choose(handle, *had_direct ? PFS_CACHING_DROPS : PFS_CACHING_KEEPS);
}
