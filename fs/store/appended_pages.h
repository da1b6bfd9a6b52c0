/* Finds the pages of a memtable that were *appended*: written in a long sequence without gaps, as a
 * load writes its tables and its WAL. No other run is likely to have keys between them. So a flush
 * gives each such sequence a layer of its own, which merges can keep as it is (merge_plan.h).
 *
 * This only decides where layers begin. A merge checks for itself whether a layer overlaps others.
 * Private to fs/store. */
#ifndef PFS_FS_STORE_APPENDED_PAGES_H
#define PFS_FS_STORE_APPENDED_PAGES_H

#include "fs/store/layer/run.h"
#include "fs/store/memtable.h"

struct pfs_appended_search {
    const struct pfs_run *previous; /* the newest run before the memtable, or NULL */
    uint64_t min_bytes;             /* shorter sequences don't count */
};

/* Find the first sequence at or after `from`, the newest version of a key. Returns the sequence's
 * first version, or NULL. *end_out is the version after the sequence, and never NULL. */
const struct pfs_mem_version *pfs_appended_find(const struct pfs_appended_search *search,
                                                const struct pfs_mem_version *from,
                                                const struct pfs_mem_version **end_out);

#endif
