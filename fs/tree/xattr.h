/* Stores each extended attribute under a key of its own. Private to fs/tree. name.h explains how
 * names are hashed to slots, and the placeholders in emptied slots. The value is name length u8 |
 * name | value; that of a placeholder is one zero byte. */
#ifndef PFS_TREE_XATTR_H
#define PFS_TREE_XATTR_H

#include "fs/tree/inode.h"

/* A program's capabilities; removed when the file is written. */
#define PFS_XATTR_CAPS "security.capability"

/* Copy the value of the attribute `name` into `buf`. *len_out is the value's length, even if it
 * doesn't fit (PFS_ERANGE). PFS_ENODATA: there is no such attribute. */
int pfs_xattr_read(struct pfs_tree *tree, uint64_t ino, const char *name, void *buf, size_t size,
                   size_t *len_out) PFS_MUST_USE;

/* The journal entry for an attribute of a new inode, which has no other one with the same hash.
 * bytes (1 + strlen(name) + len) must outlive the entry. */
struct pfs_entry pfs_xattr_new_entry(struct pfs_tree *tree, uint64_t ino, const char *name,
                                     const void *value, size_t len, unsigned char *bytes);

/* Build the journal entry that replaces the value of an existing attribute. *n_out is 1, or 0 if
 * the attribute doesn't exist. */
int pfs_xattr_rewrite_entry(struct pfs_tree *tree, uint64_t ino, const char *name,
                            const void *value, size_t len, unsigned char *bytes,
                            struct pfs_entry *out, unsigned *n_out) PFS_MUST_USE;

/* The journal entry that removes an attribute; bytes (PFS_DENTRY_FIXED) must outlive it.
 * PFS_ENODATA. The caller holds inode->mu. */
int pfs_xattr_clear_entry(struct pfs_tree *tree, const struct pfs_inode *inode, const char *name,
                          unsigned char *bytes, struct pfs_entry *out) PFS_MUST_USE;

#endif
