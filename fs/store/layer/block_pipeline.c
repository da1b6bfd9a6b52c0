#include "fs/store/layer/block_pipeline.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/parallel.h"
#include "base/thread.h"
#include "fs/store/layer/block_packer.h"
#include "fs/store/layer/layer.h"

#define BATCH_BYTES (2 << 20)
#define BLOCKS_MAX  PFS_PACKER_BLOCKS_MAX

/* Of zstd. Below 0 it leaves out Huffman coding, which is much of the time to decompress. */
#define USUAL_LEVEL 1
#define LIGHT_LEVEL (-1)

struct batch {
    struct pfs_block_pipeline *pipeline;
    uint64_t number; /* counts the batches of the layer */
    pthread_t thread;
    bool has_thread; /* until that is joined, only that thread uses the fields below */
    int err;
    char why[1024];
    ZSTD_CCtx *cctx;
    struct pfs_block_packer packer; /* a copy of the pipeline's, as it was after the batch's turn */
    unsigned n, bytes;
    struct pfs_packing blocks[BLOCKS_MAX];
    uint64_t checksums[BLOCKS_MAX];
    unsigned char raw[BATCH_BYTES + PFS_LAYER_RAW_MAX], packed[BATCH_BYTES + PFS_LAYER_RAW_MAX];
};

struct pfs_block_pipeline {
    struct pfs_block_pipeline_config config;
    /* A ring of batches, allocated when they are first used. The batches with the numbers in
     * [taken, started) are being compressed, or wait for `take`; the next one is being filled. */
    struct batch *ring[PFS_PARALLEL_MAX + 1];
    unsigned ring_size;
    uint64_t taken, started;

    pthread_mutex_t mu;
    pthread_cond_t turn_over;
    uint64_t turn;                  /* guarded by mu: the batch that may use the packer */
    struct pfs_block_packer packer; /* has the layer's dictionaries */
};

/* --- one batch, in any thread ----------------------------------------------------------------- */

static const void *stored(const struct pfs_packing *b)
{
    return b->stored_len < b->raw_len ? b->packed : b->raw;
}

/* Choose the forms of the blocks, unless `err` is set. A batch that has failed takes its turn, too,
 * because the later ones wait for that. */
static int take_turn(struct batch *batch, int err)
{
    struct pfs_block_pipeline *p = batch->pipeline;

    pthread_mutex_lock(&p->mu);
    while (p->turn != batch->number)
        pthread_cond_wait(&p->turn_over, &p->mu);
    pthread_mutex_unlock(&p->mu);
    if (!err && !(p->config.style & PFS_LAYER_UNSLICED))
        err = pfs_block_packer_plan(&p->packer, batch->cctx, batch->blocks, batch->n);
    if (!err)
        err = pfs_block_packer_copy(&p->packer, &batch->packer);
    pthread_mutex_lock(&p->mu);
    p->turn++;
    pthread_cond_broadcast(&p->turn_over);
    pthread_mutex_unlock(&p->mu);
    return err;
}

static void *compress(void *arg)
{
    struct batch *batch = arg;
    const struct pfs_block_pipeline_config *config = &batch->pipeline->config;
    unsigned char *raw = batch->raw;
    int err = 0;

    for (unsigned i = 0; i < batch->n && !err; raw += batch->blocks[i++].raw_len)
        err = config->fill(config->ctx, raw, batch->blocks[i].raw_len);
    err = take_turn(batch, err);
    for (unsigned i = 0; i < batch->n && !err; i++) {
        struct pfs_packing *b = &batch->blocks[i];

        err = pfs_block_packer_pack(&batch->packer, batch->cctx, b);
        if (!err)
            batch->checksums[i] = pfs_checksum(stored(b), b->stored_len);
    }
    batch->err = err;
    if (err)
        snprintf(batch->why, sizeof(batch->why), "%s", pfs_err_message());
    return NULL;
}

/* --- the ring, in the caller's thread --------------------------------------------------------- */

static void join(struct batch *batch)
{
    if (batch->has_thread)
        pthread_join(batch->thread, NULL);
    batch->has_thread = false;
}

