/* Remembers the program's initial working directory. A relative path in an option, a variable or a
 * configuration file refers to the directory in which the program was started. A daemon leaves that
 * directory, but reads some of these files again, so it makes their paths absolute. Threads: any,
 * unless a function says otherwise. */
#ifndef PFS_BASE_START_DIR_H
#define PFS_BASE_START_DIR_H

#include "base/path.h"

/* Remember the working directory. pfs_process_begin() calls this, before any thread starts. */
void pfs_start_dir_note(void);

/* The absolute form of a path. Symbolic links aren't resolved, because Kubernetes updates a file by
 * changing a link. If no start directory was recorded, the working directory is used. An empty path
 * stays empty. */
struct pfs_path pfs_absolute(const char *path);

/* Record the absolute path on which this process is about to mount. Call this before any thread
 * starts. */
void pfs_start_dir_note_mount(const char *mountpoint);
/* The working directory for a program that the user has configured: the start directory, or "/" if
 * it no longer exists. Also "/" if the start directory lies below our mount, since entering it
 * might wait for that very program. */
const char *pfs_start_dir_for_child(void);

/* Whether a path is this directory, or lies below it. Only the names are compared. */
bool pfs_path_is_within(const char *path, const char *dir);

#endif
