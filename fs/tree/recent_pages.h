/* A cache of recently written pages, so that the next write to one of them can be journaled as a
 * delta. Direct-mapped and bounded; other pages are looked for in the store
 * (pfs_store_delta_base()). All trees of a mount share one cache.
 *
 * The cache's key is (epoch, block). An *epoch* is a unique number that stands for one inode. The
 * inode gets a new epoch, which invalidates its cached pages, whenever its pages change other than
 * by a write. Whoever changes the cache holds the inode's mu; anybody may read it. */
#ifndef PFS_TREE_RECENT_PAGES_H
#define PFS_TREE_RECENT_PAGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define PFS_RECENT_BYTES ((size_t)16 << 20) /* per mount; allocated as pages come in */

struct pfs_recent_pages;

/* Create a cache with as many slots as fit in `bytes`, at least 64. */
int pfs_recent_create(size_t bytes, uint32_t page_size, struct pfs_recent_pages **out) PFS_MUST_USE;
void pfs_recent_destroy(struct pfs_recent_pages *recent);

/* A new, unique epoch. */
uint64_t pfs_recent_epoch(struct pfs_recent_pages *recent);

struct pfs_recent_delta {
    void *out; /* a buffer of `cap` bytes */
    size_t cap;
    /* The results. The length is 0 if the page must be journaled whole, because the delta would
     * exceed `cap`, or the chain of deltas would be too long (fs/store/delta.h). */
    size_t len;
    uint8_t depth; /* of the new version */
};

/* Encode how `new_page` differs from the cached page. Returns whether the page is cached. */
bool pfs_recent_delta(struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block,
                      const void *new_page, struct pfs_recent_delta *delta);

/* Report that a write of the page was committed. This replaces the page if it is cached. With
 * `keep`, it is cached in any case. */
void pfs_recent_written(struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block,
                        const void *page, uint8_t depth, bool keep);

/* A number that changes with each pfs_recent_written() of this page, and of a few others. If it was
 * read before the page, and is still the same under the inode's mu, no write has changed the page
 * since. */
uint64_t pfs_recent_writes(const struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block);

/* Copy a page if it is cached. Returns whether it is. */
bool pfs_recent_get(struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block, void *page,
                    uint8_t *depth);

/* Cache a page that is in the store; depth is that of its newest version. */
void pfs_recent_put(struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block,
                    const void *page, uint8_t depth);

#endif
