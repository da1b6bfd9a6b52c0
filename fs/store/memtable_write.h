/* Writes a memtable to layers. */
#ifndef PFS_STORE_MEMTABLE_WRITE_H
#define PFS_STORE_MEMTABLE_WRITE_H

#include "fs/store/layer/layer.h"
#include "fs/store/memtable.h"

/* Add the memtable's versions from `first` on to `w`, up to but without `end`. If `end` is NULL,
 * add all the rest, and the end LSNs of the memtable's journal records (record_ends.h); otherwise
 * `end` must not lie after these. The writer must have sources, each of which is a struct
 * pfs_mem_version. Errors: those of the writer. */
int pfs_memtable_write(const struct pfs_memtable *mt, const struct pfs_mem_version *first,
                       const struct pfs_mem_version *end, struct pfs_layer_writer *w) PFS_MUST_USE;

#endif
