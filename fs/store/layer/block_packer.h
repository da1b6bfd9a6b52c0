/* Chooses how the blocks of one layer are compressed, and compresses them.
 *
 * A block can be compressed whole, or in *slices*, each of which is a separate zstd frame
 * (layer_format.h). A slice is faster to read, but slices compress worse, because they can't share
 * what their pages have in common. A dictionary compensates for that, but costs memory. So the
 * packer samples a few blocks of each file, and takes the first form that compresses about as well
 * as whole blocks: plain slices, slices with a dictionary that the layer already has, or slices
 * with a new dictionary. If none comes close, the blocks stay whole. Private to fs/store. */
#ifndef PFS_FS_STORE_LAYER_BLOCK_PACKER_H
#define PFS_FS_STORE_LAYER_BLOCK_PACKER_H

#include "fs/store/layer/block_slices.h"

/* How a block is compressed. A zeroed struct means the whole block as one zstd frame. */
struct pfs_block_form {
    bool sliced;
    bool gives_dictionary;
    unsigned dictionary;
};

struct pfs_packing {
    const unsigned char *raw;
    unsigned char *packed; /* a buffer of `raw_len` bytes */
    uint32_t raw_len;
    /* Equals `raw_len` if the block is stored raw, because compression saves less than 1/16. */
    uint32_t stored_len;
    struct pfs_block_form form;
};

/* Initialize with zeros, and set `level`. */
struct pfs_block_packer {
    int level; /* zstd compression level */
    struct pfs_dictionaries dictionaries;

    /* The form that was chosen last. It applies to `blocks_left` more blocks of the file `ino`. */
    struct pfs_block_form form;
    unsigned blocks_left;
    uint64_t ino;
};

#define PFS_PACKER_BLOCKS_MAX 256

/* Set the forms of the layer's next n blocks. Errors: PFS_ENOMEM. Threads: one at a time. */
int pfs_block_packer_plan(struct pfs_block_packer *packer, ZSTD_CCtx *cctx,
                          struct pfs_packing *blocks, unsigned n) PFS_MUST_USE;

/* Compress a block in its form. Errors: PFS_ENOMEM. Threads: any, but not concurrently with
 * pfs_block_packer_plan(). */
int pfs_block_packer_pack(const struct pfs_block_packer *packer, ZSTD_CCtx *cctx,
                          struct pfs_packing *block) PFS_MUST_USE;

/* Make `to`, which is zeroed or an earlier copy, compress as `from` does now. Errors:
 * PFS_ENOMEM. */
int pfs_block_packer_copy(const struct pfs_block_packer *from,
                          struct pfs_block_packer *to) PFS_MUST_USE;

/* Free the dictionaries. */
void pfs_block_packer_release(struct pfs_block_packer *packer);

#endif
