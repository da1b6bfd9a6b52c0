/* Prunes a deleted branch: removes the pages that no descendant can read
 * (fs/store/merge/store_prune.h). Private to fs/volume. Threads: any; the caller holds no lock. */
#ifndef PFS_FS_VOLUME_RETENTION_VOLUME_PRUNE_H
#define PFS_FS_VOLUME_RETENTION_VOLUME_PRUNE_H

#include "fs/volume/retention/retention.h"

/* The callbacks get the deleted branch, and the last two its rule with the descendants. */
struct pfs_pruning {
    bool opens;  /* open closed descendants; otherwise they keep all that they might read */
    bool visits; /* the same for archived ones */
    /* Whether to look for descendants at all. After many restores, each branch has many. */
    bool (*may_gain)(void *ctx, struct pfs_branch_entry *entry);
    /* Find out whether pruning is worth it. Not called if nothing can be pruned. */
    int (*estimate)(void *ctx, struct pfs_branch_entry *entry, const struct pfs_retain *rule,
                    bool *is_worth);
    /* Remove the pages. NULL for a dry run, which assumes that all horizons have moved, by
     * `shorter` if that isn't NULL, and that all memtables were flushed. */
    int (*remove)(void *ctx, struct pfs_branch_entry *entry, const struct pfs_retain *rule);
    const struct pfs_short_window *shorter;
    void *ctx;
    bool *is_read; /* set if a reader keeps the state at a fork; may be NULL */
};

/* This goes by the rules that were last applied, and moves no horizon. Errors: PFS_EBUSY the
 * descendants have changed meanwhile; those of the callbacks, and of uploading. */
int pfs_volume_prune(struct pfs_volume *vol, uint32_t id,
                     const struct pfs_pruning *how) PFS_MUST_USE;

#endif
