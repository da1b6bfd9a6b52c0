/* Internals of the layer reader (layer.h). A layer's index can be loaded whole, or in *pieces* of
 * 128 entries. The *outline* has the first entry of each piece, and stays in memory
 * (layer_outline.c).
 *
 * A layer is a local file, a remote object, or both. Neither ever changes, and each part has a
 * checksum that is derived from the manifest, so it doesn't matter from which copy a part is read.
 * The file is tried first; if it is damaged or missing, the object. */
#ifndef PFS_FS_STORE_LAYER_LAYER_IMPL_H
#define PFS_FS_STORE_LAYER_LAYER_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "fs/store/layer/block_slices.h"
#include "fs/store/layer/file_pool.h"
#include "fs/store/layer/layer_damage.h"
#include "fs/store/layer/layer_format.h"
#include "fs/store/layer/layer_indexes.h"

#define PFS_LAYER_RAW_BITS     18
#define PFS_LAYER_OFFSET_BITS  37
#define PFS_LAYER_PIECE_BLOCKS 128 /* entries of the index that are read together */
_Static_assert(PFS_LAYER_RAW_MAX < 1 << PFS_LAYER_RAW_BITS, "lengths of blocks fit");

struct pfs_layer_index {
    uint64_t a, b; /* key of the block's first version (wal/key.h) */
    pfs_lsn lsn;
    uint64_t checksum;
    uint64_t type : 8;
    uint64_t begins_key : 1; /* no earlier block has a version of its first key */
    uint64_t raw_len : PFS_LAYER_RAW_BITS;
    uint64_t offset : PFS_LAYER_OFFSET_BITS; /* in the file */
};
_Static_assert(sizeof(struct pfs_layer_index) == 40, "an index entry is small");

struct pfs_layer {
    atomic_uint shares; /* references besides the first */
    struct pfs_layer_info info;
    bool expected;               /* info comes from the manifest; otherwise from the footer */
    char *name;                  /* of the file */
    char *object;                /* name of the object, or NULL */
    struct pfs_pooled_file here; /* the file */
    struct pfs_pooled_file object_file; /* the object; io NULL: there is none */
    atomic_bool away;                   /* there is no local file */
    atomic_bool logged;                 /* damage in the file has been logged */
    _Atomic uint64_t reads; /* blocks that page lookups have loaded since pfs_layer_take_reads() */
    _Atomic uint64_t unpacked_bytes; /* bytes decompressed from the layer's blocks */
    struct pfs_block_cache *cache;   /* borrowed */
    uint64_t owner;                  /* this layer's number in the cache */

    /* Set once, under load_mu: index, filter and footer as they were before they were damaged. */
    unsigned char *_Atomic rebuilt;
    size_t rebuilt_len;
    bool beyond_rebuilding; /* guarded by load_mu */

    atomic_uint pins;        /* while nonzero, none of the parts below is evicted */
    atomic_uint misses;      /* seeks that found nothing, made because the filter wasn't loaded */
    pthread_mutex_t load_mu; /* held while everything is loaded, or a part is dropped */
    /* Written under load_mu: the outline exists, and no part is being evicted. */
    atomic_bool loaded;

    /* Set by the first load (layer_outline.c). */
    struct pfs_layer_footer footer;
    struct pfs_layer_index *outline; /* an entry for each piece of the index, plus a sentinel */
    uint64_t frames_checksum;

    /* The evictable parts (layer_indexes.h); NULL: not in memory. Each array of index entries ends
     * with a sentinel, whose offset is the end of the array's last block. */
    struct pfs_layer_index *_Atomic index;   /* footer.blocks entries */
    struct pfs_layer_index *_Atomic *pieces; /* pieces of the index, used when `index` is NULL */
    unsigned char *_Atomic filter;           /* footer.filter_len bytes */
    unsigned char *_Atomic frames;           /* the dictionaries as they are stored */
    struct pfs_dictionaries *_Atomic dictionaries;
};

static inline uint32_t pfs_layer_pieces(const struct pfs_layer *layer)
{
    return (layer->footer.blocks + PFS_LAYER_PIECE_BLOCKS - 1) / PFS_LAYER_PIECE_BLOCKS;
}

static inline uint64_t pfs_layer_frames_len(const struct pfs_layer *layer)
{
    return layer->footer.index_len - (uint64_t)layer->footer.blocks * PFS_LAYER_INDEX_ENTRY_BYTES;
}

/* A block's index entry, after pfs_layer_pin() or pfs_layer_need_entry(). The next block's entry,
 * or a sentinel, follows it in memory. */
