/* Decides who may read the past below snapshots/.
 *
 * A past state has the permissions of its time, and the kernel checks those. That isn't enough: a
 * file may have been made private since, or been deleted because everybody could read it. So the
 * contents of a past file or directory are open only to
 *
 *   - its owner at that time, who can thus get old files back;
 *   - root, the volume's owner, and programs with CAP_DAC_READ_SEARCH;
 *   - users with the grant `create`, who could read the state in a new branch anyway;
 *   - processes in the group PFS_PAST_READER_GID, which only root can give them.
 *
 * The modes that stat(2) shows stay as they were, so that `cp -a` restores them. Lookups aren't
 * checked, since the kernel shares their results among all users, and a user's own files may lie
 * below the directories of others. A past state that is the mount's root isn't checked either: the
 * volume's owner has chosen to show it. */
#ifndef PFS_MOUNT_PAST_ACCESS_H
#define PFS_MOUNT_PAST_ACCESS_H

#include "fs/mount/fuse_node.h"

/* Check that the request's sender may read the node's contents: a file's data, a directory's
 * names, or the value of a user's extended attribute. Errors: PFS_EACCES; those of reading the
 * inode. */
int pfs_past_check_read(fuse_req_t req, const struct pfs_fuse_node *node) PFS_MUST_USE;

/* Like pfs_past_check_read(), for opening a file with these flags. Only root may execute a program
 * of the past that has suid, sgid or capabilities, since these may have been taken away for good
 * reason. */
int pfs_past_check_open(fuse_req_t req, const struct pfs_fuse_node *node, int flags) PFS_MUST_USE;

#endif
