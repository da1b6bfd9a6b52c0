/* Encodes and decodes sliced blocks of layers, and their dictionaries (layer_format.h). A sliced
 * block consists of a directory and several *slices*, each a separate zstd frame, so that one page
 * can be decompressed alone. A *raw* block is an uncompressed one. Threads: any. Private to
 * fs/store. */
#ifndef PFS_FS_STORE_LAYER_BLOCK_SLICES_H
#define PFS_FS_STORE_LAYER_BLOCK_SLICES_H

#include <zstd.h>

#include "fs/store/layer/layer_format.h"

struct pfs_slice {
    uint32_t page; /* page number of the slice's first key, relative to the block's first key */
    uint32_t entries;
    uint32_t raw_at, raw_len;       /* its entries in the raw block */
    uint32_t stored_at, stored_len; /* its frame in the stored block */
};

struct pfs_slices {
    unsigned n;
    unsigned dictionary; /* 0: none */
    bool gives_dictionary;
    uint32_t raw_len, stored_len; /* of the whole block */
    struct pfs_slice slice[PFS_LAYER_SLICES_MAX];
};

/* The dictionaries of a layer; a zeroed struct has none. Dictionary i is bytes[end[i - 1] ..
 * end[i]). */
struct pfs_dictionaries {
    unsigned n;
    uint32_t end[PFS_LAYER_DICTIONARIES_MAX + 1];
    unsigned char *bytes;
};

/* Find where to cut a raw block. Returns false if it would have only one slice. */
bool pfs_slices_cut(const unsigned char *raw, uint32_t len, struct pfs_slices *out);

/* Compress a block after pfs_slices_cut(), with the dictionary that `slices` names, and fill in the
 * stored offsets and lengths in `slices`. Returns the length, or a zstd error code. */
size_t pfs_slices_pack(struct pfs_slices *slices, ZSTD_CCtx *cctx, int level,
                       const struct pfs_dictionaries *dictionaries, const unsigned char *raw,
                       unsigned char *out, size_t cap);

/* Decode the directory of the sliced block at the start of len bytes. Returns false if there is
 * none, or it is invalid. */
bool pfs_slices_decode(const unsigned char *stored, size_t len, struct pfs_slices *out);

/* The length of a raw block that has only this slice's entries. */
static inline uint32_t pfs_slice_block_bytes(const struct pfs_slice *slice)
{
    return slice->raw_len + 4 * slice->entries + 4;
}

/* Decompress the slices in [from, to) into a raw block. Returns false if they don't match the
 * block's directory. The caller must still check the entries. */
bool pfs_slices_unpack(const struct pfs_slices *slices, unsigned from, unsigned to, ZSTD_DCtx *dctx,
                       const struct pfs_dictionaries *dictionaries, const unsigned char *stored,
                       unsigned char *raw);

/* Add a dictionary for each zstd frame in len bytes. Errors, without a message: PFS_ECORRUPT,
 * PFS_ENOMEM. */
int pfs_dictionaries_add(struct pfs_dictionaries *d, const unsigned char *frames,
                         size_t len) PFS_MUST_USE;
void pfs_dictionaries_release(struct pfs_dictionaries *d);

#endif
