/* Cuts: states in the middle of a write. One write call of an application may contain both data
 * that belongs to a point in the application's history, such as a commit, and data that came later.
 * That point is then represented by the state after the write, but with the file reading as zeros
 * from an offset on. A power failure during the write could leave the same state.
 *
 * The store has no such state. A tree that is configured with a cut applies it to reads. A writable
 * tree with an observer (a mount's application hooks, observer.h) instead makes the cut permanent
 * at the start, by zeroing that part of the file. A cut is valid only until any page is written
 * after its LSN. So the file is zeroed only once, even across crashes and in descendant branches.
 * And it is never zeroed after the application has continued without the cut, under a version of
 * pagefs that doesn't support cuts. */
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

/* Called when the tree gets its store: drop config.cut if it is no longer valid, or zero the file
 * if the tree is writable and has an observer. Nobody else may use the tree meanwhile. */
int pfs_cut_settle(struct pfs_tree *tree) PFS_MUST_USE;
/* `buf` has `len` bytes that were read from a file at `off`. Zero the bytes that the tree's cut
 * hides. */
void pfs_cut_hide(const struct pfs_tree *tree, uint64_t ino, void *buf, size_t len, uint64_t off);

#endif
