/* The step of a backup run (a clone, clone.h) that makes sure that the new state can be restored.
 * The regular upload doesn't send again what an earlier clone has sent, but those objects may have
 * been removed since, or moved to cold storage, or found damaged. Threads: any; starts worker
 * threads. */
#ifndef PFS_BACKUP_CLONE_HEAL_H
#define PFS_BACKUP_CLONE_HEAL_H

#include "fs/backup/clone.h"
#include "fs/backup/clone_lineage.h"

/* Upload missing, cold and damaged objects again, including the objects of earlier generations that
 * are marked as faulty (generations.h), if the source has them. Blocks that a layer lacks are
 * restored if the source has them now. Sets lost_blocks, resent and lost_earlier in *stats. Errors:
 * PFS_ECORRUPT the current state has an object that can't be sent again; those of the store. */
int pfs_clone_heal(const struct pfs_clone_source *source, struct pfs_objstore *to,
                   struct pfs_clone_stats *stats) PFS_MUST_USE;

/* Check that a concurrent expiry can't remove an object that `root` needs (rule 4 of expiry.h). A
 * clone calls this if it finds an expiry under way after storing `root`. `replaced` is the backup's
 * previous state, and `objects` is the store's listing from that time. Errors: PFS_EAGAIN the
 * expiry may remove an object of the root; those of the store. */
int pfs_clone_check_expiry(struct pfs_objstore *to, const struct pfs_root *root,
                           const struct pfs_clone_state *replaced,
                           const struct pfs_object_list *objects) PFS_MUST_USE;

#endif
