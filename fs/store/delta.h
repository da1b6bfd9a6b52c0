/* Deltas: the ranges of a page that differ from its previous version.
 *
 *   a sequence of ranges, ascending, not touching:  off u16 | len u16 | len bytes
 *
 * Postgres rewrites the last page of its WAL with each commit, adding a little. As deltas this
 * costs hundreds of bytes per commit instead of 8 KiB. */
#ifndef PFS_STORE_DELTA_H
#define PFS_STORE_DELTA_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* The depth of a page's newest version is a promise: reading it takes at most so many deltas of its
 * store, however merges store it later. A delta is one deeper than its base, and at this depth the
 * next version is written whole. So writers needn't know what merges do. */
#define PFS_DELTA_DEPTH_MAX 16

/* The depth of a page that is journaled whole only because its previous version isn't at hand. It
 * lets merges, which have that version, store the difference after all (repack.h). */
#define PFS_DELTA_DEPTH_SPARE (PFS_DELTA_DEPTH_MAX / 2)

/* Write the ranges in which new_page differs from old_page (page_size bytes each) to out. Returns
 * the length, or 0 if it would exceed cap. Equal pages give one empty range, so the length is 0
 * only in that case. */
size_t pfs_delta_encode(const void *old_page, const void *new_page, size_t page_size, void *out,
                        size_t cap);

/* Apply to a page in place. Errors: PFS_ECORRUPT, the page is then undefined. */
int pfs_delta_apply(void *page, size_t page_size, const void *delta, size_t len) PFS_MUST_USE;

#endif
