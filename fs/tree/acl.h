/* POSIX ACLs, stored as the xattrs system.posix_acl_access and …_default. The kernel enforces them.
 * The filesystem must keep the mode's group bits equal to the access ACL's mask, update the ACL on
 * chmod, and let new inodes inherit the default ACL. Private to fs/tree. Source of the format:
 * Linux, include/uapi/linux/posix_acl_xattr.h (version 2). */
#ifndef PFS_TREE_ACL_H
#define PFS_TREE_ACL_H

#include "fs/tree/inode.h"

#define PFS_ACL_ACCESS  "system.posix_acl_access"
#define PFS_ACL_DEFAULT "system.posix_acl_default"
#define PFS_ACL_ENTRIES 2 /* maximum number of journal entries for inherited ACLs */
#define PFS_ACL_BYTES   ((size_t)4096)

struct pfs_acl_inherited {
    unsigned n;
    struct pfs_entry entries[PFS_ACL_ENTRIES];
    unsigned char *bytes; /* the entries' data, or NULL */
};

/* Compute the mode of a new inode from the default ACL of `dir`, or from the umask if there is
 * none. *out receives the xattrs that the inode inherits. Sets v->mode, v->n_xattrs. The caller
 * holds dir->mu. */
int pfs_acl_inherit(struct pfs_tree *tree, struct pfs_inode *dir, uint64_t ino, uint32_t umask,
                    struct pfs_ivalue *v, struct pfs_acl_inherited *out) PFS_MUST_USE;
void pfs_acl_inherited_release(struct pfs_acl_inherited *acls);

/* Apply a new access ACL to the mode's permission bits. *minimal_out: the ACL is equivalent to the
 * mode, so it needn't be stored. PFS_EINVAL: malformed. */
int pfs_acl_to_mode(const void *acl, size_t len, uint32_t *mode, bool *minimal_out) PFS_MUST_USE;

/* Check an ACL before storing it. PFS_EINVAL: malformed; PFS_ENOSPC: longer than PFS_ACL_BYTES. */
int pfs_acl_check(const void *acl, size_t len) PFS_MUST_USE;

/* Update an access ACL in place after chmod to match the new mode. */
int pfs_acl_chmod(void *acl, size_t len, uint32_t mode) PFS_MUST_USE;

#endif
