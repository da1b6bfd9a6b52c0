/* Read-ahead of pages from a pageserver. When a file is read sequentially, each call to the
 * pageserver also fetches the following pages, in growing batches. The next calls are then sent
 * while the current batch is still being read. The kernel reads a file with several requests at
 * once, so the order needn't be exact. Fetched pages are cached for a while, for any reader, unless
 * a sequential scan has passed them. Threads: any. */
#ifndef PFS_SERVE_READ_AHEAD_H
#define PFS_SERVE_READ_AHEAD_H

#include "fs/serve/page_fetch.h"

struct pfs_read_ahead;
struct pfs_page_batch; /* pages that arrived together */

/* Create the read-ahead state for all branches of a volume; borrows `source`. Returns NULL if out
 * of memory. */
struct pfs_read_ahead *pfs_read_ahead_create(const struct pfs_page_source *source);
/* Waits for calls that are under way: cancel them first. NULL is fine. */
void pfs_read_ahead_destroy(struct pfs_read_ahead *ra);

/* Get the version of a page at the query's branch and LSN. If *batch isn't NULL afterwards, v->data
 * points into it until pfs_page_batch_put(). Errors: PFS_ENOENT, without a message: the page was
 * never written; those of calls. */
int pfs_read_ahead_page(struct pfs_read_ahead *ra, const struct pfs_page_query *query,
                        const struct pfs_key *key, struct pfs_version *v,
                        struct pfs_page_batch **batch) PFS_MUST_USE;
void pfs_page_batch_put(struct pfs_page_batch *batch);

#endif
