/* Temporary directories for one mount each. They contain only what can be fetched again, and are
 * deleted with the mount. */
#ifndef PFS_VOLUME_SCRATCH_DIR_H
#define PFS_VOLUME_SCRATCH_DIR_H

#include "base/err.h"

/* Create the directory BASE.ro-XXXXXX, and return its path in *out. Also deletes such directories
 * that no process has locked, which killed mounts have left. Ownership: the caller frees *out.
 * Errors: PFS_ENOMEM, PFS_EACCES, PFS_EIO. */
int pfs_scratch_dir_make(const char *base, char **out) PFS_MUST_USE;
/* Delete the directory with its contents. Best effort. */
void pfs_scratch_dir_remove(const char *dir);

#endif
