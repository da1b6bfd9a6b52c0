/* Finds the *gaps* of a layer: the ranges of keys whose versions are damaged or lost. Threads:
 * any. */
#ifndef PFS_FS_STORE_LAYER_LAYER_GAPS_H
#define PFS_FS_STORE_LAYER_LAYER_GAPS_H

#include "fs/store/layer/run.h"

/* The versions of the keys in [first, end), from the beginning of the run up to an LSN. */
struct pfs_gap {
    struct pfs_key first, end;
    pfs_lsn upto;
    /* A repair keeps the versions after this LSN, which is less than `upto` if the layer has an
     * intact whole version above the lost one, on which merges may have rebased later deltas. */
    pfs_lsn top;
    /* True: the gap consists of unreadable blocks, and `upto` is the end of the run. False: the gap
     * is one key with a lost version, and `upto` is the end of the layer that a merge gave up. */
    bool is_damaged;
};

struct pfs_gaps {
    struct pfs_gap *at; /* heap; ascending and disjoint */
    size_t n;
    bool any_damaged;
};

/* Read a whole layer and list its gaps. A layer that is missing, or has no index, is a single gap.
 * The caller frees out->at, also after an error. Errors: PFS_EIO, PFS_ENOMEM, PFS_ECANCELED. */
int pfs_layer_find_gaps(const struct pfs_run_layer *layer, struct pfs_gaps *out) PFS_MUST_USE;

/* The next larger key. The largest possible key is returned unchanged. */
struct pfs_key pfs_key_after(struct pfs_key key);

#endif
