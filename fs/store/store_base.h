/* Finds the version of a page that a new one can be journaled as a delta to.
 *
 * Only the active memtable is searched, and a version counts only if all that it consists of is in
 * there. So a writer reads nothing but the newest part of the local journal, and never waits for a
 * layer, an object store or a pageserver. And each such delta is flushed to the same layer as its
 * base, so a later read needs one layer, as it does for a whole page. (Unless the memtable is
 * frozen before the delta is committed, or a pageserver flushes early: then it needs two.) */
#ifndef PFS_STORE_STORE_BASE_H
#define PFS_STORE_STORE_BASE_H

#include "fs/store/store.h"

/* Read the newest version of a page into the first half of `work`, which has room for two pages.
 * Returns false if it isn't at hand, can't be read, or shouldn't get another delta; the caller then
 * journals the page whole. The tree applies truncations. Threads: any; the caller keeps others from
 * writing the page. */
bool pfs_store_delta_base(struct pfs_store *store, uint64_t ino, uint64_t block, void *work,
                          struct pfs_page_version *version_out);

#endif
