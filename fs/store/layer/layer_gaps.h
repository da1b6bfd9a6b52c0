/* Finds the *gaps* of a layer: the ranges of keys whose versions are in damaged blocks, or were
 * replaced by *lost versions*, the placeholders that a merge writes for such blocks
 * (layer_damage.h). Threads: any. */
#ifndef PFS_FS_STORE_LAYER_LAYER_GAPS_H
#define PFS_FS_STORE_LAYER_LAYER_GAPS_H

#include "fs/store/layer/run.h"

/* A gap covers the versions of the keys in [first, end), from the start of the layer's run up
 * to `upto`. */
struct pfs_gap {
    struct pfs_key first, end;
    pfs_lsn upto;
    /* A repair preserves the layer's versions after this LSN. It is less than `upto` if the layer
     * has an intact whole version that is newer than the lost one, because merges may have rebased
     * later deltas on that whole version. */
    pfs_lsn top;
    /* True: the gap consists of unreadable blocks, and `upto` is the end of the layer's run. False:
     * the gap is one key with a lost version, and `upto` is the end of the damaged run that a merge
     * has replaced. */
    bool is_damaged;
};

struct pfs_gaps {
    struct pfs_gap *at; /* heap; ascending and disjoint */
    size_t n;
    bool any_damaged;
};

/* Read a layer of a run, and list its gaps. A layer that is missing, or has no index, is a single
 * gap. The caller frees out->at, also after an error. Errors: PFS_EIO, PFS_ENOMEM,
 * PFS_ECANCELED. */
int pfs_layer_find_gaps(const struct pfs_run *run, unsigned index,
                        struct pfs_gaps *out) PFS_MUST_USE;

/* The next larger key. The largest possible key is returned unchanged. */
struct pfs_key pfs_key_after(struct pfs_key key);

#endif
