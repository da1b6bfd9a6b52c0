/* Single steps of freeing space, which the product takes only as parts of a round. Each returns the
 * step's error. */
#ifndef PFS_TESTS_LIB_RECLAIMING_H
#define PFS_TESTS_LIB_RECLAIMING_H

#include "fs/volume/volume.h"

/* Rewrite each layer of the store without its garbage, and merge nothing. */
int collect_in_place(struct pfs_store *store);
/* Merge all layers, without a flush. Damaged blocks that are needed are given up, or stay. */
int merge_with_loss(struct pfs_store *store, pfs_compact_progress *cb, void *ctx);
int merge_without_loss(struct pfs_store *store);

/* Prune one deleted branch as `pagefs gc` does, but move no horizon and flush no descendant. */
int prune_fully(struct pfs_volume *vol, uint32_t id);
/* Make the background's routine round now, even if its estimates aren't due yet. */
int reclaim_routinely(struct pfs_volume *vol);

#endif