static void destroy_batch(struct batch *batch)
{
    if (!batch)
        return;
    join(batch);
    ZSTD_freeCCtx(batch->cctx);
    pfs_block_packer_release(&batch->packer);
    free(batch);
}

static struct batch *create_batch(struct pfs_block_pipeline *p)
{
    struct batch *batch = malloc(sizeof(*batch));

    if (!batch)
        return NULL;
    memset(batch, 0, offsetof(struct batch, blocks));
    batch->pipeline = p;
    batch->cctx = ZSTD_createCCtx();
    if (batch->cctx)
        return batch;
    free(batch);
    return NULL;
}

static struct batch **place_of(struct pfs_block_pipeline *p, uint64_t number)
{
    return &p->ring[number % p->ring_size];
}

/* Compress the batch that is being filled. If no thread can be started, the caller does it. */
static void start(struct pfs_block_pipeline *p, bool in_background)
{
    struct batch *batch = *place_of(p, p->started);

    batch->number = p->started++;
    batch->has_thread =
        in_background && pfs_thread_start(&batch->thread, "compress", compress, batch) == 0;
    if (!batch->has_thread)
        (void)compress(batch);
}

static int take_oldest(struct pfs_block_pipeline *p)
{
    struct batch *batch = *place_of(p, p->taken++);
    int err;

    join(batch);
    err = batch->err ? pfs_fail(batch->err, "%s", batch->why) : 0;
    for (unsigned i = 0; i < batch->n && !err; i++) {
        const struct pfs_packing *b = &batch->blocks[i];

        err = p->config.take(p->config.ctx, stored(b), b->stored_len, batch->checksums[i]);
    }
    batch->n = batch->bytes = 0;
    return err;
}

int pfs_block_pipeline_add(struct pfs_block_pipeline *p, const void *raw, uint32_t len)
{
    struct batch **place = place_of(p, p->started), *batch;

    assert(len >= PFS_LAYER_RAW_MIN && len <= PFS_LAYER_RAW_MAX);
    if (!*place)
        *place = create_batch(p);
    batch = *place;
    if (!batch)
        return pfs_fail(PFS_ENOMEM, "out of memory for compressing a layer");
    memcpy(batch->raw + batch->bytes, raw, len);
    batch->blocks[batch->n++] = (struct pfs_packing){
        .raw = batch->raw + batch->bytes, .packed = batch->packed + batch->bytes, .raw_len = len};
    batch->bytes += len;
    if (batch->bytes < BATCH_BYTES && batch->n < BLOCKS_MAX)
        return 0;
    start(p, p->ring_size > 1);
    return p->started - p->taken == p->ring_size ? take_oldest(p) : 0;
}

int pfs_block_pipeline_drain(struct pfs_block_pipeline *p)
{
    const struct batch *last = *place_of(p, p->started);
    int err = 0;

    if (last && last->n > 0)
        start(p, false);
    while (!err && p->taken < p->started)
        err = take_oldest(p);
    return err;
}

void pfs_block_pipeline_set_threads(struct pfs_block_pipeline *p, unsigned threads)
{
    assert(!p->ring[0] && threads >= 1 && threads <= PFS_PARALLEL_MAX);
    /* One more batch keeps all threads busy while the caller writes the oldest one. */
    p->ring_size = threads > 1 ? threads + 1 : 1;
}

struct pfs_block_pipeline *pfs_block_pipeline_create(const struct pfs_block_pipeline_config *config)
{
    struct pfs_block_pipeline *p = calloc(1, sizeof(*p));

    if (!p)
        return NULL;
    p->config = *config;
    p->packer.level = config->style & PFS_LAYER_LIGHT ? LIGHT_LEVEL : USUAL_LEVEL;
    pthread_mutex_init(&p->mu, NULL);
    pthread_cond_init(&p->turn_over, NULL);
    pfs_block_pipeline_set_threads(p, pfs_parallel_cpus());
    return p;
}

void pfs_block_pipeline_destroy(struct pfs_block_pipeline *p)
{
    if (!p)
        return;
    for (unsigned i = 0; i < p->ring_size; i++)
        destroy_batch(p->ring[i]);
    pfs_block_packer_release(&p->packer);
    pthread_mutex_destroy(&p->mu);
    pthread_cond_destroy(&p->turn_over);
    free(p);
}
