/* The cache consists of shards, each with a mutex, a hash table with chains, and two lists.
 *
 * A block is in the table from the time it is loaded until it is freed. It is in a list, newest
 * first, only while nobody has it pinned, and only such a block may be freed. The table doesn't
 * grow: it is sized for blocks of half the usual length. The size of a block's own structure
 * counts, too, so chains stay short even if blocks are tiny.
 *
 * A scan of much data must not push out the blocks that are used all the time. So a block begins in
 * the list `fresh`, from which blocks are evicted first while they take more than a quarter of the
 * memory. It becomes hot when it is used again later, or is loaded again soon after its eviction.
 * Uses right after the first one don't count: they are those of one reader on its way through the
 * block. (After 2Q, by Johnson and Shasha, 1994.) */
#include "fs/store/block_cache.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/file_pool.h"

#define SHARDS       8
#define BLOCK_USUAL  (16 * 1024)
#define BLOCK_CHARGE (sizeof(struct pfs_block) + 2 * sizeof(void *)) /* with malloc's overhead */
#define FRESH_PART   4  /* fresh blocks may keep a quarter of the memory from hot ones */
#define LATER        64 /* uses of the shard after which a block's use counts as another one */

struct shard {
    pthread_mutex_t mu;
    struct pfs_block **table; /* guarded by mu, like all fields below */
    /* Heads of rings: lru_next is the newest, lru_prev the oldest. */
    struct pfs_block fresh, hot;
    uint64_t *gone; /* hashes of blocks that were evicted lately; newer ones overwrite older ones */
    size_t bytes, fresh_bytes;
    size_t pinned;
    uint64_t hits, misses;
} __attribute__((aligned(64)));

struct pfs_block_cache {
    struct shard shards[SHARDS];
    size_t shard_max;
    size_t mask; /* table size - 1; the size is a power of two */
    atomic_uint_fast64_t next_owner;
    struct pfs_file_pool *files;
};

