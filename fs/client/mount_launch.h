/* Runs mount.pagefs for programs that need a mount of their own. Threads: any. */
#ifndef PFS_CLIENT_MOUNT_LAUNCH_H
#define PFS_CLIENT_MOUNT_LAUNCH_H

#include "base/child.h"
#include "base/path.h"

/* The path of mount.pagefs. */
struct pfs_path pfs_mount_program(void);

/* Append the certificate that the environment names, if any, to a mount's options: a mount reads it
 * only from its options. Errors: those of pfs_tls_files_from_environment(). */
int pfs_mount_add_certificate(struct pfs_path *options);

/* Start mount.pagefs in a session of its own. args: its options, up to NULL. Of *child, the caller
 * may have set the output streams, the death signal and the deadline. Errors: PFS_EIO. */
int pfs_mount_launch(const char *const *args, const char *volume, const char *dir,
                     struct pfs_child *child) PFS_MUST_USE;

#endif
