/* Fetches consecutive pages of a served branch: from this machine's disk cache (disk_pages.h) if
 * that has a valid copy, and otherwise from a pageserver.
 *
 * Invariant: a page from the disk has the length and the checksum that a pageserver has given, in
 * the life of this process, for a version that satisfies the query (struct pfs_page_query). One
 * call asks for the checksums of the wanted pages that have a copy, and for the data of the others.
 * In an extent (an aligned group of PFS_EXTENT_PAGES pages) that is read often, it asks for the
 * checksums of all copies. A second call is needed only for copies that turn out to be wrong.
 * Threads: any. */
#ifndef PFS_SERVE_PAGE_FETCH_H
#define PFS_SERVE_PAGE_FETCH_H

#include "fs/serve/calls.h"
#include "fs/serve/disk_pages.h"
#include "fs/serve/page_index.h"

struct pfs_page_source { /* all is borrowed */
    struct pfs_caller *caller;
    struct pfs_disk_pages *disk;  /* NULL: there are no copies */
    struct pfs_page_index *index; /* used with `disk`: the known checksums of pages */
    uint64_t mac_key; /* used with `disk`: the random, secret key of the checksums (page_mac.h) */
    /* The pages of one call lie within an aligned group of this many pages. Must divide
     * PFS_EXTENT_PAGES. */
    unsigned most;
};

/* The buffers that hold the data of fetched pages. All zeros at first. */
struct pfs_page_memory {
    void *from_disk;
    void *answers[2];
};
void pfs_page_memory_release(struct pfs_page_memory *memory);

/* Get n pages, beginning with `first`; a page that was never written is returned as a deletion with
 * LSN 0. The caller releases `memory`, also after an error. Errors: those of calls; PFS_ENOMEM. */
int pfs_page_fetch(const struct pfs_page_source *source, const struct pfs_page_query *query,
                   const struct pfs_key *first, unsigned n, struct pfs_version *pages,
                   struct pfs_page_memory *memory) PFS_MUST_USE;

#endif
