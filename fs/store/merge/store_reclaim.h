/* History that has left the retention goes when it is a large part of the layers. A branch that is
 * near its quota, or whose disk is full, can't wait for that. */
#ifndef PFS_FS_STORE_MERGE_STORE_RECLAIM_H
#define PFS_FS_STORE_MERGE_STORE_RECLAIM_H

#include "fs/store/store.h"

/* On a full disk: collect in this thread, or wait for the collection that is running. Returns false
 * if nothing has expired since the last one. The caller holds no lock of the store. */
bool pfs_store_collect_for_writer(struct pfs_store *store);

/* Flush, and merge all layers if history has expired since the last time; in the background, at
 * normal priority. Threads: one at a time, for both functions. */
void pfs_store_reclaim(struct pfs_store *store);
/* The horizon when that was last done, or the store's start if it wasn't, or a kept state has gone
 * since; PFS_LSN_MAX while it is under way. */
pfs_lsn pfs_store_reclaimed(struct pfs_store *store);

#endif
