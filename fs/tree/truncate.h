/* Truncates and extends files. Private to fs/tree. */
#ifndef PFS_TREE_TRUNCATE_H
#define PFS_TREE_TRUNCATE_H

#include "fs/tree/inode.h"

/* Set the new size in the uncommitted inode change `c` (inode.h), and add an entry to its list of
 * truncations (ivalue.h) if the file becomes shorter. c->v.truncations may then be a new array
 * (owns_truncations). May first write records that don't change the file's contents. The caller
 * holds inode->mu, then commits and applies c. */
int pfs_truncate_change(struct pfs_tree *tree, struct pfs_inode_change *c,
                        uint64_t size) PFS_MUST_USE;

/* Truncate the file now, with a record of its own, and update its times. The caller holds
 * inode->mu. */
int pfs_truncate(struct pfs_tree *tree, struct pfs_inode *inode, uint64_t size) PFS_MUST_USE;

/* The number of pages that a file of this size spans. */
static inline uint64_t pfs_pages_of(const struct pfs_tree *tree, uint64_t size)
{
    return (size + tree->page_size - 1) / tree->page_size;
}

#endif
