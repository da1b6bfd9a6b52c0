/* A run: layers with disjoint key ranges that together have all versions of the LSNs (from, to]. A
 * flush creates a run, and a merge creates one from several runs. Finding a key in a run takes at
 * most one layer. A layer that a merge has kept has fewer LSNs in its footer, but stands for all of
 * the run's. Immutable; shared by the source sets (source_set.h) that refer to it. Private to
 * fs/store. */
#ifndef PFS_FS_STORE_LAYER_RUN_H
#define PFS_FS_STORE_LAYER_RUN_H

#include <stdatomic.h>

#include "fs/store/layer/layer.h"

struct pfs_run_layer {
    uint64_t number; /* determines the file's name */
    struct pfs_key first, last;
    struct pfs_lost_range lost;
    struct pfs_layer *layer;
};

struct pfs_run {
    atomic_uint refs;
    _Atomic uint64_t read_debt;     /* extra read cost that a merge would save (read_debt.h) */
    _Atomic uint64_t versions_seen; /* versions in memtables when `read_debt` was last updated */
    pfs_lsn from, to;
    uint64_t raw_bytes, versions, size_bytes; /* totals of its layers, in a store's run */
    bool has_lost;                            /* one of its layers has lost pages */
    unsigned n;                               /* number of layers; 0: everything was collected */
    struct pfs_run_layer layers[];
};

/* Create an empty run with capacity for n layers, and one reference. NULL: out of memory. */
struct pfs_run *pfs_run_create(pfs_lsn from, pfs_lsn to, unsigned n);
struct pfs_run *pfs_run_get(struct pfs_run *run); /* takes a reference */
/* Drops a reference; the last one closes the layers. */
void pfs_run_put(struct pfs_run *run);

/* The index of the first layer that doesn't end before the key; run->n if there is none. */
unsigned pfs_run_seek(const struct pfs_run *run, const struct pfs_key *key);
/* The only layer that may have the key, or NULL. */
const struct pfs_run_layer *pfs_run_layer_of(const struct pfs_run *run, const struct pfs_key *key);
struct pfs_layer *pfs_run_find(const struct pfs_run *run, const struct pfs_key *key);

/* Whether the run has a key in [first, end). Reads at most two blocks. Errors: those of layer
 * cursors. */
int pfs_run_has_keys(const struct pfs_run *run, const struct pfs_key *first,
                     const struct pfs_key *end, bool *out) PFS_MUST_USE;

/* Compute the run's totals, after all layers were added. They are cached because reads and writes
 * need them often. */
void pfs_run_add_up(struct pfs_run *run);

/* A position in a run, like a pfs_layer_cursor in a layer. */
struct pfs_run_cursor {
    const struct pfs_run *run; /* borrowed */
    unsigned i;                /* index of the layer that `in` is in */
    bool uncached;
    const struct pfs_extents *extents; /* for `in`; may be set before the first seek */
    /* May be set before the first seek: layers that begin after this key aren't entered, since that
     * may take requests. Type 0: there is no such limit. */
    struct pfs_key limit;
    struct pfs_layer_cursor in;
};

/* Initialize a cursor. With `uncached` it bypasses the block cache, for reading a run from
 * beginning to end. */
void pfs_run_cursor_init(struct pfs_run_cursor *cur, const struct pfs_run *run, bool uncached);
static inline bool pfs_run_cursor_valid(const struct pfs_run_cursor *cur)
{
    return cur->in.valid;
}
/* Move to the first version at or after (key, lsn); move to the next one. Errors: those of layer
 * cursors. */
int pfs_run_cursor_seek(struct pfs_run_cursor *cur, const struct pfs_key *key,
                        pfs_lsn lsn) PFS_MUST_USE;
int pfs_run_cursor_next(struct pfs_run_cursor *cur) PFS_MUST_USE;
void pfs_run_cursor_release(struct pfs_run_cursor *cur);

#endif
