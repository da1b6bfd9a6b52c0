/* The cache consists of shards, each with a mutex, a hash table with chains, and two lists for
 * each share.
 *
 * A block is in the table from the time it is loaded until it is freed. It is in a list, newest
 * first, only while nobody has it pinned, and only such a block may be freed. The table doesn't
 * grow: it is sized for blocks of half the usual length. The size of a block's own structure
 * counts, too, so chains stay short even if blocks are tiny.
 *
 * A scan of much data must not push out the blocks that are used all the time. So a block begins in
 * the list `fresh`, from which blocks are evicted first while they take more than a quarter of the
 * share's memory. It becomes hot when it is used again later, or is loaded again soon after its
 * eviction. Uses right after the first one don't count: they are those of one reader on its way
 * through the block. (After 2Q, by Johnson and Shasha, 1994.) */
#include "fs/store/layer/block_cache.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cpu_limit.h"
#include "fs/store/layer/file_pool.h"
#include "fs/store/layer/layer_indexes.h"

#define SHARDS       8
#define INDEX_FACTOR 8
#define BLOCK_USUAL  (16 * 1024)
#define BLOCK_CHARGE (sizeof(struct pfs_block) + 2 * sizeof(void *)) /* with malloc's overhead */
#define FRESH_PART   4  /* fresh blocks may keep a quarter of the memory from hot ones */
#define LATER        64 /* uses of the shard after which a block's use counts as another one */

#define USUAL_MEMORY_MIB 8192
#define LEAN_PART        32
#define GROWTH_MAX       16 /* a large machine has many mounts, and its memory is for Postgres */

/* What a share has in one shard. Guarded by the shard's mu. */
struct holding {
    /* Heads of rings: lru_next is the newest, lru_prev the oldest. */
    struct pfs_block fresh, hot;
    size_t bytes, fresh_bytes;
    size_t pinned;
    uint64_t hits, misses;
    struct holding *next, *prev; /* a ring of those that have blocks */
};

struct shard {
    pthread_mutex_t mu;
    struct pfs_block **table; /* guarded by mu, like all fields below */
    uint64_t *gone; /* hashes of blocks that were evicted lately; newer ones overwrite older ones */
    size_t bytes;
    struct holding *hand;    /* in the ring: the next to be compared with the largest */
    struct holding *largest; /* as far as is known; NULL: none has blocks */
} __attribute__((aligned(64)));

/* What all shares use. */
struct whole {
    struct shard shards[SHARDS];
    size_t shard_max;
    atomic_bool is_lean;
    size_t mask; /* table size - 1; the size is a power of two */
    atomic_uint_fast64_t next_owner;
    struct pfs_file_pool *files;
    struct pfs_layer_indexes indexes;
};

struct pfs_block_cache {
    struct whole *whole;
    bool owns_whole;
    struct holding holdings[SHARDS];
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
    return &cache->whole->shards[hash >> 61];
}

static struct holding *holding_of(struct pfs_block_cache *cache, uint64_t hash)
{
    return &cache->holdings[hash >> 61];
}

static size_t charge(const struct pfs_block *block)
{
    return block->len + block->parts_len + BLOCK_CHARGE;
}

static void lru_remove(struct pfs_block *block)
{
    block->lru_prev->lru_next = block->lru_next;
    block->lru_next->lru_prev = block->lru_prev;
    block->lru_prev = block->lru_next = NULL;
}

static void lru_insert(struct holding *h, struct pfs_block *block)
{
    struct pfs_block *head = block->hot ? &h->hot : &h->fresh;

    block->lru_prev = head;
    block->lru_next = head->lru_next;
    block->lru_next->lru_prev = block;
    head->lru_next = block;
}

static uint64_t *gone_slot(struct pfs_block_cache *cache, struct shard *shard, uint64_t hash)
{
    return &shard->gone[hash & cache->whole->mask / 2];
}

static struct pfs_block **table_find(struct pfs_block_cache *cache, struct shard *shard,
                                     uint64_t hash, uint64_t owner, uint32_t block_no)
{
    struct pfs_block **at = &shard->table[hash & cache->whole->mask];

    while (*at && ((*at)->owner != owner || (*at)->block_no != block_no))
        at = &(*at)->hash_next;
    return at;
}

