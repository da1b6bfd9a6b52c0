#include "fs/mount/direct_io.h"

#include "base/log.h"
#include "fs/mount/handover.h"

/* An older supervisor would let an older worker take over, which would open the files as cached. */
static bool supervisor_allows_it(void)
{
    static atomic_bool has_warned;

    if (!pfs_handover || pfs_handover->knows_direct)
        return true;
    if (!atomic_exchange(&has_warned, true))
        pfs_log_warn("mount", "direct_io needs a new mount, since an older version began this one");
    return false;
}

enum pfs_caching pfs_direct_io_choose(struct pfs_mount *m, uint32_t branch,
                                      struct pfs_handle *handle)
{
    atomic_bool *had_direct = pfs_handover ? &pfs_handover->had_direct : &m->had_direct;

    if (m->node->opt->cache == PFS_CACHE_DIRECT)
        return PFS_CACHING_DIRECT;
    if (pfs_id_is_view(branch))
        return PFS_CACHING_KEEPS;
    if (branch == pfs_volume_direct_branch(m->node->volume) && supervisor_allows_it()) {
        *had_direct = true;
        return pfs_file_caching_choose(handle, PFS_CACHING_DIRECT);
    }
    return pfs_file_caching_choose(handle, *had_direct ? PFS_CACHING_DROPS : PFS_CACHING_KEEPS);
}
