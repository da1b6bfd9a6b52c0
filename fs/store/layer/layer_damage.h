/* Handles a block that is damaged in every copy of its layer.
 *
 * When the layer is copied, the block is *given up*: the new copy has a marker in its place. The
 * layer keeps its name and its checksums, so reading the block still fails, and a good copy can
 * still replace the layer.
 *
 * A merge replaces the block by *lost versions* (version.h) of each key that it may have held,
 * according to the index and the filter. Lost versions are overwritten, hidden and collected like
 * other versions. Deltas that are based on a lost version stay, so a repair (layer_repair.h)
 * restores them, too.
 *
 * Neither happens while a copy is merely unavailable. A block of the root directory is never given
 * up. A merge never replaces a block of inodes, names or attributes, because its keys can't be
 * enumerated. The run with such a block is *stuck*: it stays, and merges skip it.
 * Threads: any. */
#ifndef PFS_FS_STORE_LAYER_LAYER_DAMAGE_H
#define PFS_FS_STORE_LAYER_LAYER_DAMAGE_H

#include "fs/store/layer/layer.h"

/* Enumerates files and their sizes, to find the pages that a damaged block may have held if it
 * spans several files. */
struct pfs_extents {
    /* Advance *ino to the next inode that exists or has existed. Set *pages to a limit: the file's
     * pages beyond it need no lost version in a layer that begins at `from`. Errors: PFS_ENOENT
     * there is no further inode. */
    int (*next)(void *ctx, pfs_lsn from, uint64_t *ino, uint64_t *pages);
    void *ctx;
};

/* Counts the blocks that a copy lacks. */
struct pfs_layer_loss {
    unsigned fresh;
    unsigned known; /* blocks that had already been given up */
};

/* Like pfs_layer_copy(), but if `loss` isn't NULL, blocks without an intact copy are given up where
 * that is allowed, and counted in *loss. */
int pfs_layer_salvage(struct pfs_layer *layer, void *out, struct pfs_layer_loss *loss) PFS_MUST_USE;

/* Like pfs_layer_salvage(), for a layer that isn't open. Parts that are damaged in `copy` are read
 * from `other`, which may be NULL. Either copy may be missing. The caller frees *out after
 * success. */
int pfs_layer_mend(const struct pfs_layer_object *copy, const struct pfs_layer_object *other,
                   const struct pfs_layer_info *info, struct pfs_block_cache *cache, void **out,
                   struct pfs_layer_loss *loss) PFS_MUST_USE;

/* Verify one copy, and count the blocks that it has given up. Errors: PFS_ECORRUPT, PFS_ENOENT;
 * those of reading. */
int pfs_layer_examine(const struct pfs_layer_object *copy, const struct pfs_layer_info *info,
                      struct pfs_block_cache *cache, unsigned *given_up) PFS_MUST_USE;

#endif
