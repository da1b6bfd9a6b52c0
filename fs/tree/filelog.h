/* Lists the versions of one file in a branch's history. */
#ifndef PFS_TREE_FILELOG_H
#define PFS_TREE_FILELOG_H

#include "fs/tree/tree.h"

/* A recorded change of a file or directory. Reading it at lsn shows the state after the change.
 * Writes that don't change a file's size are recorded at least once a second. */
struct pfs_file_version {
    pfs_lsn lsn;
    uint64_t time_ns; /* wall clock */
    uint64_t size;
};

/* The file's versions up to the tree's head, newest first and at most max, including those in
 * ancestor branches. Garbage-collected versions are missing. Errors: PFS_ENOENT no such inode. */
int pfs_tree_file_history(struct pfs_tree *tree, uint64_t ino, struct pfs_file_version *versions,
                          unsigned max, unsigned *n_out) PFS_MUST_USE;

/* The end of the last record that changed the inode. In a past state the result may be the previous
 * such record, if both were written in the same second. Errors: PFS_ENOENT. */
int pfs_tree_file_lsn(struct pfs_tree *tree, uint64_t ino, pfs_lsn *lsn_out) PFS_MUST_USE;

#endif
