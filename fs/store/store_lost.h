/* The pages of which merges have left a lost version (layer_damage.h) in a store or its ancestors.
 * They may have been overwritten or truncated since. A layer that pagefs 0.5 wrote doesn't count
 * until it is merged, since its manifest doesn't tell. Threads: any. */
#ifndef PFS_STORE_STORE_LOST_H
#define PFS_STORE_STORE_LOST_H

#include "fs/store/store.h"

/* Whether there are any. Reads nothing. */
bool pfs_store_has_lost(struct pfs_store *store);

/* Call cb for each. A nonzero result ends the loop and is returned. Errors: those of reading. */
typedef int pfs_lost_page_cb(void *ctx, const struct pfs_key *key);
int pfs_store_each_lost(struct pfs_store *store, pfs_lost_page_cb *cb, void *ctx) PFS_MUST_USE;

#endif
