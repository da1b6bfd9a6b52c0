/* Checks whether the files of a state contain pages that were lost to damage
 * (fs/store/layer/layer_damage.h). Threads: any. */
#ifndef PFS_TREE_LOST_PAGES_H
#define PFS_TREE_LOST_PAGES_H

#include "fs/store/store.h"
#include "fs/tree/ivalue.h"

/* Whether an unreadable page doesn't matter, because it is past the end of the file or a truncation
 * hides it. */
bool pfs_page_is_hidden(struct pfs_store *store, pfs_lsn lsn, uint64_t ino,
                        const struct pfs_ivalue *v, uint64_t block);

/* Find out whether any file has a lost page that is visible at `lsn`. Reads nothing unless the
 * layers have lost versions. Errors: those of reading. */
int pfs_tree_has_lost_pages(struct pfs_store *store, pfs_lsn lsn, bool *out) PFS_MUST_USE;

#endif
