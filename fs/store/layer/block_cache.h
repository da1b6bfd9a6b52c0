/* Caches decompressed layer blocks in bounded memory. Frequently used blocks survive a large scan.
 * Volumes that use one cache each have a *share* of it, which has the same interface as a cache. A
 * share evicts the blocks of another share only while the other share uses more memory. */
#ifndef PFS_FS_STORE_LAYER_BLOCK_CACHE_H
#define PFS_FS_STORE_LAYER_BLOCK_CACHE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_block_cache;
struct pfs_file_pool;
struct pfs_layer_indexes;

#define PFS_BLOCK_PARTS 8

struct pfs_block {
    uint64_t owner; /* number of the layer in this process, never reused */
    uint32_t block_no;
    uint32_t len; /* bytes of data */
    unsigned char *data;
    unsigned char *_Atomic parts[PFS_BLOCK_PARTS]; /* NULL until pfs_block_cache_add_part() */
    /* the remaining fields belong to the cache */
    uint32_t parts_len;
    uint32_t pins;   /* guarded by the shard's mu */
    bool hot;        /* used more than once */
    uint64_t loaded; /* the share's access count in this shard when the block was loaded */
    struct pfs_block *hash_next;
    struct pfs_block *lru_prev, *lru_next;
};

struct pfs_block_cache_stats {
    uint64_t hits, misses, bytes;
};

/* Loads one block. Allocates *data_out with malloc; the cache frees it. */
typedef int pfs_block_load(void *ctx, uint32_t block_no, unsigned char **data_out,
                           uint32_t *len_out);

/* Create a cache of at most max_bytes. Pinned blocks may exceed this temporarily. Layer indexes may
 * use another eight times `max_bytes`. */
int pfs_block_cache_create(size_t max_bytes, struct pfs_block_cache **out) PFS_MUST_USE;

struct pfs_cache_sizes {
    size_t block_bytes, index_bytes;
};
/* Scale the cache sizes for a process that may use `memory_bytes`. `usual_bytes` is the size for
 * blocks with up to 8 GiB of memory. */
struct pfs_cache_sizes pfs_block_cache_sizes(size_t usual_bytes, uint64_t memory_bytes);
/* Create a cache of `asked_bytes`. If that is 0, pfs_block_cache_sizes() chooses the sizes from
 * this process's memory limit. */
int pfs_block_cache_create_fitting(size_t asked_bytes, size_t usual_bytes,
                                   struct pfs_block_cache **out) PFS_MUST_USE;

/* In lean mode, blocks get 1/32 of their usual memory; the budget for indexes is unchanged. This
 * suits a reader that caches pages itself, and so rarely asks for a page twice. `cache` must not be
 * a share. */
void pfs_block_cache_set_lean(struct pfs_block_cache *cache, bool is_lean);

/* Create a share of `cache`. The cache must outlive the share. Free the share with
 * pfs_block_cache_destroy(). */
int pfs_block_cache_share(struct pfs_block_cache *cache, struct pfs_block_cache **out) PFS_MUST_USE;
void pfs_block_cache_destroy(struct pfs_block_cache *cache); /* asserts that nothing is pinned */

/* The pool of open files for the layers that use this cache. */
struct pfs_file_pool *pfs_block_cache_files(struct pfs_block_cache *cache);

/* The memory budget for the indexes of the layers that use this cache. */
struct pfs_layer_indexes *pfs_block_cache_indexes(struct pfs_block_cache *cache);

/* A new, unique number that identifies a layer in the cache (pfs_block.owner). */
uint64_t pfs_block_cache_owner(struct pfs_block_cache *cache);

/* Get a block and pin it. If it isn't cached, calls load() without holding a lock. Two threads may
 * load the same block at once; the second copy is discarded. Errors: those of load. */
int pfs_block_cache_get(struct pfs_block_cache *cache, uint64_t owner, uint32_t block_no,
                        pfs_block_load *load, void *ctx, struct pfs_block **out) PFS_MUST_USE;
void pfs_block_cache_put(struct pfs_block_cache *cache, struct pfs_block *block);
/* Unpin a block that the caller won't need again. It is freed at once, unless it is hot or others
 * have it pinned, so the next block is decompressed into memory that the CPU still has in its
 * cache. */
void pfs_block_cache_put_spent(struct pfs_block_cache *cache, struct pfs_block *block);

/* Attach `len` bytes of derived data to a pinned block, as parts[i]. Takes ownership of `data`,
 * which is from malloc. If another thread has set parts[i] first, that thread's copy stays. */
void pfs_block_cache_add_part(struct pfs_block_cache *cache, struct pfs_block *block, unsigned i,
                              unsigned char *data, uint32_t len);

/* Remove all blocks of an owner, whose numbers are below n_blocks; none may be pinned. */
void pfs_block_cache_drop(struct pfs_block_cache *cache, uint64_t owner, uint32_t n_blocks);

/* Totals of this share in all shards. The values of each shard are consistent. */
void pfs_block_cache_stats(struct pfs_block_cache *cache, struct pfs_block_cache_stats *out);

#endif