static uint64_t block_hash(uint64_t owner, uint32_t block_no)
{
    /* The finalizer of SplitMix64. The table uses the low bits, the shards the high ones. */
    uint64_t h = owner * UINT64_C(0x9e3779b97f4a7c15) + block_no;

    h = (h ^ h >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    h = (h ^ h >> 27) * UINT64_C(0x94d049bb133111eb);
    return h ^ h >> 31;
}

static struct shard *shard_of(struct pfs_block_cache *cache, uint64_t hash)
{
    return &cache->shards[hash >> 61];
}

static size_t charge(const struct pfs_block *block)
{
    return block->len + BLOCK_CHARGE;
}

static void lru_remove(struct pfs_block *block)
{
    block->lru_prev->lru_next = block->lru_next;
    block->lru_next->lru_prev = block->lru_prev;
    block->lru_prev = block->lru_next = NULL;
}

static void lru_insert(struct shard *shard, struct pfs_block *block)
{
    struct pfs_block *head = block->hot ? &shard->hot : &shard->fresh;

    block->lru_prev = head;
    block->lru_next = head->lru_next;
    block->lru_next->lru_prev = block;
    head->lru_next = block;
}

static uint64_t *gone_slot(struct pfs_block_cache *cache, struct shard *shard, uint64_t hash)
{
    return &shard->gone[hash & cache->mask / 2];
}

static struct pfs_block **table_find(struct pfs_block_cache *cache, struct shard *shard,
                                     uint64_t hash, uint64_t owner, uint32_t block_no)
{
    struct pfs_block **at = &shard->table[hash & cache->mask];

    while (*at && ((*at)->owner != owner || (*at)->block_no != block_no))
        at = &(*at)->hash_next;
    return at;
}

static void pin(struct shard *shard, struct pfs_block *block)
{
    if (!block->hot && shard->hits + shard->misses - block->loaded > LATER) {
        block->hot = true;
        shard->fresh_bytes -= charge(block);
    }
    if (block->pins++ == 0) {
        lru_remove(block);
        shard->pinned++;
    }
}

static void free_chain(struct pfs_block *block)
{
    while (block) {
        struct pfs_block *next = block->hash_next;

        free(block->data);
        free(block);
        block = next;
    }
}

/* Remove a block that isn't pinned, and put it in front of a chain. `at` is where the table has
 * it. */
static struct pfs_block *take_out(struct shard *shard, struct pfs_block **at,
                                  struct pfs_block *chain)
{
    struct pfs_block *block = *at;

    assert(block->pins == 0);
    *at = block->hash_next;
    lru_remove(block);
    shard->bytes -= charge(block);
    if (!block->hot)
        shard->fresh_bytes -= charge(block);
    block->hash_next = chain;
    return block;
}

/* The block to be evicted next; NULL: all are pinned. */
static struct pfs_block *oldest(struct pfs_block_cache *cache, struct shard *shard)
{
    struct pfs_block *fresh = shard->fresh.lru_prev, *hot = shard->hot.lru_prev;

    if (fresh != &shard->fresh &&
        (hot == &shard->hot || shard->fresh_bytes > cache->shard_max / FRESH_PART))
        return fresh;
    return hot != &shard->hot ? hot : NULL;
}

/* Remove a block that isn't pinned, remember that, and put it in front of a chain. */
static struct pfs_block *evict_one(struct pfs_block_cache *cache, struct shard *shard,
                                   const struct pfs_block *block, struct pfs_block *chain)
{
    const uint64_t hash = block_hash(block->owner, block->block_no);

    *gone_slot(cache, shard, hash) = hash;
    return take_out(shard, table_find(cache, shard, hash, block->owner, block->block_no), chain);
}

/* Remove the oldest blocks until the shard is within its limit. Returns them as a chain, which the
 * caller frees after releasing the lock. */
static struct pfs_block *evict(struct pfs_block_cache *cache, struct shard *shard)
{
    struct pfs_block *out = NULL, *block;

    while (shard->bytes > cache->shard_max && (block = oldest(cache, shard)) != NULL)
        out = evict_one(cache, shard, block, out);
    return out;
}

static void release_shard(struct shard *shard)
{
    free(shard->table);
    free(shard->gone);
    pthread_mutex_destroy(&shard->mu);
}

static int init_shard(struct shard *shard, size_t buckets)
{
    memset(shard, 0, sizeof(*shard));
    pthread_mutex_init(&shard->mu, NULL);
    shard->fresh.lru_prev = shard->fresh.lru_next = &shard->fresh;
    shard->hot.lru_prev = shard->hot.lru_next = &shard->hot;
    shard->table = calloc(buckets, sizeof(*shard->table));
    shard->gone = calloc(buckets / 2, sizeof(*shard->gone));
    if (shard->table && shard->gone)
        return 0;
    release_shard(shard);
    return pfs_fail(PFS_ENOMEM, "out of memory for the block cache");
}

int pfs_block_cache_create(size_t max_bytes, struct pfs_block_cache **out)
{
    struct pfs_block_cache *cache = aligned_alloc(64, sizeof(*cache));
    size_t buckets = 64;
    int err;

    if (!cache)
        return pfs_fail(PFS_ENOMEM, "out of memory for the block cache");
    err = pfs_file_pool_create(0, &cache->files);
    if (err) {
        free(cache);
        return err;
    }
    cache->shard_max = max_bytes / SHARDS;
    while (buckets < cache->shard_max / BLOCK_USUAL)
        buckets *= 2;
    cache->mask = buckets - 1;
    atomic_init(&cache->next_owner, 1);
    for (int i = 0; i < SHARDS; i++) {
        err = init_shard(&cache->shards[i], buckets);
        if (err) {
            while (i-- > 0)
                release_shard(&cache->shards[i]);
            pfs_file_pool_destroy(cache->files);
            free(cache);
            return err;
        }
    }
    *out = cache;
    return 0;
}

void pfs_block_cache_destroy(struct pfs_block_cache *cache)
{
    if (!cache)
        return;
    cache->shard_max = 0;
    for (int i = 0; i < SHARDS; i++) {
        struct shard *shard = &cache->shards[i];

        assert(shard->pinned == 0);
        free_chain(evict(cache, shard));
        assert(shard->bytes == 0);
        release_shard(shard);
    }
    pfs_file_pool_destroy(cache->files);
    free(cache);
}

struct pfs_file_pool *pfs_block_cache_files(struct pfs_block_cache *cache)
{
    return cache->files;
}

uint64_t pfs_block_cache_owner(struct pfs_block_cache *cache)
{
    return atomic_fetch_add(&cache->next_owner, 1);
}

/* Load a block that wasn't in the cache. If another thread has loaded it meanwhile, use that
 * one. */
static int load_missing(struct pfs_block_cache *cache, uint64_t owner, uint32_t block_no,
                        pfs_block_load *load, void *ctx, struct pfs_block **out)
{
    uint64_t hash = block_hash(owner, block_no);
    struct shard *shard = shard_of(cache, hash);
    struct pfs_block *block = calloc(1, sizeof(*block));
    struct pfs_block **at, *old;
    int err;

    if (!block)
        return pfs_fail(PFS_ENOMEM, "out of memory for a cached block");
    block->owner = owner;
    block->block_no = block_no;
    err = load(ctx, block_no, &block->data, &block->len);
    if (err) {
        free(block);
        return err;
    }
    pthread_mutex_lock(&shard->mu);
    at = table_find(cache, shard, hash, owner, block_no);
    if (*at) {
        pin(shard, *at);
        *out = *at;
        old = block;
    } else {
        *at = block;
        block->pins = 1;
        block->loaded = shard->hits + shard->misses;
        block->hot = *gone_slot(cache, shard, hash) == hash;
        shard->pinned++;
        shard->bytes += charge(block);
        if (!block->hot)
            shard->fresh_bytes += charge(block);
        *out = block;
        old = evict(cache, shard);
    }
    pthread_mutex_unlock(&shard->mu);
    free_chain(old);
    return 0;
}

int pfs_block_cache_get(struct pfs_block_cache *cache, uint64_t owner, uint32_t block_no,
                        pfs_block_load *load, void *ctx, struct pfs_block **out)
{
    uint64_t hash = block_hash(owner, block_no);
    struct shard *shard = shard_of(cache, hash);
    struct pfs_block *block;

    pthread_mutex_lock(&shard->mu);
    block = *table_find(cache, shard, hash, owner, block_no);
    if (block) {
        pin(shard, block);
        shard->hits++;
    } else {
        shard->misses++;
    }
    pthread_mutex_unlock(&shard->mu);
    if (!block)
        return load_missing(cache, owner, block_no, load, ctx, out);
    *out = block;
    return 0;
}

static void unpin(struct pfs_block_cache *cache, struct pfs_block *block, bool spent)
{
    struct shard *shard = shard_of(cache, block_hash(block->owner, block->block_no));
    struct pfs_block *old = NULL;

    pthread_mutex_lock(&shard->mu);
    assert(block->pins > 0);
    if (--block->pins == 0) {
        shard->pinned--;
        lru_insert(shard, block);
        old = spent && !block->hot ? evict_one(cache, shard, block, NULL) : evict(cache, shard);
    }
    pthread_mutex_unlock(&shard->mu);
    free_chain(old);
}

void pfs_block_cache_put(struct pfs_block_cache *cache, struct pfs_block *block)
{
    unpin(cache, block, false);
}

void pfs_block_cache_put_spent(struct pfs_block_cache *cache, struct pfs_block *block)
{
    unpin(cache, block, true);
}

void pfs_block_cache_drop(struct pfs_block_cache *cache, uint64_t owner)
{
    for (int i = 0; i < SHARDS; i++) {
        struct shard *shard = &cache->shards[i];
        struct pfs_block *old = NULL;

        pthread_mutex_lock(&shard->mu);
        for (size_t b = 0; b <= cache->mask; b++) {
            struct pfs_block **at = &shard->table[b];

            while (*at)
                if ((*at)->owner == owner)
                    old = take_out(shard, at, old);
                else
                    at = &(*at)->hash_next;
        }
        pthread_mutex_unlock(&shard->mu);
        free_chain(old);
    }
}

void pfs_block_cache_stats(struct pfs_block_cache *cache, struct pfs_block_cache_stats *out)
{
    *out = (struct pfs_block_cache_stats){0};
    for (int i = 0; i < SHARDS; i++) {
        struct shard *shard = &cache->shards[i];

        pthread_mutex_lock(&shard->mu);
        out->hits += shard->hits;
        out->misses += shard->misses;
        out->bytes += shard->bytes;
        pthread_mutex_unlock(&shard->mu);
    }
}
