/* Frees expired history on demand. Normally it is collected only once it is a large part of the
 * layers, but a branch that is near its quota, or whose disk is full, can't wait for that. */
#ifndef PFS_FS_STORE_MERGE_STORE_RECLAIM_H
#define PFS_FS_STORE_MERGE_STORE_RECLAIM_H

#include "fs/store/store.h"

/* On a full disk: run a garbage collection in this thread, or wait for the running collection.
 * Returns false if no history has expired since the last collection. The caller holds no lock of
 * the store. */
bool pfs_store_collect_for_writer(struct pfs_store *store);

/* In the background, at normal priority: flush, and merge all layers if history has expired since
 * the last call. Threads: one at a time, for this function and pfs_store_reclaimed(). */
void pfs_store_reclaim(struct pfs_store *store);
/* The retention horizon (retain.h) at the last pfs_store_reclaim(). Returns the store's start if
 * there was no such call, or if a retained state has been released since; PFS_LSN_MAX while the
 * work is under way. */
pfs_lsn pfs_store_reclaimed(struct pfs_store *store);

#endif
