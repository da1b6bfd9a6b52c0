/* Determines which page versions are *hidden*: unreachable although they are the newest of their
 * key, because the inode was deleted or truncated. The store can't interpret inodes, so whoever
 * opens it supplies this interface to have such versions collected (fs/tree/tree_liveness.h).
 *
 * A state object, from `create`, evaluates the pages of one inode at a time. It may rely on this:
 * inode numbers are never reused, and what is hidden at the head stays hidden. In turn, the store
 * relies on this: no delta is ever written on top of a hidden version. */
#ifndef PFS_FS_STORE_MERGE_LIVENESS_H
#define PFS_FS_STORE_MERGE_LIVENESS_H

#include <stdbool.h>

#include "fs/store/merge/retain.h"
#include "fs/store/version.h"

struct pfs_liveness {
    int (*create)(uint32_t page_size, void **state_out);
    void (*destroy)(void *state);
    /* Start with the next inode. retain is borrowed until the next call. */
    void (*begin)(void *state, const struct pfs_retain *retain);
    /* Receives all versions of the inode's key, newest first. */
    int (*version)(void *state, const struct pfs_version *v);
    /* Whether a page version, replaced at `to`, is completely hidden at every LSN in [v->lsn, to)
     * that must be kept. v->data isn't set. */
    bool (*hidden)(void *state, const struct pfs_version *v, pfs_lsn to);
    /* The most pages that the file has at any LSN that must be kept. */
    uint64_t (*pages)(void *state);
};

#endif
