/* Cuts: states in the middle of a write. An application may write, in one call, what belongs to a
 * point in its own history and what came later. That point is then the state behind the write, in
 * which the file reads as zeros from an offset on: what a power cut during the write could leave.
 *
 * The store has no such state. A tree that is given a cut shows it; a tree that writes, and has an
 * observer, first makes it true by zeroing the file. A cut holds only until any page is written
 * after its LSN. So it is carried out once, also across crashes and on any line of branches, and
 * never under an application that has gone on without it, in a program that knows no cuts. */
#ifndef PFS_TREE_CUT_H
#define PFS_TREE_CUT_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "wal/lsn.h"

#define PFS_CUT_OFFSET_MAX INT32_MAX

struct pfs_cut {
    uint64_t ino; /* 0: there is no cut */
    uint64_t offset;
};

/* The rest is private to fs/tree. */
struct pfs_tree;

/* The tree has got its store: drop config.cut if it no longer holds, or carry it out. Nobody else
 * may use the tree meanwhile. */
int pfs_cut_settle(struct pfs_tree *tree) PFS_MUST_USE;
/* Zero what the tree's cut hides of len bytes that were read at off of a file. */
void pfs_cut_hide(const struct pfs_tree *tree, uint64_t ino, void *buf, size_t len, uint64_t off);

#endif