static inline const struct pfs_layer_index *pfs_layer_entry(const struct pfs_layer *layer,
                                                            uint32_t block_no)
{
    const struct pfs_layer_index *index = layer->index;

    if (index)
        return index + block_no;
    return layer->pieces[block_no / PFS_LAYER_PIECE_BLOCKS] + block_no % PFS_LAYER_PIECE_BLOCKS;
}

/* The length of a block in the file. */
static inline uint32_t pfs_layer_stored_len(const struct pfs_layer_index *e)
{
    return (uint32_t)(e[1].offset - e->offset);
}

static inline struct pfs_key pfs_layer_index_key(const struct pfs_layer_index *e)
{
    return (struct pfs_key){.type = (uint8_t)e->type, .a = e->a, .b = e->b};
}

/* The first key of a slice of this block. */
static inline struct pfs_key pfs_layer_slice_key(const struct pfs_layer_index *e,
                                                 const struct pfs_slice *slice)
{
    return (struct pfs_key){.type = (uint8_t)e->type, .a = e->a, .b = e->b + slice->page};
}

/* Load footer, index and filter if necessary, and keep them until pfs_layer_unpin(). Takes no lock
 * if they are loaded. Errors: those of pfs_layer_load(). */
int pfs_layer_pin(struct pfs_layer *layer) PFS_MUST_USE;
/* Like pfs_layer_pin(), for a point lookup: only the footer and the outline are guaranteed to be in
 * memory. Parts that are in memory, or are loaded meanwhile, also stay until pfs_layer_unpin(). */
int pfs_layer_hold(struct pfs_layer *layer) PFS_MUST_USE;
/* Like pfs_layer_hold(), but returns false instead of waiting for the store or another thread. */
bool pfs_layer_try_hold(struct pfs_layer *layer) PFS_MUST_USE;
void pfs_layer_unpin(struct pfs_layer *layer);
/* An estimate of how many bytes at the end contain index, filter and footer. */
uint64_t pfs_layer_tail_bytes(const struct pfs_layer_info *info);

/* Decode n entries of the index, whose first block is at `offset`, and append a sentinel.
 * Errors: PFS_ECORRUPT. */
int pfs_layer_decode_entries(const struct pfs_layer *layer, const unsigned char *stored, uint32_t n,
                             uint64_t offset, struct pfs_layer_index *out) PFS_MUST_USE;

/* --- layer_outline.c: the layer is held, and errors are those of pfs_layer_load() ------------- */

/* Build the outline from the whole index, which is passed both decoded (`index`) and in its on-disk
 * form (`stored`). */
int pfs_layer_make_outline(struct pfs_layer *layer, const struct pfs_layer_index *index,
                           const unsigned char *stored) PFS_MUST_USE;
/* Load a block's entry, unless it is in memory. */
int pfs_layer_need_entry(struct pfs_layer *layer, uint32_t block_no) PFS_MUST_USE;
/* Find the block that has the first version at or after (key, lsn), or the block before that. */
int pfs_layer_find_block(struct pfs_layer *layer, const struct pfs_key *key, pfs_lsn lsn,
                         uint32_t *out) PFS_MUST_USE;
/* The offsets [*from, *to) of the blocks that may have the keys [first, last]. Reads nothing: if
 * the whole index isn't in memory, the range is widened to whole pieces. */
void pfs_layer_find_range(const struct pfs_layer *layer, const struct pfs_key *first,
                          const struct pfs_key *last, uint64_t *from, uint64_t *to);
/* Decompress the dictionaries from their zstd frames into a new part (layer_indexes.h). *out is
 * NULL after an error. */
int pfs_layer_unpack_dictionaries(const struct pfs_layer *layer, const unsigned char *frames,
                                  struct pfs_dictionaries **out) PFS_MUST_USE;
/* Get the dictionaries. *out stays as it is if there are none. */
int pfs_layer_need_dictionaries(struct pfs_layer *layer,
                                const struct pfs_dictionaries **out) PFS_MUST_USE;

/* --- layer_block.c: the block's entry is in memory -------------------------------------------- */

/* A pfs_block_load whose ctx is the layer. A sliced block is verified, but
 * stays as it is stored, and so is shorter than its raw length. */
int pfs_layer_load_block(void *ctx, uint32_t block_no, unsigned char **data_out,
                         uint32_t *len_out) PFS_MUST_USE;
/* Decompress and check slice i of a sliced block, as a raw block of its own. The caller frees
 * *data_out. Errors: PFS_ECORRUPT, PFS_ENOMEM. */
