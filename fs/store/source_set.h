/* A source set: all sources of versions at one moment, newest first: the active memtable, frozen
 * memtables, and layers. Source sets are immutable; freezing, flushing and merging replace the
 * current one. When its last reader releases a source set, everything that only this set referred
 * to is freed. Private to fs/store. */
#ifndef PFS_STORE_SOURCE_SET_H
#define PFS_STORE_SOURCE_SET_H

#include <stdatomic.h>

#include "base/err.h"
#include "fs/store/layer/layers.h"
#include "fs/store/memtable.h"

/* A reference-counted memtable, which several source sets may contain. */
struct pfs_memtable_ref {
    atomic_uint refs;
    struct pfs_memtable *mt;
};

struct pfs_store;

struct pfs_source_set {
    atomic_uint refs;
    unsigned n_memtables, n_runs;
    struct pfs_layers *layers; /* the flushed data, older than the memtables */
    struct pfs_run **runs; /* the runs (run.h) of `layers`, newest first; for flushes and merges */
    /* The ancestor in which a search continues if these sources lack the key, and the LSN up to
     * which that ancestor is visible. NULL: there is nothing older. */
    struct pfs_store *below;
    pfs_lsn below_lsn;
    struct pfs_memtable_ref *memtables[];
};

/* Wrap a memtable, and take ownership of it. Returns NULL if out of memory; the caller then still
 * owns `mt`. */
struct pfs_memtable_ref *pfs_memtable_ref_create(struct pfs_memtable *mt);
void pfs_memtable_ref_put(struct pfs_memtable_ref *memtable);

/* Create a source set with one reference. Takes references on the memtables, and takes over layers.
 * Returns NULL if out of memory, or if layers is NULL. */
struct pfs_source_set *pfs_source_set_create(struct pfs_memtable_ref *const *memtables,
                                             unsigned n_memtables, struct pfs_layers *layers);
static inline struct pfs_source_set *pfs_source_set_get(struct pfs_source_set *sources)
{
    atomic_fetch_add(&sources->refs, 1);
    return sources;
}
void pfs_source_set_put(struct pfs_source_set *sources);

#endif
