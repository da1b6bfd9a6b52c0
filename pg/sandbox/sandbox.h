/* A mount namespace for a copy of a cluster, in which the original's files can't be reached.
 *
 * A copy is full of its original's absolute paths: in links, in its configuration, in its WAL and
 * in its tables. In the sandbox, each mount of the volume is replaced by a tree of links:
 *
 *     MOUNT/NAME                      leads to NAME in the copy's branch
 *     MOUNT/branches/ANY              leads to the root of the copy's branch
 *     MOUNT/.pagefs/branches/ANY      the same
 *
 * So all those paths lead to the copy's own files, and its own paths stay as they are. Where a
 * running server of the volume has tablespaces or WAL outside it, there is an empty directory.
 * Network and sockets are shared with the machine, unless the copy is isolated.
 *
 * This prevents accidents. It doesn't confine a superuser of the copy, whose server runs as the
 * same user as the original's.
 *
 * A *confined* copy is meant for untrusted users. It has no mounts of other volumes either, and
 * some directories are hidden from it. From Linux 5.19 on, Landlock keeps it from going around its
 * namespace by way of another server's /proc/PID/root. Its superuser can still use the owner's
 * other files, and send signals to the owner's processes. */
#ifndef PFS_PG_SANDBOX_SANDBOX_H
#define PFS_PG_SANDBOX_SANDBOX_H

#include <stdbool.h>

#include "base/err.h"
#include "pg/cluster/sandbox_entry.h"

struct pfs_pg_cluster;

/* What a confined copy can see. Each list ends with NULL. */
struct pfs_pg_confinement {
    /* The only branches that exist in the sandbox. The copy's own branch must be listed exactly
     * once. Listing its ancestors besides is enough, so the start time needn't grow with the number
     * of branches. */
    const char *const *branches;
    const char *const *hidden; /* directories that appear empty, if they exist */
    const char *const *kept;   /* paths within `hidden` that stay visible, as the volume does */
};

/* Give the cluster in the branch with this root a sandbox; from now on all its programs run in it.
 * If this process lacks the privilege, the call succeeds, and the cluster has no sandbox. */
int pfs_pg_sandbox_make(struct pfs_pg_cluster *c, const char *root) PFS_MUST_USE;
/* Like pfs_pg_sandbox_make(), and also confine the copy, unless `confinement` is NULL. */
int pfs_pg_sandbox_make_with(struct pfs_pg_cluster *c, const char *root,
                             const struct pfs_pg_confinement *confinement) PFS_MUST_USE;
#endif
