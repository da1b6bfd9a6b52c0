/* The interface through which a volume reaches branches and layers that aren't on the local disk. A
 * volume in object storage has only some of them locally, and fetches the rest on demand. fs/remote
 * implements this interface. Below, "the store" is the object store. */
#ifndef PFS_VOLUME_REMOTE_BRANCHES_H
#define PFS_VOLUME_REMOTE_BRANCHES_H

#include "fs/store/store.h"

struct pfs_mirrored;

/* The progress of prefetching the most-read data: the bytes fetched so far, and the total. */
struct pfs_warmed {
    uint64_t done_bytes, all_bytes;
};

struct pfs_remote_branches {
    /* Reads layers from the store, by their object names (manifest.h); read-only. */
    struct pfs_io *io;
    bool prefetches_start; /* for the stores of its branches (store.h) */
    bool had_unsent; /* the previous mount on this machine stopped before everything was uploaded */
    /* Create the local directory (config->dir below config->io) of a branch that was opened before:
     * its journal, then its manifest. Durable on return. A directory without a manifest is
     * incomplete, and is replaced. Errors: PFS_ENOENT the store has no such branch, and nothing was
     * changed; those of io and of the store. Threads: any. */
    int (*fetch)(struct pfs_remote_branches *remote_branches,
                 const struct pfs_store_config *config);
    /* The LSN up to which the branch's journal is uploaded; 0: not at all. Threads: any. */
    pfs_lsn (*has)(struct pfs_remote_branches *remote_branches, uint32_t branch);
    /* Whether the store has everything that the branch contained when it was closed, with exactly
     * the layers that were uploaded last. Threads: any. */
    bool (*has_all)(struct pfs_remote_branches *remote_branches, uint32_t branch,
                    const struct pfs_mirrored *closed);
    /* The LSN from which goes_on() will read the local journal. That part of the journal must be
     * retained until goes_on() has been called. */
    pfs_lsn (*needs)(struct pfs_remote_branches *remote_branches, uint32_t branch);
    /* Set *yes to whether the local branch, open as `store`, continues the branch's uploaded state.
     * False means that the local directory is older, or has diverged. Errors: those of the object
     * store. Threads: any. */
    int (*goes_on)(struct pfs_remote_branches *remote_branches, uint32_t branch,
                   struct pfs_store *store, bool *yes);
    /* Wait for the store as pfs_publish_commit() does. NULL: commits don't wait for the store.
     * Threads: any, without locks. */
    int (*commit)(struct pfs_remote_branches *remote_branches, struct pfs_store *store,
                  pfs_lsn lsn);
    /* Upload everything written to a branch, including layers. Errors: PFS_EROFS this process isn't
     * a writer; PFS_EFENCED; those of the store. Threads: any, without locks. */
    int (*settle)(struct pfs_remote_branches *remote_branches, uint32_t branch);
    /* Like settle(), and then remove all layers that the store has from this disk. */
    int (*make_room)(struct pfs_remote_branches *remote_branches, uint32_t branch);
    /* Remove what the disk cache has of a layer's object. Threads: any. */
    void (*uncache)(struct pfs_remote_branches *remote_branches, const char *name,
                    uint64_t size_bytes);
    /* Check that no other writer has taken the volume over since it was opened here. Call this only
     * before anything is uploaded. Errors: PFS_EFENCED; those of the store. */
    int (*check_ours)(struct pfs_remote_branches *remote_branches);
    /* Prefetch some more of the most-read data. Errors: those of the store. Threads: any. */
    int (*warm)(struct pfs_remote_branches *remote_branches, struct pfs_warmed *out);
    /* Remove unreferenced objects, and count them in *removed. With `now`, also remove objects that
     * other processes may still be reading. Errors and threads: as for settle(). */
    int (*collect)(struct pfs_remote_branches *remote_branches, bool now, uint64_t *removed);
};

#endif
