/* A queue of updates to a mount's disk cache of pages (disk_pages.h), in which neighbouring pages
 * share a *chunk*. One thread applies them in order, so that nobody else waits for a write to that
 * disk. The queue is bounded: what doesn't fit is refused. Threads: any. */
#ifndef PFS_SERVE_COPY_QUEUE_H
#define PFS_SERVE_COPY_QUEUE_H

#include "objstore/cache.h"

/* The queue's capacity; each job counts as at least one page. */
#define PFS_COPY_QUEUE_BYTES (UINT32_C(16) << 20)

enum pfs_copy_action {
    PFS_COPY_PUT, /* write `bytes` into the chunk at offset `at` */
    /* Apply `bytes`, a delta (fs/store/delta.h), to the page at `at`, if that page is cached. */
    PFS_COPY_PATCH,
    /* Record a hit, which protects the chunk from eviction (pfs_obj_cache_credit()). */
    PFS_COPY_CREDIT,
    /* Empty the cache if the disk is nearly full (pfs_obj_cache_clear_if_disk_full()). */
    PFS_COPY_GIVE_WAY,
};

struct pfs_copy_job {
    struct pfs_copy_job *next;
    enum pfs_copy_action action;
    struct pfs_obj_key chunk;
    uint32_t at, len;
    unsigned char bytes[];
};

struct pfs_copy_queue;

/* Borrows the cache. NULL: out of memory. */
struct pfs_copy_queue *pfs_copy_queue_create(struct pfs_obj_cache *cache, uint32_t page_size);
/* Waits until all jobs are done. NULL is fine. */
void pfs_copy_queue_destroy(struct pfs_copy_queue *q);

/* Create a job with a buffer of len bytes, which the caller fills and submits. NULL: the queue is
 * full, or memory is short. */
struct pfs_copy_job *pfs_copy_queue_begin(struct pfs_copy_queue *q, enum pfs_copy_action action,
                                          const struct pfs_obj_key *chunk, uint32_t at,
                                          uint32_t len);
/* Queue a job, and take ownership of it. `job` may be NULL. */
void pfs_copy_queue_submit(struct pfs_copy_queue *q, struct pfs_copy_job *job);
/* Whether the queue is more than half full. Callers that can wait should then do so, to leave the
 * remaining capacity to those that can't. */
bool pfs_copy_queue_is_busy(const struct pfs_copy_queue *q);

#endif
