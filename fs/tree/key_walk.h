/* Iterates over a store's keys of one type, such as all inodes or all directory entries. */
#ifndef PFS_TREE_KEY_WALK_H
#define PFS_TREE_KEY_WALK_H

#include "fs/store/store.h"

/* Call cb, in order, with the version at lsn of each key whose field `a` (usually an inode number,
 * wal/key.h) is in [first, last]. An error stops the walk and is returned; PFS_ENOENT from `cb`
 * stops it without an error. */
typedef int pfs_key_walk_cb(void *ctx, const struct pfs_version *v);
int pfs_key_walk(struct pfs_store *store, enum pfs_key_type type, uint64_t first, uint64_t last,
                 pfs_lsn lsn, pfs_key_walk_cb *cb, void *ctx) PFS_MUST_USE;

#endif
