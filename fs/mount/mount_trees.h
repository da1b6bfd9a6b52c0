/* A mount's configuration for the trees of its branches. Also collects the names that the volume
 * itself changes in these trees, so that the kernel can be notified. */
#ifndef PFS_MOUNT_MOUNT_TREES_H
#define PFS_MOUNT_MOUNT_TREES_H

#include <pthread.h>
#include <stdint.h>

#include "base/buf.h"
#include "fs/node/mount_options.h"
#include "fs/volume/branch/branches.h"

/* A name that the volume itself has created, changed (ino) or removed in a branch that was reset to
 * an earlier state. Its NUL-terminated text follows. */
struct pfs_renewed_name {
    uint64_t dir, ino;
    uint32_t branch;
};

struct pfs_mount_trees {
    struct pfs_trees_config config;
    pthread_mutex_t mu;
    struct pfs_buf renewed; /* names that the kernel must still be told about; guarded by mu */
};

/* Fill in t->config. Release it when the node is closed. */
void pfs_mount_trees_init(struct pfs_mount_trees *t, const struct pfs_mount_options *opt);
void pfs_mount_trees_release(struct pfs_mount_trees *t);

/* Take the names (struct pfs_renewed_name, ...) collected since the last call. The caller releases
 * them. */
void pfs_mount_trees_take_renewed(struct pfs_mount_trees *t, struct pfs_buf *out);

#endif
