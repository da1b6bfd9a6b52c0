/* Extended attributes by which the root directory of a branch or snapshot describes it. Like those
 * of info_xattr.h, they are read-only and aren't listed. Points and times are spelt so that they
 * can be used in names below branches/ and snapshots/.
 *
 *   user.pagefs.created   when it was made
 *   user.pagefs.parent    the branch that it was made from
 *   user.pagefs.fork      main@0-16B3748: the state that it was made from
 *   user.pagefs.role      original, copy or snapshot
 *   user.pagefs.own_size  the bytes that only it takes
 *   user.pagefs.span      for a branch, lines of two times: its past can be entered from the first
 *                         to the second; the oldest span first
 *   user.pagefs.info      all of these, in lines of a name and a value
 *
 * Only `span` and `info` fetch an archived branch. */
#ifndef PFS_MOUNT_ROOT_XATTR_H
#define PFS_MOUNT_ROOT_XATTR_H

#include "fs/mount/fuse_node.h"

/* Is it the name of one of these attributes? */
bool pfs_root_xattr_is(const char *name);

/* Like pfs_info_xattr_get(). Errors: PFS_ENODATA the node doesn't have the attribute; PFS_ERANGE;
 * those of opening a branch, or of asking a pageserver. */
int pfs_root_xattr_get(struct pfs_mount *m, uint64_t nodeid, const char *name, void *buf,
                       size_t size, size_t *len_out) PFS_MUST_USE;

#endif
