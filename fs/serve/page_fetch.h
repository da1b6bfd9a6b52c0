/* Gets successive pages of a served branch: from this machine's disk where that has the right
 * bytes, and the others from a pageserver.
 *
 * Invariant: a page from the disk has the length and the checksum that a pageserver has given, in
 * the life of this process, for a version that answers the query. One call asks for the checksums
 * of the wanted pages that have a copy, and for the data of the others. In an extent that is read
 * often, it asks for the checksums of all copies. A second call is needed only for copies that turn
 * out to be wrong. Threads: any. */
#ifndef PFS_SERVE_PAGE_FETCH_H
#define PFS_SERVE_PAGE_FETCH_H

#include "fs/serve/calls.h"
#include "fs/serve/disk_pages.h"
#include "fs/serve/page_index.h"

struct pfs_page_source { /* all is borrowed */
    struct pfs_caller *caller;
    struct pfs_disk_pages *disk;  /* NULL: there are no copies */
    struct pfs_page_index *index; /* with disk */
    uint64_t mac_key;             /* with disk: random, and secret (page_mac.h) */
    /* The pages of one call lie within an aligned group of this many pages. Must divide
     * PFS_EXTENT_PAGES. */
    unsigned most;
};

/* What the data of fetched pages point into. All zeros at first. */
struct pfs_page_memory {
    void *from_disk;
    void *answers[2];
};
void pfs_page_memory_release(struct pfs_page_memory *memory);

/* Get n pages, beginning with `first`; one that was never written is a delete with LSN 0. Release
 * the memory also after an error. Errors: those of calls; PFS_ENOMEM. */
int pfs_page_fetch(const struct pfs_page_source *source, const struct pfs_page_query *query,
                   const struct pfs_key *first, unsigned n, struct pfs_version *pages,
                   struct pfs_page_memory *memory) PFS_MUST_USE;

#endif
