/* Decides whether a merge stores each version of a page as a whole page or as a delta. A *chain* is
 * a whole version and the deltas that follow it, each against the previous version. The merge
 * builds chains of at most PFS_REPACK_CHAIN versions. If a delta's base is dropped, the delta is
 * encoded again against the next older version that is kept, or is stored whole.
 *
 * The chain of the newest merged version has two more limits. First, it has no more deltas than
 * that version's recorded `depth` (delta.h). The merge can't change that depth, because deltas in a
 * newer run, or yet to be written, may be based on the version. Second, the chain fits into one
 * block of a layer, so that the head is read with one request.
 *
 * Deltas based on a version in an older run stay deltas where possible, so that a merge of small
 * runs has a small result. Deltas based on a version that was lost to damage (version.h) are copied
 * unchanged. Private to fs/store. */
#ifndef PFS_FS_STORE_MERGE_REPACK_H
#define PFS_FS_STORE_MERGE_REPACK_H

#include <stdbool.h>

#include "base/err.h"
#include "fs/store/version.h"

#define PFS_REPACK_CHAIN 16

struct pfs_repack;

struct pfs_repack_config {
    uint32_t page_size;
    /* For a full disk: the output is never longer than the input. Versions keep their form, except
     * that a delta is made whole if the dropped versions that it is based on take more space.
     * Otherwise those versions are kept. `below` isn't called. */
    bool only_shrink;
    /* Receives each version; its data are valid during the call. */
    int (*emit)(void *ctx, const struct pfs_version *v);
    /* Reads the page as it is at `lsn`, from versions older than all runs of the merge. */
    int (*below)(void *ctx, const struct pfs_key *key, pfs_lsn lsn, void *page);
    void *ctx;
};

/* Errors of all functions: PFS_ENOMEM; PFS_ECORRUPT; those of emit and below. */
int pfs_repack_create(const struct pfs_repack_config *config, struct pfs_repack **out) PFS_MUST_USE;
void pfs_repack_destroy(struct pfs_repack *r);

/* Add the next version of a page, newest first. It is dropped unless `keep` is set. */
int pfs_repack_add(struct pfs_repack *r, const struct pfs_version *v, bool keep) PFS_MUST_USE;
/* Finish the current page, after its last version was added. */
int pfs_repack_end(struct pfs_repack *r) PFS_MUST_USE;

#endif
