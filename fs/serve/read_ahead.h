/* Read-ahead of pages from a pageserver. Whoever reads the pages of a file in order gets the
 * following ones in the same call, and more each time. From then on the next calls are already
 * under way while the pages of one are read. The kernel reads a file with several requests at once,
 * so the order needn't be exact. Pages are kept for a while, for any reader, unless a scan has
 * passed them. Threads: any. */
#ifndef PFS_SERVE_READ_AHEAD_H
#define PFS_SERVE_READ_AHEAD_H

#include "fs/serve/page_fetch.h"

struct pfs_read_ahead;
struct pfs_page_batch; /* pages that arrived together */

/* For all branches of a volume; borrows the source. NULL: out of memory. */
struct pfs_read_ahead *pfs_read_ahead_create(const struct pfs_page_source *source);
/* Waits for calls that are under way: cancel them first. NULL is fine. */
void pfs_read_ahead_destroy(struct pfs_read_ahead *ra);

/* Get the version of a page that answers the query. If *batch isn't NULL afterwards, v->data points
 * into it until pfs_page_batch_put(). Errors: PFS_ENOENT, without a message: the page was never
 * written; those of calls. */
int pfs_read_ahead_page(struct pfs_read_ahead *ra, const struct pfs_page_query *query,
                        const struct pfs_key *key, struct pfs_version *v,
                        struct pfs_page_batch **batch) PFS_MUST_USE;
void pfs_page_batch_put(struct pfs_page_batch *batch);

#endif
