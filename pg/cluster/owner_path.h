/* Lets a cluster's owner reach its data directory by the path that root uses. A container gets the
 * directory as a bind mount, so its user needn't be able to enter the directories above the mount.
 * Those of the kubelet are only for root. */
#ifndef PFS_PG_CLUSTER_OWNER_PATH_H
#define PFS_PG_CLUSTER_OWNER_PATH_H

#include <stdbool.h>

#include "base/err.h"

/* If a directory above the branch is closed to the owner of `data`, move this process to a mount
 * namespace in which that directory is open and leads to nothing but the branch. *has_moved says
 * whether that was needed. Threads: the process must be single-threaded. */
int pfs_pg_owner_path_open(const char *data, bool *has_moved) PFS_MUST_USE;

#endif
