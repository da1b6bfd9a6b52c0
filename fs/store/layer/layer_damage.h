/* What becomes of a damaged block that no copy of its layer has intact.
 *
 * A copy of the layer *gives it up*: it has a mark in its place. The layer keeps its name and its
 * checksums, so reading the block still fails, and a good copy can still replace it.
 *
 * A merge replaces it by *lost versions* (version.h) of each key that it may have held, according
 * to the index and the filter. These are overwritten, hidden and collected like other versions.
 * Deltas that are based on one stay, so a repair (layer_repair.h) brings them back, too.
 *
 * Neither is done while a copy only fails to answer. A block of the root directory is never given
 * up. No merge replaces one of inodes, names or attributes, whose keys can't be listed. Its run is
 * *stuck*: it stays, and merges go around it.
 * Threads: any. */
#ifndef PFS_FS_STORE_LAYER_LAYER_DAMAGE_H
#define PFS_FS_STORE_LAYER_LAYER_DAMAGE_H

#include "fs/store/layer/layer.h"

/* Tells which pages can matter, where a damaged block spans several files. */
struct pfs_extents {
    /* Raise *ino to the next inode that exists or has existed. Set *pages so that no version of a
     * later page needs a mark in a layer that begins at `from`. Errors: PFS_ENOENT there is
     * none. */
    int (*next)(void *ctx, pfs_lsn from, uint64_t *ino, uint64_t *pages);
    void *ctx;
};

/* Numbers of blocks that a copy lacks. */
struct pfs_layer_loss {
    unsigned fresh;
    unsigned known; /* they had been given up before */
};

/* Like pfs_layer_copy(), but gives up blocks where it must and can, unless loss is NULL. */
int pfs_layer_salvage(struct pfs_layer *layer, void *out, struct pfs_layer_loss *loss) PFS_MUST_USE;

/* The same for a layer that isn't open, with the parts of a second copy, or NULL. Either may be
 * missing. The caller frees *out after success. */
int pfs_layer_mend(const struct pfs_layer_object *copy, const struct pfs_layer_object *other,
                   const struct pfs_layer_info *info, struct pfs_block_cache *cache, void **out,
                   struct pfs_layer_loss *loss) PFS_MUST_USE;

/* Verify one copy, and count the blocks that it has given up. Errors: PFS_ECORRUPT, PFS_ENOENT;
 * those of reading. */
int pfs_layer_examine(const struct pfs_layer_object *copy, const struct pfs_layer_info *info,
                      struct pfs_block_cache *cache, unsigned *given_up) PFS_MUST_USE;

#endif
