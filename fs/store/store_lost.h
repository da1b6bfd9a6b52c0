/* Lists the *lost* pages of a store and its ancestors: pages that were in a damaged block, and for
 * which a merge has written a placeholder (layer_damage.h). The pages may have been overwritten or
 * truncated since. A layer that pagefs 0.5 wrote is ignored until it is merged, since its manifest
 * doesn't record lost pages. Threads: any. */
#ifndef PFS_STORE_STORE_LOST_H
#define PFS_STORE_STORE_LOST_H

#include "fs/store/store.h"

/* Whether there are any lost pages. Does no I/O. */
bool pfs_store_has_lost(struct pfs_store *store);

/* Call `cb` for each lost page. A nonzero result ends the loop and is returned. Errors: those of
 * reading. */
typedef int pfs_lost_page_cb(void *ctx, const struct pfs_key *key);
int pfs_store_each_lost(struct pfs_store *store, pfs_lost_page_cb *cb, void *ctx) PFS_MUST_USE;

#endif
