/* Makes files and directories durable by their paths, for code that has no struct pfs_io. Like
 * system calls, these return 0, or -1 with errno set. */
#ifndef PFS_BASE_DURABLE_H
#define PFS_BASE_DURABLE_H

#include <sys/types.h>

/* Sync the names in a directory. Also succeeds where that can't be done at all: without the right
 * to read the directory, or on a filesystem that doesn't sync directories. */
int pfs_sync_dir(const char *path);

/* Sync a file's content and its name. A link isn't followed. */
int pfs_sync_file(const char *dir, const char *name);

/* Like mkdir(), but the new directory entry is durable on return. */
int pfs_mkdir_durably(const char *path, mode_t mode);

#endif
