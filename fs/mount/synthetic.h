/* The directories of a mount that belong to no branch.
 *
 *   /            in the mount of a whole volume: has branches/ and snapshots/
 *   /branches/   the root directory of each branch, by the branch's name
 *   /snapshots/  the root directory of a read-only view of each snapshot, by the snapshot's name;
 *                and, not listed, every state in history: main@0-16B3748, main@-5min (volume.h
 *                has all forms)
 *   /local       not listed: a symlink to the volume's directory on this machine; commands use it
 *                if the mount's source is a URL
 *   /.pagefs/    not listed, in the mount of a branch: has all of the above; with the option
 *                isolate only `local`
 *
 * mkdir, rmdir and rename in branches/ and snapshots/ create, delete and rename branches and
 * snapshots. The directory's owner and mode say who may do that, and the kernel checks them. */
#ifndef PFS_MOUNT_SYNTHETIC_H
#define PFS_MOUNT_SYNTHETIC_H

#include "fs/mount/fuse_node.h"

/* Ask the owner of a served volume for the current names of branches and snapshots; wait while the
 * volume has no owner. The request must not be using a tree. Errors: PFS_EAGAIN no owner has
 * answered, and either the caller was killed or half of the threads are already waiting. The other
 * half is reserved for writers, which need no owner. */
int pfs_synthetic_refresh(struct pfs_mount *m) PFS_MUST_USE;

/* Look up `name`, and fill in *e. The kernel then holds another reference to the root of the view
 * or branch, or to the directory. thread: the caller, for names relative to the current time.
 * Errors: PFS_ENOENT (if a point is invalid, the log says why); those of opening a branch. */
int pfs_synthetic_lookup(struct pfs_mount *m, enum pfs_synthetic dir, const char *name,
                         pid_t thread, struct fuse_entry_param *e) PFS_MUST_USE;

/* The attributes of a synthetic directory, for stat(2). */
void pfs_synthetic_stat(struct pfs_mount *m, enum pfs_synthetic dir, struct stat *st);
/* Like pfs_synthetic_stat(), but fill in a directory entry, with the time for which the kernel may
 * cache it. */
void pfs_synthetic_entry(struct pfs_mount *m, enum pfs_synthetic dir, struct fuse_entry_param *e);
/* The target of a synthetic symlink. */
const char *pfs_synthetic_link(const struct pfs_mount *m, enum pfs_synthetic link);
/* The entry for the root directory of a branch or view, which has these attributes. */
void pfs_synthetic_root_to_entry(struct pfs_mount *m, uint32_t id, const struct pfs_attr *attr,
                                 struct fuse_entry_param *e);
/* The parent directory of a branch's or view's root directory. */
enum pfs_synthetic pfs_synthetic_above(uint32_t id);

/* Fill buf with directory entries, beginning at position off. Returns the number of bytes used.
 * plus: use the layout of READDIRPLUS, but without attributes; the kernel asks for those it
 * needs. */
size_t pfs_synthetic_readdir(fuse_req_t req, enum pfs_synthetic dir, struct pfs_open_handle *open,
                             bool plus, off_t off, char *buf, size_t size);

/* synthetic_change.c. Create a branch or a snapshot. `text` is NAME for one of the default branch's
 * head, or NAME@POINT. Errors: those of pfs_branch_create() and pfs_snapshot_create(); PFS_ENOENT
 * there is no such point; PFS_EPERM in another directory, or the caller wants an empty one. */
int pfs_synthetic_mkdir(fuse_req_t req, enum pfs_synthetic dir, const char *text,
                        struct fuse_entry_param *e) PFS_MUST_USE;
/* Delete an empty branch, or a snapshot. Errors: PFS_ENOTEMPTY the branch has files, children or
 * snapshots; PFS_EBUSY in use or held; PFS_EPERM protected, or a state that isn't a snapshot;
 * PFS_ENOENT; PFS_ESTALE the kernel is to repeat the call (snapshot_rmdir.h). */
int pfs_synthetic_rmdir(fuse_req_t req, enum pfs_synthetic dir, const char *name) PFS_MUST_USE;
/* Rename a branch or snapshot. flags as in renameat2(2). Errors: PFS_EEXIST, PFS_EINVAL, PFS_EPERM,
 * PFS_ENOENT. */
int pfs_synthetic_rename(struct pfs_mount *m, enum pfs_synthetic dir, const char *name,
                         const char *to, unsigned flags) PFS_MUST_USE;

#endif