static void pin(struct holding *h, struct pfs_block *block)
{
    if (!block->hot && h->hits + h->misses - block->loaded > LATER) {
        block->hot = true;
        h->fresh_bytes -= charge(block);
    }
    if (block->pins++ == 0) {
        lru_remove(block);
        h->pinned++;
    }
}

static void count_in(struct shard *shard, struct holding *h, const struct pfs_block *block)
{
    if (h->bytes == 0) {
        if (!shard->hand)
            shard->hand = h->prev = h;
        h->next = shard->hand;
        h->prev = shard->hand->prev;
        h->prev->next = h->next->prev = h;
    }
    shard->bytes += charge(block);
    h->bytes += charge(block);
    h->fresh_bytes += block->hot ? 0 : charge(block);
    if (!shard->largest || h->bytes > shard->largest->bytes)
        shard->largest = h;
}

static void count_out(struct shard *shard, struct holding *h, const struct pfs_block *block)
{
    shard->bytes -= charge(block);
    h->bytes -= charge(block);
    h->fresh_bytes -= block->hot ? 0 : charge(block);
    if (h->bytes > 0)
        return;
    h->prev->next = h->next;
    h->next->prev = h->prev;
    if (shard->hand == h)
        shard->hand = h->next == h ? NULL : h->next;
    if (shard->largest == h)
        shard->largest = shard->hand;
}

static void free_chain(struct pfs_block *block)
{
    while (block) {
        struct pfs_block *next = block->hash_next;

        for (unsigned i = 0; i < PFS_BLOCK_PARTS; i++)
            free(block->parts[i]);
        free(block->data);
        free(block);
        block = next;
    }
}

/* Remove a block that isn't pinned, and put it in front of a chain. `at` is where the table has
 * it. */
static struct pfs_block *take_out(struct shard *shard, struct holding *h, struct pfs_block **at,
                                  struct pfs_block *chain)
{
    struct pfs_block *block = *at;

    assert(block->pins == 0);
    *at = block->hash_next;
    lru_remove(block);
    count_out(shard, h, block);
    block->hash_next = chain;
    return block;
}

/* The block of a share that is to be evicted next; NULL: all are pinned. */
static struct pfs_block *oldest(struct holding *h)
{
    struct pfs_block *fresh = h->fresh.lru_prev, *hot = h->hot.lru_prev;

    if (fresh != &h->fresh && (hot == &h->hot || h->fresh_bytes > h->bytes / FRESH_PART))
        return fresh;
    return hot != &h->hot ? hot : NULL;
}

/* The share that gives up a block for `own`: the largest. Each call compares one more with it,
 * since it may have shrunk, so that the cost doesn't grow with the number of shares. */
static struct holding *victim(struct shard *shard, struct holding *own)
{
    if (shard->hand->bytes > shard->largest->bytes)
        shard->largest = shard->hand;
    shard->hand = shard->hand->next;
    return shard->largest->bytes > own->bytes && oldest(shard->largest) ? shard->largest : own;
}

/* Remove a block that isn't pinned, remember that, and put it in front of a chain. */
static struct pfs_block *evict_one(struct pfs_block_cache *cache, struct holding *h,
                                   const struct pfs_block *block, struct pfs_block *chain)
{
    const uint64_t hash = block_hash(block->owner, block->block_no);
    struct shard *shard = shard_of(cache, hash);

    *gone_slot(cache, shard, hash) = hash;
    return take_out(shard, h, table_find(cache, shard, hash, block->owner, block->block_no), chain);
}

/* Remove the oldest blocks until the shard is within its limit. Returns them as a chain, which the
 * caller frees after releasing the lock. */
static struct pfs_block *evict(struct pfs_block_cache *cache, struct shard *shard,
                               struct holding *own)
{
    const size_t max_bytes = cache->whole->shard_max / (cache->whole->is_lean ? LEAN_PART : 1);
    struct pfs_block *out = NULL;

    while (shard->bytes > max_bytes) {
        struct holding *h = victim(shard, own);
        const struct pfs_block *block = oldest(h);

        if (!block)
            break;
        out = evict_one(cache, h, block, out);
    }
    return out;
}

static void destroy_whole(struct whole *w)
{
    for (int i = 0; i < SHARDS; i++) {
        assert(w->shards[i].bytes == 0);
        free(w->shards[i].table);
        free(w->shards[i].gone);
        pthread_mutex_destroy(&w->shards[i].mu);
    }
    if (w->files)
        pfs_file_pool_destroy(w->files);
    pthread_mutex_destroy(&w->indexes.mu);
    free(w);
}

