/* Caches the version and checksum that the pageserver has reported for each page, so that the
 * page's copy on this machine's disk can be used without a call to the pageserver. The index is
 * only in memory, and bounded; it may evict any entry at any time. Threads: any. */
#ifndef PFS_SERVE_PAGE_INDEX_H
#define PFS_SERVE_PAGE_INDEX_H

#include <stdbool.h>

#include "fs/serve/page_mac.h"
#include "fs/store/memtable.h"
#include "fs/store/version.h"

#define PFS_EXTENT_PAGES 64 /* an extent is an aligned group of this many pages of a file */

/* The branch and LSN at which a reader wants pages. */
struct pfs_page_query {
    uint32_t branch;
    /* An invalidation counter: entries that were recorded with another value are ignored
     * (served_layers.c). */
    uint32_t era;
    pfs_lsn lsn;
    /* At most lsn. The reader has every version in (floor, lsn] locally, and prefers these to any
     * version from the pageserver. So the newest version at any LSN in [floor, lsn] is a valid
     * answer. */
    pfs_lsn floor;
};

/* A version of a page, without its data. */
struct pfs_page_digest {
    pfs_lsn lsn;
    pfs_lsn newest_at; /* it was the newest version at this LSN; 0: nothing is known */
    uint8_t sum[PFS_PAGE_MAC_BYTES]; /* of its len bytes */
    uint32_t len;
    uint8_t kind, depth;
};

struct pfs_page_index;

/* NULL: out of memory. */
struct pfs_page_index *pfs_page_index_create(void);
void pfs_page_index_destroy(struct pfs_page_index *index); /* NULL is fine */

/* Look up n pages of one extent, beginning with `first`. Returns a bit for each page that has a
 * digest valid for the query; these digests are stored in out[]. */
uint64_t pfs_page_index_get(struct pfs_page_index *index, const struct pfs_page_query *query,
                            const struct pfs_key *first, unsigned n, struct pfs_page_digest *out);
/* Remember digests[i] for the page first + i, for each bit i of `which`. They are in one extent. */
void pfs_page_index_put(struct pfs_page_index *index, const struct pfs_page_query *query,
                        const struct pfs_key *first, uint64_t which,
                        const struct pfs_page_digest *digests);
/* Record that the versions which a memtable hasn't replaced are still the newest at `end`. The
 * memtable must have all of the branch's versions from its start to `end`, and they must be
 * committed. */
void pfs_page_index_advance(struct pfs_page_index *index, uint32_t branch,
                            const struct pfs_memtable *mt, pfs_lsn end);

#endif
