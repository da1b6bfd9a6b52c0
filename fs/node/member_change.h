/* Changes the set of a volume's safekeepers (a membership change). Each node that has safekeepers
 * runs a task for this.
 *
 *   1. The owner records the new set in the catalog, as next_safekeepers. Every node then connects
 *      to both sets, and new branches begin with the new one.
 *   2. The writer of each branch moves it there (consensus/proposer_members.c). The owner leads
 *      each branch that has no writer for a moment, and moves it.
 *   3. When the safekeepers report that all branches have moved (consensus/client/move_progress.h),
 *      the owner makes the new set the catalog's.
 *
 * The catalog and the safekeepers have all the state of a change, so the volume's next owner
 * completes it. A compute moves a branch only according to a catalog that it has fetched since it
 * became the branch's writer: an older catalog might lead back to safekeepers that have been
 * switched off.
 * Threads: any, except start and close. */
#ifndef PFS_NODE_MEMBER_CHANGE_H
#define PFS_NODE_MEMBER_CHANGE_H

#include "fs/node/node.h"

struct pfs_member_change; /* NULL: the node has no safekeepers */

/* Connect to the safekeepers in the catalog of node->volume, and follow their changes. Sets
 * node->member_change. Errors: PFS_EINVAL, PFS_ENOMEM, PFS_EIO (no thread). */
int pfs_member_change_start(struct pfs_node *node) PFS_MUST_USE;
/* Stop the task and free mc, which may be NULL. Call this after the last request, and before the
 * volume is closed. */
void pfs_member_change_close(struct pfs_member_change *mc);

/* Remove the safekeeper *id, add the one at `address`, or both; either may be NULL. Returns when
 * the old members are no longer needed. Only for the node that owns the volume. Errors: PFS_ENOENT,
 * PFS_EEXIST, PFS_EINVAL nothing was changed; PFS_EBUSY the message says whether nothing was
 * changed, or what holds the change up; PFS_ECANCELED, PFS_EFENCED the change continues. */
int pfs_member_change_run(struct pfs_member_change *mc, const uint64_t *id,
                          const char *address) PFS_MUST_USE;
/* Compute the members that pfs_member_change_run() would lead to, without changing anything.
 * Errors: as for that function. */
int pfs_member_change_plan(struct pfs_member_change *mc, const uint64_t *id, const char *address,
                           struct pfs_members *out) PFS_MUST_USE;

/* While this node is carrying out a change, set the field "change" of j to its progress. */
void pfs_member_change_status(struct pfs_member_change *mc, json_t *j);

#endif
