/* An arena allocator for records that point to each other, and are all freed together. A zeroed
 * pool is empty. Threads: one at a time. */
#ifndef PFS_APPS_REHEARSE_MEMORY_POOL_H
#define PFS_APPS_REHEARSE_MEMORY_POOL_H

#include <stdbool.h>
#include <stddef.h>

struct pfs_memory_pool {
    struct pfs_pool_block *blocks;
    bool has_failed; /* an allocation has failed; the owner checks this once, at the end */
};

/* Allocate zeroed memory. Returns NULL if out of memory. */
void *pfs_memory_pool_alloc(struct pfs_memory_pool *pool, size_t size);
/* A copy of a string; "" if there is no memory. */
const char *pfs_memory_pool_copy(struct pfs_memory_pool *pool, const char *text);
/* Copy a string for a report. Text that isn't UTF-8 is escaped, as by pfs_json_text(). */
const char *pfs_memory_pool_utf8(struct pfs_memory_pool *pool, const char *text);
/* Free all that came from the pool. */
void pfs_memory_pool_release(struct pfs_memory_pool *pool);

#endif
