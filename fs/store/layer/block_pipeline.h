/* Compresses the blocks of a layer on several cores, while the caller goes on to the next blocks.
 *
 * Blocks are collected in batches. A full batch gets a thread, which reads the data that the blocks
 * still lack, chooses how to compress them, and compresses them. The choice depends on the earlier
 * batches, so the threads take turns for it. The result doesn't depend on the number of threads.
 *
 * Threads: one per pipeline; the helpers that it starts have its priority. Private to fs/store. */
#ifndef PFS_FS_STORE_LAYER_BLOCK_PIPELINE_H
#define PFS_FS_STORE_LAYER_BLOCK_PIPELINE_H

#include <stdint.h>

#include "base/err.h"

struct pfs_block_pipeline;

struct pfs_block_pipeline_config {
    unsigned style; /* the layer's format flags (layer.h) */
    /* Completes a raw block in place. It is called in any thread, for several blocks at once. */
    int (*fill)(void *ctx, unsigned char *raw, uint32_t len);
    /* Receives each block in order, in the caller's thread: compressed if that saves a sixteenth,
     * and with its checksum. */
    int (*take)(void *ctx, const void *stored, uint32_t len, uint64_t checksum);
    void *ctx;
};

/* Create an empty pipeline, with a thread for each CPU. Returns NULL if out of memory. */
struct pfs_block_pipeline *
pfs_block_pipeline_create(const struct pfs_block_pipeline_config *config);
/* Waits for the helpers, and discards their blocks. */
void pfs_block_pipeline_destroy(struct pfs_block_pipeline *pipeline);

/* Set the number of threads, before the first block. With 1, the caller does all the work. */
void pfs_block_pipeline_set_threads(struct pfs_block_pipeline *pipeline, unsigned threads);

/* Add a copy of a raw block. Errors: PFS_ENOMEM, and those of the callbacks, also for earlier
 * blocks. After an error the pipeline can only be destroyed. */
int pfs_block_pipeline_add(struct pfs_block_pipeline *pipeline, const void *raw,
                           uint32_t len) PFS_MUST_USE;
/* Pass all remaining blocks to `take`. Errors: those of pfs_block_pipeline_add(). */
int pfs_block_pipeline_drain(struct pfs_block_pipeline *pipeline) PFS_MUST_USE;

#endif
