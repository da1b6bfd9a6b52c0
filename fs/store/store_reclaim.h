/* History that has left the retention goes when layers are next merged, which may be when the
 * branch has several times its size. A branch that is near its quota can't wait for that. */
#ifndef PFS_STORE_STORE_RECLAIM_H
#define PFS_STORE_STORE_RECLAIM_H

#include "fs/store/store.h"

/* Flush and merge all layers in the background. Threads: one at a time, for both functions. */
void pfs_store_reclaim(struct pfs_store *store);
/* The horizon when that was last done, or the store's start if it wasn't, or a kept state has gone
 * since; PFS_LSN_MAX while it is under way. */
pfs_lsn pfs_store_reclaimed(struct pfs_store *store);

#endif
