/* Plans a merge as a sequence of *pieces*, in the order of their keys. A piece is a range of keys
 * whose versions are merged into new layers, and perhaps a *kept* layer after that range. The
 * ranges are independent of each other, so several threads can merge them at once.
 *
 * A kept layer moves from one of the runs into the result, without being read or written. That is
 * right if no other run of the merge has a key between the layer's first and last, as with pages
 * that were only appended (appended_pages.h). It is worth it if the layer is large, or lies between
 * two large ones that are kept, and if the merge would drop little of it. A merge that must collect
 * exactly keeps no layer, nor does one of runs that are known to be damaged. Private to
 * fs/store. */
#ifndef PFS_FS_STORE_MERGE_MERGE_PLAN_H
#define PFS_FS_STORE_MERGE_MERGE_PLAN_H

#include "fs/store/merge/store_merge.h"

struct pfs_merge_piece {
    struct pfs_key first, end; /* the range is [first, end) */
    bool has_keys;             /* false: the runs have nothing in the range */
    bool is_last;
    const struct pfs_run_layer *kept; /* begins at `end`; or NULL */
};

struct pfs_merge_plan {
    struct pfs_merge_job *job;
    struct pfs_key at;                 /* where the next piece begins */
    const struct pfs_run_layer **kept; /* heap: the layers to keep, sorted by key */
    size_t n_kept, next_kept;
    uint64_t kept_bytes, kept_raw_bytes; /* the total size of those layers */
    struct pfs_merge_walker *walkers;    /* heap: a position in each of the job's runs */
};

/* Find the layers to keep, among those that begin at or after `first`. The caller releases the
 * plan, also after an error. Errors: those of reading layers, except damage; PFS_EBUSY the store is
 * being closed. */
int pfs_merge_plan_init(struct pfs_merge_plan *plan, struct pfs_merge_job *job,
                        struct pfs_key first) PFS_MUST_USE;
void pfs_merge_plan_release(struct pfs_merge_plan *plan);

/* Get the next piece, whose range has about `raw_bytes` in the runs, or less. With UINT64_MAX, the
 * range extends to the next kept layer. Must not be called after the last piece. */
void pfs_merge_plan_next(struct pfs_merge_plan *plan, uint64_t raw_bytes,
                         struct pfs_merge_piece *out);

#endif
