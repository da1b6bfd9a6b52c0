/* Reads files by directory and name, for code that looks into a tree without a mount. */
#ifndef PFS_TREE_NAMED_FILES_H
#define PFS_TREE_NAMED_FILES_H

#include "base/buf.h"
#include "fs/tree/tree.h"

/* Get the attributes of `name` in the directory `dir`. attr->ino is 0 if the file doesn't exist. No
 * reference to the inode is kept. */
int pfs_named_find(struct pfs_tree *tree, uint64_t dir, const char *name,
                   struct pfs_attr *attr) PFS_MUST_USE;
/* Set *out to true if the file exists; otherwise leave *out unchanged. */
int pfs_named_has(struct pfs_tree *tree, uint64_t dir, const char *name, bool *out) PFS_MUST_USE;
/* Read a file from its beginning. On entry, *len is the buffer's size. On return, it is the number
 * of bytes read: 0 if the file is missing or isn't a regular file. */
int pfs_named_read(struct pfs_tree *tree, uint64_t dir, const char *name, void *buf, size_t *len,
                   struct pfs_attr *attr) PFS_MUST_USE;
/* Append the names in a directory, each with its '\0'. */
int pfs_named_list(struct pfs_tree *tree, uint64_t dir, struct pfs_buf *names) PFS_MUST_USE;

#endif
