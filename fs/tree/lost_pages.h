/* Tells whether the files of a state show pages that merges have given up. Threads: any. */
#ifndef PFS_TREE_LOST_PAGES_H
#define PFS_TREE_LOST_PAGES_H

#include "fs/store/store.h"
#include "fs/tree/ivalue.h"

/* Whether a page that can't be read needn't be: it is past the end, or a truncation hides it. */
bool pfs_page_is_hidden(struct pfs_store *store, pfs_lsn lsn, uint64_t ino,
                        const struct pfs_ivalue *v, uint64_t block);

/* Find out whether a file has such a page at lsn. Reads nothing unless the layers have lost
 * versions. Errors: those of reading. */
int pfs_tree_has_lost_pages(struct pfs_store *store, pfs_lsn lsn, bool *out) PFS_MUST_USE;

#endif