int pfs_layer_unpack_slice(struct pfs_layer *layer, const struct pfs_block *block,
                           const struct pfs_slices *slices, unsigned i,
                           unsigned char **data_out) PFS_MUST_USE;
/* Read, verify and decompress a block. Afterwards all offsets and lengths in the block are valid.
 * The caller frees *data_out. Errors: PFS_ENOENT, PFS_ECORRUPT, PFS_EIO, PFS_ENOMEM. */
int pfs_layer_read_block(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, uint32_t block_no,
                         unsigned char **data_out, uint32_t *len_out) PFS_MUST_USE;

/* --- layer_copies.c --------------------------------------------------------------------------- */

/* Reads something from one copy, and verifies it. */
typedef int pfs_layer_take(struct pfs_layer *layer, struct pfs_pooled_file *copy, void *ctx);
/* Call `take` for the file, and if that fails, for the object. The first time that the file is
 * damaged but the object isn't, that is logged. Errors: PFS_ENOENT there is neither; those of
 * take. */
int pfs_layer_take_any(struct pfs_layer *layer, pfs_layer_take *take, void *ctx) PFS_MUST_USE;

/* Read the part of the layer with this checksum from whichever copy is intact. `what` describes it
 * in messages. ahead: a buffer for reading ahead from an object, or NULL.
 * Errors: PFS_ENOENT there is no copy; PFS_ECORRUPT, PFS_EIO, PFS_ENOMEM. */
int pfs_layer_read_part(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, const char *what,
                        void *buf, uint64_t len, uint64_t offset, uint64_t checksum) PFS_MUST_USE;

/* Like the functions of struct pfs_file, for one of the copies, which is opened if necessary. Only
 * an object is read ahead. */
int pfs_layer_pread(struct pfs_layer *layer, struct pfs_pooled_file *copy,
                    struct pfs_layer_ahead *ahead, void *buf, uint64_t len,
                    uint64_t offset) PFS_MUST_USE;
int pfs_layer_size(struct pfs_layer *layer, struct pfs_pooled_file *copy,
                   uint64_t *size_out) PFS_MUST_USE;
/* Report that the data read from this range of a copy is damaged, so that cached bytes are dropped.
 * This thread's error message describes the damage, and is preserved. Returns whether to read
 * again. */
bool pfs_layer_distrust(struct pfs_layer *layer, struct pfs_pooled_file *copy,
                        struct pfs_layer_ahead *ahead, uint64_t offset, uint64_t len);

/* Read `len` bytes at `offset` of the layer's object into the read-ahead buffer. */
int pfs_layer_ahead_fill(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, uint64_t len,
                         uint64_t offset) PFS_MUST_USE;
void pfs_layer_ahead_release(struct pfs_layer_ahead *ahead);
/* Read the index and the filter. If they were damaged and have been rebuilt, use the rebuilt
 * copies. */
int pfs_layer_read_tail(struct pfs_layer *layer, struct pfs_layer_ahead *ahead, void *index,
                        void *filter) PFS_MUST_USE;

/* --- layer_prefetch.c ------------------------------------------------------------------------- */

/* A reader is about to read this range of the object. If it keeps reading in order, prefetch what
 * follows. */
void pfs_layer_note_read(struct pfs_layer *layer, struct pfs_layer_reader *reader, uint64_t offset,
                         uint64_t len);

/* --- damage ----------------------------------------------------------------------------------- */

/* Derive index, filter and footer from the blocks, unless they were rebuilt already. The caller
 * holds load_mu.
 * Errors: PFS_ECORRUPT they can't be rebuilt (this thread's error message is preserved); those of
 * reading. */
int pfs_layer_rebuild(struct pfs_layer *layer) PFS_MUST_USE;

enum pfs_block_state {
    PFS_BLOCK_IN_DOUBT, /* some copy has the block intact, or is unavailable now */
    PFS_BLOCK_DAMAGED,
    PFS_BLOCK_GIVEN_UP,
};
/* Classify a block after a failed read, by reading it again from each copy. Preserves this thread's
 * error message. */
enum pfs_block_state pfs_layer_block_state(struct pfs_layer *layer, uint32_t block_no);

/* Build a raw block of lost versions (placeholders, layer_damage.h) to replace a damaged block. The
 * caller frees *data_out.
 * Errors: PFS_ECORRUPT its keys can't be listed; those of cur->extents. */
int pfs_layer_lost_block(const struct pfs_layer_cursor *cur, uint32_t block_no,
                         unsigned char **data_out, uint32_t *len_out) PFS_MUST_USE;

#endif
