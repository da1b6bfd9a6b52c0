/* Lists the branch states that a mount has pinned, because it reads them through a pageserver. The
 * mount reports them to the pageserver, which then protects them from garbage collection
 * (fs/serve/state_lease.h). */
#ifndef PFS_FS_VOLUME_BRANCH_SERVED_PINS_H
#define PFS_FS_VOLUME_BRANCH_SERVED_PINS_H

#include "fs/volume/volume.h"

/* Call cb for each pinned state, possibly more than once per state. Stops at cb's first error, and
 * returns that error. cb runs under the volume's lock. Threads: any. */
typedef int pfs_pinned_cb(void *ctx, uint32_t branch, pfs_lsn lsn);
int pfs_volume_each_pin(struct pfs_volume *vol, pfs_pinned_cb *cb, void *ctx) PFS_MUST_USE;

#endif
