/* Deltas: how a page differs from its previous version. A delta is a sequence of steps, applied in
 * order, so the concatenation of two deltas is also a delta. Numbers are little-endian.
 *
 *   range   off u16    | len u16   | len bytes
 *   moves   0xffff u16 | 6 * n u16 | n times: to u16 | from u16 | len u16
 *
 * Postgres rewrites the last page of its WAL with each commit, adding a little: that is a range.
 * Pruning a heap page, or inserting into an index page, shifts bytes: those are moves. All moves of
 * a step copy from the page as it was before the step. */
#ifndef PFS_STORE_DELTA_H
#define PFS_STORE_DELTA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* The depth of a page's newest version is an upper bound on the number of deltas from its store
 * that a read must apply, however merges store the page later. A delta is one deeper than its base,
 * and at this maximum depth the next version is written whole. So writers needn't know what merges
 * do. */
#define PFS_DELTA_DEPTH_MAX 16

/* The depth that is assigned to a page that is journaled whole only because its previous version
 * isn't quickly available. A merge has the previous version, and this nonzero depth allows it to
 * store the page as a delta (repack.h). */
#define PFS_DELTA_DEPTH_SPARE (PFS_DELTA_DEPTH_MAX / 2)

/* A chain of deltas also ends before a read would need more than PFS_DELTA_LAYERS_MAX layers, and
 * when its deltas add up to the size of PFS_DELTA_PAGES_MAX pages. */
#define PFS_DELTA_LAYERS_MAX 3
#define PFS_DELTA_PAGES_MAX  2

/* A writer whose layers are on a pageserver can't count the layers that a read needs. Instead, it
 * adds this to the depth of each base version from the pageserver, so a chain has at most four such
 * bases. */
#define PFS_DELTA_DEPTH_SERVED 3

/* Write the delta from `old_page` to `new_page` (`page_size` bytes each) to `out`. Returns the
 * length, or 0 if it would exceed `cap`. Equal pages give one empty range, so 0 always means that
 * the delta doesn't fit. */
size_t pfs_delta_encode(const void *old_page, const void *new_page, size_t page_size, void *out,
                        size_t cap);

/* Apply to a page in place. Errors: PFS_ECORRUPT, the page is then undefined. */
int pfs_delta_apply(void *page, size_t page_size, const void *delta, size_t len) PFS_MUST_USE;

#endif
