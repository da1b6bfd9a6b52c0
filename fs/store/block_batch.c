#include "fs/store/block_batch.h"

#include <assert.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "base/checksum.h"
#include "base/parallel.h"
#include "fs/store/layer_format.h"

#define BATCH_BYTES  (2 << 20)
#define THREAD_BYTES (256 << 10) /* less isn't worth starting a thread */
#define THREADS_MAX  (BATCH_BYTES / THREAD_BYTES)
#define BLOCKS_MAX   256

struct batched_block {
    uint32_t at, raw_len, stored_len; /* `at` is its offset in both buffers */
    uint64_t checksum;
};

struct pfs_block_batch {
    pfs_packed_block_cb *cb;
    void *ctx;
    ZSTD_CCtx *cctx[THREADS_MAX];
    unsigned n, bytes;
    atomic_uint next; /* the first block that no thread has taken */
    struct batched_block blocks[BLOCKS_MAX];
    unsigned char raw[BATCH_BYTES + PFS_LAYER_RAW_MAX], packed[BATCH_BYTES + PFS_LAYER_RAW_MAX];
};

struct pfs_block_batch *pfs_block_batch_create(pfs_packed_block_cb *cb, void *ctx)
{
    struct pfs_block_batch *batch = malloc(sizeof(*batch));

    if (!batch)
        return NULL;
    memset(batch, 0, offsetof(struct pfs_block_batch, blocks));
    batch->cb = cb;
    batch->ctx = ctx;
    return batch;
}

void pfs_block_batch_destroy(struct pfs_block_batch *batch)
{
    for (unsigned i = 0; batch && i < THREADS_MAX; i++)
        ZSTD_freeCCtx(batch->cctx[i]);
    free(batch);
}

static const void *stored(const struct pfs_block_batch *batch, const struct batched_block *b)
{
    return (b->stored_len < b->raw_len ? batch->packed : batch->raw) + b->at;
}

static int compress_blocks(void *arg, unsigned thread)
{
    struct pfs_block_batch *batch = arg;
    ZSTD_CCtx **cctx = &batch->cctx[thread];

    if (!*cctx && (*cctx = ZSTD_createCCtx()) == NULL)
        return pfs_fail(PFS_ENOMEM, "out of memory for compressing a layer");
    for (unsigned i; (i = batch->next++) < batch->n;) {
        struct batched_block *b = &batch->blocks[i];
        const size_t len =
            ZSTD_compressCCtx(*cctx, batch->packed + b->at, b->raw_len - b->raw_len / 16,
                              batch->raw + b->at, b->raw_len, PFS_LAYER_ZSTD_LEVEL);

        if (ZSTD_isError(len) && ZSTD_getErrorCode(len) != ZSTD_error_dstSize_tooSmall)
            return pfs_fail(PFS_ENOMEM, "cannot compress a block: %s", ZSTD_getErrorName(len));
        b->stored_len = ZSTD_isError(len) ? b->raw_len : (uint32_t)len;
        b->checksum = pfs_checksum(stored(batch, b), b->stored_len);
    }
    return 0;
}

static unsigned threads_for(unsigned bytes)
{
    cpu_set_t cpus;

    if (bytes < BATCH_BYTES / 2 || sched_getaffinity(0, sizeof(cpus), &cpus) != 0)
        return 1;
    return (unsigned)pfs_min64(bytes / THREAD_BYTES, (unsigned)CPU_COUNT(&cpus));
}

int pfs_block_batch_drain(struct pfs_block_batch *batch)
{
    const unsigned threads = threads_for(batch->bytes);
    int err;

    assert(threads <= THREADS_MAX);
    batch->next = 0;
    err = pfs_parallel(threads, threads, compress_blocks, batch);
    for (const struct batched_block *b = batch->blocks; b < batch->blocks + batch->n && !err; b++)
        err = batch->cb(batch->ctx, stored(batch, b), b->stored_len, b->checksum);
    batch->n = batch->bytes = 0;
    return err;
}

int pfs_block_batch_add(struct pfs_block_batch *batch, const void *raw, uint32_t len)
{
    assert(len >= PFS_LAYER_RAW_MIN && len <= PFS_LAYER_RAW_MAX);
    memcpy(batch->raw + batch->bytes, raw, len);
    batch->blocks[batch->n++] = (struct batched_block){.at = batch->bytes, .raw_len = len};
    batch->bytes += len;
    return batch->bytes >= BATCH_BYTES || batch->n == BLOCKS_MAX ? pfs_block_batch_drain(batch) : 0;
}
