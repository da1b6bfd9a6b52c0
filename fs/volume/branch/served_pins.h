/* Lists the pins of a served volume. The mount reports them to the pageserver, so that it keeps the
 * pinned states (fs/serve/state_lease.h). */
#ifndef PFS_FS_VOLUME_BRANCH_SERVED_PINS_H
#define PFS_FS_VOLUME_BRANCH_SERVED_PINS_H

#include "fs/volume/volume.h"

/* Call cb for each state that is read here, possibly more than once, until it fails. cb runs under
 * the volume's lock. Returns its error. Threads: any. */
typedef int pfs_pinned_cb(void *ctx, uint32_t branch, pfs_lsn lsn);
int pfs_volume_each_pin(struct pfs_volume *vol, pfs_pinned_cb *cb, void *ctx) PFS_MUST_USE;

#endif
