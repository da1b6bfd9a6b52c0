/* The interface for branches and layers that aren't on this disk. A volume in object storage
 * (fs/remote) has only some of them locally, and fetches the rest on demand. This interface keeps
 * the details out of the stores. */
#ifndef PFS_VOLUME_REMOTE_BRANCHES_H
#define PFS_VOLUME_REMOTE_BRANCHES_H

#include "fs/store/store.h"

struct pfs_mirrored;

/* How much of the most-read data was fetched, and how much there is. */
struct pfs_warmed {
    uint64_t done_bytes, all_bytes;
};

struct pfs_remote_branches {
    struct pfs_io *io; /* layers by the names of their objects (manifest.h); read-only */
    bool had_unsent;   /* the last mount here didn't end with everything uploaded */
    /* Create the local directory (config->dir below config->io) of a branch that was opened before:
     * its journal, then its manifest. Durable on return. A directory without a manifest is
     * incomplete, and is replaced. Errors: PFS_ENOENT the store has no such branch, and nothing was
     * changed; those of io and of the store. Threads: any. */
    int (*fetch)(struct pfs_remote_branches *remote_branches,
                 const struct pfs_store_config *config);
    /* How far the branch's journal is in the store; 0: not at all. Threads: any. */
    pfs_lsn (*has)(struct pfs_remote_branches *remote_branches, uint32_t branch);
    /* Whether the store has everything that the branch contained when it was closed, with exactly
     * the layers that were uploaded last. Threads: any. */
    bool (*has_all)(struct pfs_remote_branches *remote_branches, uint32_t branch,
                    const struct pfs_mirrored *closed);
    /* The LSN from which goes_on() reads the local journal, which must be kept until then. */
    pfs_lsn (*needs)(struct pfs_remote_branches *remote_branches, uint32_t branch);
    /* Find out whether the local branch continues what the store has of it. False: the local
     * directory is older, or has diverged. Errors: those of the store. Threads: any. */
    int (*goes_on)(struct pfs_remote_branches *remote_branches, uint32_t branch,
                   struct pfs_store *store, bool *yes);
    /* Upload everything written to a branch, including layers. Errors: PFS_EROFS this process isn't
     * a writer; PFS_EFENCED; those of the store. Threads: any, without locks. */
    int (*settle)(struct pfs_remote_branches *remote_branches, uint32_t branch);
    /* Check that nobody has taken the volume since it was opened here. Only before anything is
     * published. Errors: PFS_EFENCED; those of the store. */
    int (*check_ours)(struct pfs_remote_branches *remote_branches);
    /* Prefetch some more of the most-read data. Errors: those of the store. Threads: any. */
    int (*warm)(struct pfs_remote_branches *remote_branches, struct pfs_warmed *out);
    /* Remove unreferenced objects, and count them; with `now` also those that others may still be
     * reading. Errors, threads: the same. */
    int (*collect)(struct pfs_remote_branches *remote_branches, bool now, uint64_t *removed);
};

#endif
