#include "fs/store/layer/block_batch.h"

#include <assert.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/parallel.h"
#include "fs/store/layer/block_packer.h"
#include "fs/store/layer/layer.h"

#define BATCH_BYTES  (2 << 20)
#define THREAD_BYTES (256 << 10) /* less isn't worth starting a thread */
#define THREADS_MAX  (BATCH_BYTES / THREAD_BYTES)
#define BLOCKS_MAX   PFS_PACKER_BLOCKS_MAX

/* Of zstd. Below 0 it leaves out Huffman coding, which is much of the time to decompress. */
#define USUAL_LEVEL 1
#define LIGHT_LEVEL (-1)

struct pfs_block_batch {
    pfs_packed_block_cb *cb;
    void *ctx;
    bool sliced;
    struct pfs_block_packer packer;
    ZSTD_CCtx *cctx[THREADS_MAX];
    unsigned n, bytes;
    atomic_uint next; /* the first block that no thread has taken */
    struct pfs_packing blocks[BLOCKS_MAX];
    uint64_t checksums[BLOCKS_MAX];
    unsigned char raw[BATCH_BYTES + PFS_LAYER_RAW_MAX], packed[BATCH_BYTES + PFS_LAYER_RAW_MAX];
};

struct pfs_block_batch *pfs_block_batch_create(unsigned style, pfs_packed_block_cb *cb, void *ctx)
{
    struct pfs_block_batch *batch = malloc(sizeof(*batch));

    if (!batch)
        return NULL;
    memset(batch, 0, offsetof(struct pfs_block_batch, blocks));
    batch->sliced = style & PFS_LAYER_SLICED;
    batch->packer.level = style & PFS_LAYER_LIGHT ? LIGHT_LEVEL : USUAL_LEVEL;
    batch->cb = cb;
    batch->ctx = ctx;
    return batch;
}

void pfs_block_batch_destroy(struct pfs_block_batch *batch)
{
    if (!batch)
        return;
    for (unsigned i = 0; i < THREADS_MAX; i++)
        ZSTD_freeCCtx(batch->cctx[i]);
    pfs_block_packer_release(&batch->packer);
    free(batch);
}

static const void *stored(const struct pfs_packing *b)
{
    return b->stored_len < b->raw_len ? b->packed : b->raw;
}

static int need_context(ZSTD_CCtx **cctx)
{
    if (!*cctx)
        *cctx = ZSTD_createCCtx();
    return *cctx ? 0 : pfs_fail(PFS_ENOMEM, "out of memory for compressing a layer");
}

static int compress_blocks(void *arg, unsigned thread)
{
    struct pfs_block_batch *batch = arg;
    int err = need_context(&batch->cctx[thread]);

    for (unsigned i; !err && (i = batch->next++) < batch->n;) {
        struct pfs_packing *b = &batch->blocks[i];

        err = pfs_block_packer_pack(&batch->packer, batch->cctx[thread], b);
        if (!err)
            batch->checksums[i] = pfs_checksum(stored(b), b->stored_len);
    }
    return err;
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
    err = need_context(&batch->cctx[0]);
    if (!err && batch->sliced)
        err = pfs_block_packer_plan(&batch->packer, batch->cctx[0], batch->blocks, batch->n);
    if (!err)
        err = pfs_parallel(threads, threads, compress_blocks, batch);
    for (unsigned i = 0; i < batch->n && !err; i++) {
        const struct pfs_packing *b = &batch->blocks[i];

        err = batch->cb(batch->ctx, stored(b), b->stored_len, batch->checksums[i]);
    }
    batch->n = batch->bytes = 0;
    return err;
}

int pfs_block_batch_add(struct pfs_block_batch *batch, const void *raw, uint32_t len)
{
    assert(len >= PFS_LAYER_RAW_MIN && len <= PFS_LAYER_RAW_MAX);
    memcpy(batch->raw + batch->bytes, raw, len);
    batch->blocks[batch->n++] = (struct pfs_packing){
        .raw = batch->raw + batch->bytes, .packed = batch->packed + batch->bytes, .raw_len = len};
    batch->bytes += len;
    return batch->bytes >= BATCH_BYTES || batch->n == BLOCKS_MAX ? pfs_block_batch_drain(batch) : 0;
}
