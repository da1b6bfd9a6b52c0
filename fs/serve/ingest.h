/* A pageserver's intake: follows the journals of all branches that other machines write, and
 * applies committed records to their stores (pfs_store_receive()) while the volume is served.
 *
 *     safekeepers ──▶ pfs_follower ──▶ a few tasks ──▶ stores: journal, memtables, layers
 *
 * If a branch can't continue this way (the safekeepers no longer have the next record, or a disk is
 * full), the range of journal that failed is fetched instead, and then the branch is followed
 * again. This is retried every few seconds.
 *
 * Memory is bounded by the follower's buffer and the stores' memtables. Backpressure slows down
 * writers that are faster than the pageserver: they retain the journal that hasn't arrived here,
 * and wait when it grows too large. Threads: any, except start and stop. */
#ifndef PFS_SERVE_INGEST_H
#define PFS_SERVE_INGEST_H

#include <jansson.h>

#include "base/metrics.h"
#include "consensus/client/follower.h"
#include "fs/volume/volume.h"

struct pfs_ingest;

/* Start following the journals. `vol` is borrowed, and must be open in a role that follows (owner
 * or standby). Errors: those of pfs_follower_create(). */
int pfs_ingest_start(struct pfs_volume *vol, const struct pfs_follower_config *safekeepers,
                     struct pfs_ingest **out) PFS_MUST_USE;
/* Stop following. Returns once the ranges of journal in progress are applied. If no quorum is
 * available, cancel all fetches first, with pfs_quorum_stop(). NULL is fine. */
void pfs_ingest_stop(struct pfs_ingest *in);

/* Whether the safekeepers have dropped journal that is missing here. `in` may be NULL. */
bool pfs_ingest_is_cut_off(const struct pfs_ingest *in);

struct pfs_ingest_lsns {
    uint64_t committed, applied, flushed, lag_bytes, stores;
};
extern const struct pfs_metric pfs_ingest_metrics[]; /* the last row has no name */

/* A list with an object for each branch that was ever written: "name", "id", and the fields
 * above. */
json_t *pfs_ingest_status(struct pfs_ingest *in);

#endif
