/* Writes a memtable to a layer. */
#ifndef PFS_STORE_MEMTABLE_WRITE_H
#define PFS_STORE_MEMTABLE_WRITE_H

#include "fs/store/layer/layer.h"
#include "fs/store/memtable.h"

/* Gets the data of a version, which must stay valid until the next call. */
typedef int pfs_payload_cb(void *ctx, const struct pfs_mem_version *v, const void **out);

/* Add the memtable's versions, and the end LSNs of its journal records (record_ends.h), to `w` in
 * the order of their keys.
 * Errors: those of the callback and the writer. */
int pfs_memtable_write(const struct pfs_memtable *mt, pfs_payload_cb *payload, void *ctx,
                       struct pfs_layer_writer *w) PFS_MUST_USE;

#endif
