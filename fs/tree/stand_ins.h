/* Stand-ins are files that exist only in memory. A tree that isn't the branch's writer yet
 * (provisional.h) shows them, because the next writer will create these files before anything else.
 * They are removed when the tree gets the writer's store; open stand-ins then become stale. Private
 * to fs/tree and observers (observer.h). */
#ifndef PFS_TREE_STAND_INS_H
#define PFS_TREE_STAND_INS_H

#include "fs/tree/inode.h"

/* Show a regular file with a copy of `data` under this name, in place of any existing entry. If
 * `data` is NULL, hide the name instead. The name is borrowed. A directory can have at most 13
 * stand-ins. Threads: only while the tree is being opened. Errors: PFS_ENOMEM. */
int pfs_stand_in_add(struct pfs_tree *tree, uint64_t dir, const char *name, uint32_t mode,
                     const struct pfs_cred *owner, const void *data, size_t len) PFS_MUST_USE;
/* Remove all stand-ins. Returns whether there were any. Nobody else may use the tree meanwhile. */
bool pfs_stand_ins_drop(struct pfs_tree *tree);

/* Whether a stand-in has this name. *ino is 0 if the stand-in hides the name. */
bool pfs_stand_in_find(const struct pfs_tree *tree, uint64_t dir, const char *name, uint64_t *ino);
/* The name of a directory's n-th stand-in, and its *ino; NULL: there are no more. */
const char *pfs_stand_in_at(const struct pfs_tree *tree, uint64_t dir, uint64_t n, uint64_t *ino);
/* The content of an inode that is a stand-in, else NULL. Its size is that of the inode. */
const char *pfs_stand_in_data(const struct pfs_tree *tree, const struct pfs_inode *inode);

#endif
