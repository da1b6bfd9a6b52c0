/* Tells a store which pages its tree no longer shows, because their inode was deleted or a
 * truncation cut them off, so that merges can drop them (fs/store/merge/liveness.h). */
#ifndef PFS_TREE_TREE_LIVENESS_H
#define PFS_TREE_TREE_LIVENESS_H

#include "fs/store/merge/liveness.h"

extern const struct pfs_liveness pfs_tree_liveness;

#endif
