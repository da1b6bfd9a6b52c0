/* A cache of recently written pages, so that the next write to one of them can be journaled as a
 * delta. Direct-mapped and bounded; other pages are looked for in the store
 * (pfs_store_delta_base()). All trees of a mount share one cache.
 *
 * The cache's key is (epoch, block). An *epoch* is a unique number that stands for one inode. The
 * inode gets a new epoch, which invalidates its cached pages, whenever its pages change other than
 * by a write. The caller holds the inode's mu, so no two threads use the same page at once. */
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

/* Replace a cached page by `new_page`, and encode the difference into `delta` (`cap` bytes).
 * Returns the delta's length, and sets *depth to the length of the new version's delta chain
 * (fs/store/delta.h). Returns 0 if the page isn't cached, the delta would exceed `cap`, or the
 * chain would be too long. The caller then journals the page whole; `new_page` is cached with depth
 * 0 if the page was cached before or `keep` is set. */
size_t pfs_recent_replace(struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block,
                          const void *new_page, bool keep, bool moves, void *delta, size_t cap,
                          uint8_t *depth);

/* Whether a page is cached. Another one may take its place at any time. */
bool pfs_recent_has(struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block);

/* Copy a page if it is cached. Returns whether it is. */
bool pfs_recent_get(struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block, void *page,
                    uint8_t *depth);

/* Cache a page that is in the store; depth is that of its newest version. */
void pfs_recent_put(struct pfs_recent_pages *recent, uint64_t epoch, uint64_t block,
                    const void *page, uint8_t depth);

#endif