static struct whole *create_whole(struct pfs_cache_sizes sizes)
{
    struct whole *w = aligned_alloc(64, sizeof(*w));
    size_t buckets = 64;
    bool complete;

    if (!w)
        return NULL;
    memset(w, 0, sizeof(*w));
    complete = pfs_file_pool_create(0, &w->files) == 0;
    pthread_mutex_init(&w->indexes.mu, NULL);
    w->indexes.max_bytes = sizes.index_bytes;
    w->shard_max = sizes.block_bytes / SHARDS;
    while (buckets < w->shard_max / BLOCK_USUAL)
        buckets *= 2;
    w->mask = buckets - 1;
    atomic_init(&w->next_owner, 1);
    for (struct shard *shard = w->shards; shard < w->shards + SHARDS; shard++) {
        pthread_mutex_init(&shard->mu, NULL);
        shard->table = calloc(buckets, sizeof(*shard->table));
        shard->gone = calloc(buckets / 2, sizeof(*shard->gone));
        complete = complete && shard->table && shard->gone;
    }
    if (complete)
        return w;
    destroy_whole(w);
    return NULL;
}

static int create_share(struct whole *whole, struct pfs_block_cache **out)
{
    struct pfs_block_cache *cache = whole ? calloc(1, sizeof(*cache)) : NULL;

    if (!cache)
        return pfs_fail(PFS_ENOMEM, "out of memory for the block cache");
    cache->whole = whole;
    for (struct holding *h = cache->holdings; h < cache->holdings + SHARDS; h++) {
        h->fresh.lru_prev = h->fresh.lru_next = &h->fresh;
        h->hot.lru_prev = h->hot.lru_next = &h->hot;
    }
    *out = cache;
    return 0;
}

static int create(struct pfs_cache_sizes sizes, struct pfs_block_cache **out)
{
    struct whole *whole = create_whole(sizes);
    const int err = create_share(whole, out);

    if (!err)
        (*out)->owns_whole = true;
    else if (whole)
        destroy_whole(whole);
    return err;
}

int pfs_block_cache_create(size_t max_bytes, struct pfs_block_cache **out)
{
    return create((struct pfs_cache_sizes){max_bytes, max_bytes * INDEX_FACTOR}, out);
}

struct pfs_cache_sizes pfs_block_cache_sizes(size_t usual_bytes, uint64_t memory_bytes)
{
    const uint64_t in_proportion = usual_bytes / USUAL_MEMORY_MIB * (memory_bytes >> 20);
    const uint64_t bytes =
        pfs_min64(pfs_max64(in_proportion, usual_bytes), (uint64_t)GROWTH_MAX * usual_bytes);

    return (struct pfs_cache_sizes){.block_bytes = bytes, .index_bytes = bytes * INDEX_FACTOR};
}

int pfs_block_cache_create_fitting(size_t asked_bytes, size_t usual_bytes,
                                   struct pfs_block_cache **out)
{
    if (asked_bytes)
        return pfs_block_cache_create(asked_bytes, out);
    return create(pfs_block_cache_sizes(usual_bytes, pfs_memory_limit_bytes("")), out);
}

void pfs_block_cache_set_lean(struct pfs_block_cache *cache, bool is_lean)
{
    assert(cache->owns_whole);
    cache->whole->is_lean = is_lean;
}

int pfs_block_cache_share(struct pfs_block_cache *cache, struct pfs_block_cache **out)
{
    return create_share(cache->whole, out);
}

void pfs_block_cache_destroy(struct pfs_block_cache *cache)
{
    if (!cache)
        return;
    for (int i = 0; i < SHARDS; i++) {
        struct holding *h = &cache->holdings[i];
        struct pfs_block *old = NULL, *block;

        pthread_mutex_lock(&cache->whole->shards[i].mu);
        assert(h->pinned == 0);
        while ((block = oldest(h)) != NULL)
            old = evict_one(cache, h, block, old);
        pthread_mutex_unlock(&cache->whole->shards[i].mu);
        free_chain(old);
    }
    if (cache->owns_whole)
        destroy_whole(cache->whole);
    free(cache);
}

