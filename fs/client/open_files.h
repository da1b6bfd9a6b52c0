/* Finds the processes that have files of a branch open; the mount would refuse to replace the
 * branch because of them. Only root sees other users' processes, and processes in an outer PID
 * namespace are never seen. */
#ifndef PFS_CLIENT_OPEN_FILES_H
#define PFS_CLIENT_OPEN_FILES_H

#include <sys/types.h>

#include "base/err.h"

/* Check that the branch `name`, whose root directory is `root`, and its past states are used only
 * by the n processes in `allowed` and their descendants. Others get a moment to close their files.
 * If `name` is NULL, `root` is a mount point, and the check is for all that prevents an unmount.
 * Errors: PFS_EBUSY; the message names a process and a file. */
int pfs_check_open_files(const char *root, const char *name, const pid_t *allowed,
                         unsigned n) PFS_MUST_USE;

#endif
