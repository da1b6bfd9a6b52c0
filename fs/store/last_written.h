/* An upper bound of the LSN at which each page was last written, in a fixed amount of memory. With
 * it, what a served writer knows about a page outlives the memtables that didn't change that page.
 * Threads: one notes, any ask. */
#ifndef PFS_FS_STORE_LAST_WRITTEN_H
#define PFS_FS_STORE_LAST_WRITTEN_H

#include "fs/store/memtable.h"

struct pfs_last_written;

/* Any page may have been written up to `since`. Release it with free(). NULL: out of memory. */
struct pfs_last_written *pfs_last_written_create(pfs_lsn since);

/* Record the pages of a memtable. It may be noted again when it has grown. */
void pfs_last_written_note(struct pfs_last_written *table, const struct pfs_memtable *mt);

/* No memtable that was noted has a later version of the page. At least `since`. */
pfs_lsn pfs_last_written_of(const struct pfs_last_written *table, const struct pfs_key *page);

#endif