struct pfs_file_pool *pfs_block_cache_files(struct pfs_block_cache *cache)
{
    return cache->whole->files;
}

struct pfs_layer_indexes *pfs_block_cache_indexes(struct pfs_block_cache *cache)
{
    return &cache->whole->indexes;
}

uint64_t pfs_block_cache_owner(struct pfs_block_cache *cache)
{
    return atomic_fetch_add(&cache->whole->next_owner, 1);
}

/* Load a block that wasn't in the cache. If another thread has loaded it meanwhile, use that
 * one. */
static int load_missing(struct pfs_block_cache *cache, uint64_t owner, uint32_t block_no,
                        pfs_block_load *load, void *ctx, struct pfs_block **out)
{
    uint64_t hash = block_hash(owner, block_no);
    struct shard *shard = shard_of(cache, hash);
    struct holding *h = holding_of(cache, hash);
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
        pin(h, *at);
        *out = *at;
        old = block;
    } else {
        *at = block;
        block->pins = 1;
        block->loaded = h->hits + h->misses;
        block->hot = *gone_slot(cache, shard, hash) == hash;
        h->pinned++;
        count_in(shard, h, block);
        *out = block;
        old = evict(cache, shard, h);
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
    struct holding *h = holding_of(cache, hash);
    struct pfs_block *block;

    pthread_mutex_lock(&shard->mu);
    block = *table_find(cache, shard, hash, owner, block_no);
    if (block) {
        pin(h, block);
        h->hits++;
    } else {
        h->misses++;
    }
    pthread_mutex_unlock(&shard->mu);
    if (!block)
        return load_missing(cache, owner, block_no, load, ctx, out);
    *out = block;
    return 0;
}

static void unpin(struct pfs_block_cache *cache, struct pfs_block *block, bool spent)
{
    const uint64_t hash = block_hash(block->owner, block->block_no);
    struct shard *shard = shard_of(cache, hash);
    struct holding *h = holding_of(cache, hash);
    struct pfs_block *old = NULL;

    pthread_mutex_lock(&shard->mu);
    assert(block->pins > 0);
    if (--block->pins == 0) {
        h->pinned--;
        lru_insert(h, block);
        old = spent && !block->hot ? evict_one(cache, h, block, NULL) : evict(cache, shard, h);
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

void pfs_block_cache_add_part(struct pfs_block_cache *cache, struct pfs_block *block, unsigned i,
                              unsigned char *data, uint32_t len)
{
    const uint64_t hash = block_hash(block->owner, block->block_no);
    struct shard *shard = shard_of(cache, hash);
    struct holding *h = holding_of(cache, hash);

    pthread_mutex_lock(&shard->mu);
    assert(block->pins > 0 && i < PFS_BLOCK_PARTS);
    if (!block->parts[i]) {
        count_out(shard, h, block);
        block->parts[i] = data;
        block->parts_len += len;
        count_in(shard, h, block);
        data = NULL;
    }
    pthread_mutex_unlock(&shard->mu);
    free(data);
}

void pfs_block_cache_drop(struct pfs_block_cache *cache, uint64_t owner, uint32_t n_blocks)
{
    for (struct shard *shard = cache->whole->shards; shard < cache->whole->shards + SHARDS;
         shard++) {
        struct pfs_block *old = NULL;

        pthread_mutex_lock(&shard->mu);
        for (uint32_t block_no = 0; block_no < n_blocks; block_no++) {
            const uint64_t hash = block_hash(owner, block_no);
            struct pfs_block **at;

            if (shard_of(cache, hash) != shard)
                continue;
            at = table_find(cache, shard, hash, owner, block_no);
            if (*at)
                old = take_out(shard, holding_of(cache, hash), at, old);
        }
        pthread_mutex_unlock(&shard->mu);
        free_chain(old);
    }
}

void pfs_block_cache_stats(struct pfs_block_cache *cache, struct pfs_block_cache_stats *out)
{
    *out = (struct pfs_block_cache_stats){0};
    for (int i = 0; i < SHARDS; i++) {
        struct shard *shard = &cache->whole->shards[i];

        pthread_mutex_lock(&shard->mu);
        out->hits += cache->holdings[i].hits;
        out->misses += cache->holdings[i].misses;
        out->bytes += cache->holdings[i].bytes;
        pthread_mutex_unlock(&shard->mu);
    }
}
