/* Collects blocks of a layer, and compresses them on several cores. Compression is the largest part
 * of a flush or a merge. The result doesn't depend on the number of cores. Threads: one per batch;
 * the helpers that it starts have its priority. Private to fs/store. */
#ifndef PFS_FS_STORE_LAYER_BLOCK_BATCH_H
#define PFS_FS_STORE_LAYER_BLOCK_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_block_batch;

/* Receives each block in order, compressed if that saves a sixteenth, and its checksum. */
typedef int pfs_packed_block_cb(void *ctx, const void *stored, uint32_t len, uint64_t checksum);

/* Create an empty batch. `style` has the layer's format flags (layer.h). Returns NULL if out of
 * memory. */
struct pfs_block_batch *pfs_block_batch_create(unsigned style, pfs_packed_block_cb *cb, void *ctx);
void pfs_block_batch_destroy(struct pfs_block_batch *batch);

/* Add a copy of a raw block, and drain the batch if it is full. Errors: PFS_ENOMEM; those of cb. */
int pfs_block_batch_add(struct pfs_block_batch *batch, const void *raw, uint32_t len) PFS_MUST_USE;
/* Compress all blocks, and pass them to the callback. Errors: those of pfs_block_batch_add(). */
int pfs_block_batch_drain(struct pfs_block_batch *batch) PFS_MUST_USE;

#endif
