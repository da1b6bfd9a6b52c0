/* Provisional trees. A machine that reads a branch which it doesn't write has a tree on a read-only
 * store of one state. If it becomes the writer, the same tree goes on with the writer's store, so
 * that open files and the kernel's inodes stay. Other machines may have written in between. So the
 * tree notes of which inodes its user was told the present state: an operation that was prepared
 * with what an earlier state or tree said must be prepared again. */
#ifndef PFS_TREE_PROVISIONAL_H
#define PFS_TREE_PROVISIONAL_H

#include "fs/tree/tree.h"

/* Whether the tree was opened as provisional, and pfs_tree_confirm() hasn't been called. */
bool pfs_tree_is_provisional(const struct pfs_tree *tree);

/* Go on with the branch's writable store, and do what pfs_tree_open() does for a writer. Open files
 * get the content that they have there. *changed: its files differ from the old store's, which
 * isn't used any more, even after an error. Threads: nobody else may use the tree from now until
 * pfs_tree_confirm(). */
int pfs_tree_take_store(struct pfs_tree *tree, struct pfs_store *store, enum pfs_atime atime,
                        bool *changed) PFS_MUST_USE;
/* From now on it is an ordinary tree. changed: what its user was told so far is out of date. */
void pfs_tree_confirm(struct pfs_tree *tree, bool changed);

/* Note that a thread of the user, who has a reference to the inode, is told its attributes, or what
 * a name in it means. False: this state has no such inode. */
bool pfs_tree_tell(struct pfs_tree *tree, uint64_t ino, uint32_t thread);
/* Whether a thread that now asks for a change knows the inode's present state. Having told another
 * one isn't enough: that may have yet to take note of it. After the first yes, all know it. Threads
 * whose numbers are equal modulo 64 count as one. */
bool pfs_tree_has_told(struct pfs_tree *tree, uint64_t ino, uint32_t thread);
/* The user wants to append to a file, and takes `off` for its end. Find the real one. Errors:
 * PFS_ESTALE that differs, and not because of what the tree has said while it was provisional. */
int pfs_file_place_append(struct pfs_tree *tree, struct pfs_handle *handle, uint64_t off,
                          uint64_t *end) PFS_MUST_USE;

/* Whether an open file was deleted by another machine before this one became the writer. It must
 * only be released. */
bool pfs_file_is_stale(const struct pfs_handle *handle);

#endif
