#include "fs/mount/known_size.h"

#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handles.h"

/* The protocol of Linux 6.12. Before that, a write by passthrough left the kernel's size behind. */
#define PASSTHROUGH_SETS_SIZE 41

/* Whether a write has just ended at the file's end, and has left the kernel with the right size. */
static bool has_grown(struct pfs_open_handle *open, uint64_t size_bytes)
{
    _Atomic uint64_t *known = &open->known_size.bytes;

    if (open->backing_id)
        return atomic_exchange(known, size_bytes) < size_bytes &&
               pfs_wire_kernel_minor() >= PASSTHROUGH_SETS_SIZE;
    /* In direct mode the kernel never asks for capabilities. */
    return atomic_exchange(known, 0) == size_bytes && size_bytes > 0 && !open->is_direct;
}

void pfs_known_size_keep(struct pfs_open_handle *open, const struct pfs_mount *m,
                         uint64_t size_bytes)
{
    /* Without a range of pages, the notification takes no lock that a request may hold. */
    if (has_grown(open, size_bytes) && !m->node->opt->no_xattr &&
        !pfs_fuse_node_is_shared(m, pfs_st_ino_branch(open->nodeid)))
        (void)fuse_lowlevel_notify_inval_inode(m->se, open->nodeid, -1, 0);
}
