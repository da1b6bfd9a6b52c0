/* Chooses how the blocks of one layer are compressed, and does it.
 *
 * Slices are read faster than a whole block, but can't share what their pages have in common. A
 * dictionary makes up for that, and costs memory. So the packer tries a few blocks of each file,
 * and takes the first form that is about as short as the whole: plain slices, a dictionary that the
 * layer already has, or a new one. If none comes close, the blocks stay whole. Private to
 * fs/store. */
#ifndef PFS_FS_STORE_LAYER_BLOCK_PACKER_H
#define PFS_FS_STORE_LAYER_BLOCK_PACKER_H

#include "fs/store/layer/block_slices.h"

/* Zeros: one frame. */
struct pfs_block_form {
    bool sliced;
    bool gives_dictionary;
    unsigned dictionary;
};

struct pfs_packing {
    const unsigned char *raw;
    unsigned char *packed; /* room for raw_len bytes */
    uint32_t raw_len;
    uint32_t stored_len; /* raw_len: compression doesn't save a sixteenth, so it is stored raw */
    struct pfs_block_form form;
};

/* Begins as zeros, but for its level. */
struct pfs_block_packer {
    int level; /* of zstd */
    struct pfs_dictionaries dictionaries;

    /* The last choice holds for so many more blocks of this file. */
    struct pfs_block_form form;
    unsigned blocks_left;
    uint64_t ino;
};

#define PFS_PACKER_BLOCKS_MAX 256

/* Set the forms of the layer's next n blocks. Errors: PFS_ENOMEM. Threads: one at a time. */
int pfs_block_packer_plan(struct pfs_block_packer *packer, ZSTD_CCtx *cctx,
                          struct pfs_packing *blocks, unsigned n) PFS_MUST_USE;

/* Compress a block in its form. Errors: PFS_ENOMEM. Threads: any, while none plans. */
int pfs_block_packer_pack(const struct pfs_block_packer *packer, ZSTD_CCtx *cctx,
                          struct pfs_packing *block) PFS_MUST_USE;

/* Free the dictionaries. */
void pfs_block_packer_release(struct pfs_block_packer *packer);

#endif
