#include "fs/mount/known_size.h"

#include "fs/mount/fuse_node.h"

/* Whether the kernel asks for a file's capabilities before it writes. */
static bool kernel_asks(const struct pfs_mount *m)
{
    return !m->node->opt->no_xattr && m->node->opt->cache == PFS_CACHE_KERNEL;
}

void pfs_known_size_keep(struct pfs_known_size *known, const struct pfs_mount *m, uint64_t nodeid,
                         uint64_t size_bytes)
{
    const uint64_t written = atomic_exchange_explicit(&known->bytes, 0, memory_order_relaxed);

    /* Without a range of pages, the notification takes no lock that a request may hold. */
    if (written > 0 && written == size_bytes && kernel_asks(m) &&
        !pfs_fuse_node_is_shared(m, (uint32_t)(nodeid >> PFS_INO_BITS)))
        (void)fuse_lowlevel_notify_inval_inode(m->se, nodeid, -1, 0);
}
