/* Extended attributes that show what pagefs knows about a file. They are read-only, and they aren't
 * listed, so programs that copy a file with all its attributes don't copy them.
 *
 *   user.pagefs.branch   main: the file's branch
 *   user.pagefs.point    main@0/16B3748: the state that the file belongs to, in the form that
 *                        commands accept; in a branch itself, the newest state. A state with a cut
 *                        has its snapshot's name, or no such attribute
 *   user.pagefs.lsn      0/16B3748: end of the last record that changed the file
 *   user.pagefs.history  lines of an LSN and a time: when the file's inode last changed, newest
 *                        first, as far as known; at most PFS_INFO_XATTR_VERSIONS
 *   user.pagefs.size     only for the root directory of a branch or view: bytes that its files
 *                        take, as du(1) would add them up. Reading it scans all inodes.
 *
 * root_xattr.h has more for such a root directory. */
#ifndef PFS_MOUNT_INFO_XATTR_H
#define PFS_MOUNT_INFO_XATTR_H

#include <stdbool.h>

#include "fs/mount/fuse_node.h"

#define PFS_INFO_XATTR_PREFIX   "user.pagefs."
#define PFS_INFO_XATTR_VERSIONS 16

/* Does the name begin with PFS_INFO_XATTR_PREFIX? Nobody else may use such names. */
bool pfs_info_xattr_is(const char *name);

/* Write the value into buf. size and *len_out are as in pfs_tree_getxattr(). Errors: PFS_ENODATA no
 * such attribute; PFS_ERANGE. */
int pfs_info_xattr_get(struct pfs_mount *m, const struct pfs_fuse_node *node, const char *name,
                       void *buf, size_t size, size_t *len_out) PFS_MUST_USE;
/* Return a text as an attribute's value, in the same way. */
int pfs_info_xattr_copy(const struct pfs_buf *text, void *buf, size_t size,
                        size_t *len_out) PFS_MUST_USE;

#endif
