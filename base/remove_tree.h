/* Removes a directory with its contents, while other users may be changing them.
 *
 * The directories above `path` are trusted. From its last component on, a link is removed, never
 * followed, and a filesystem that is mounted below `path` is left alone. After a failure the rest
 * is still removed, and the first error is returned. Nothing is synced.
 *
 * For another user's files, see pg/cluster/owner.h.
 * Threads: any; also a child after fork(). */
#ifndef PFS_BASE_REMOVE_TREE_H
#define PFS_BASE_REMOVE_TREE_H

#include "base/err.h"

/* Remove a file, a link or a directory. Succeeds if it doesn't exist.
 * Errors: PFS_EBUSY something is mounted there; those of unlink(2). */
int pfs_remove_tree(const char *path) PFS_MUST_USE;

/* Like pfs_remove_tree(), but keep `path` itself. Does nothing unless it is a directory. */
int pfs_remove_contents(const char *path) PFS_MUST_USE;

/* Like pfs_remove_tree(), for `name` in the open directory `parent`. Returns 0 or an errno: ENOENT
 * if it doesn't exist. */
int pfs_remove_tree_at(int parent, const char *name) PFS_MUST_USE;

#endif
