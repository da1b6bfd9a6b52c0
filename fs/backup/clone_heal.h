/* The step of a clone that makes sure that the new state can be restored. The publisher doesn't
 * send again what an earlier clone has sent, but those objects may have been removed since, or
 * moved to cold storage, or found damaged. Threads: any; starts worker threads. */
#ifndef PFS_BACKUP_CLONE_HEAL_H
#define PFS_BACKUP_CLONE_HEAL_H

#include "fs/backup/clone.h"
#include "fs/backup/clone_lineage.h"

/* Upload missing, cold and damaged objects again, including marked objects of earlier generations
 * if the source has them. Incomplete layers get the blocks that the source has again. Sets
 * lost_blocks, resent and lost_earlier in *stats. Errors: PFS_ECORRUPT the current state has an
 * object that can't be sent again; those of the store. */
int pfs_clone_heal(const struct pfs_clone_source *source, struct pfs_objstore *to,
                   struct pfs_clone_stats *stats) PFS_MUST_USE;

/* Rule 4 of expiry.h, for a clone that has found an expiry under way after it has stored `root`.
 * `replaced` is the state before, and `objects` the listing of that time. Errors: PFS_EAGAIN the
 * expiry may remove an object of the root; those of the store. */
int pfs_clone_check_expiry(struct pfs_objstore *to, const struct pfs_root *root,
                           const struct pfs_clone_state *replaced,
                           const struct pfs_object_list *objects) PFS_MUST_USE;

#endif
