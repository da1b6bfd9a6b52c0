/* Provisional trees. A machine that reads a branch without being its writer has a *provisional*
 * tree, on a read-only store of one state. If the machine becomes the writer, the same tree
 * continues with the writer's store, so that open files and the kernel's inodes stay valid. Other
 * machines may have written in between. So the tree tracks the inodes whose current state it has
 * reported to its user, the kernel: an operation that was prepared with answers from an earlier
 * state or tree must be prepared again. */
#ifndef PFS_TREE_PROVISIONAL_H
#define PFS_TREE_PROVISIONAL_H

#include "fs/tree/tree.h"

/* Whether the tree was opened as provisional, and pfs_tree_confirm() hasn't been called. */
bool pfs_tree_is_provisional(const struct pfs_tree *tree);

/* Switch to the branch's writable store, and do what pfs_tree_open() does for a writer. Open files
 * get their contents from the new store. *changed: the files differ between the two stores. The old
 * store isn't used any more, even after an error. Threads: nobody else may use the tree from now
 * until pfs_tree_confirm(). */
int pfs_tree_take_store(struct pfs_tree *tree, struct pfs_store *store, enum pfs_atime atime,
                        bool *changed) PFS_MUST_USE;
/* Turn a provisional tree into an ordinary one. `changed`: everything that the tree has reported so
 * far is out of date. */
void pfs_tree_confirm(struct pfs_tree *tree, bool changed);

/* Record that the inode's attributes, or the result of a lookup in it, are being reported to
 * `thread`. The tree's user must have a reference to the inode. Returns false if the current state
 * has no such inode. */
bool pfs_tree_note_reported(struct pfs_tree *tree, uint64_t ino, uint32_t thread);
/* Whether the inode's current state was reported to `thread`, which now requests a change. A report
 * to another thread isn't enough, because that thread may not have processed it yet. Once this has
 * returned true, it does so for all threads. Threads whose numbers are equal modulo 64 count as
 * one. */
bool pfs_tree_was_reported(struct pfs_tree *tree, uint64_t ino, uint32_t thread);
/* Find the real end of a file for an append, whose caller believes that the file ends at `off`.
 * Errors: PFS_ESTALE the end isn't `off`, and a size that the tree reported while it was
 * provisional doesn't explain the difference. */
int pfs_file_place_append(struct pfs_tree *tree, struct pfs_handle *handle, uint64_t off,
                          uint64_t *end) PFS_MUST_USE;

/* Whether an open file was deleted by another machine before this one became the writer. The only
 * valid call for such a handle is to release it. */
bool pfs_file_is_stale(const struct pfs_handle *handle);

#endif
