/* Checks that the next process of a mount could use its object store, before the current process
 * exits. The current process's access proves little: its token may have outlived the login, its key
 * may just have been revoked, and the files that it read may be gone. */
#ifndef PFS_MOUNT_STORE_TRIAL_H
#define PFS_MOUNT_STORE_TRIAL_H

#include "fs/node/mount_options.h"

/* Run `program`, a mount.pagefs, in the working directory that the next process would get, to test
 * access to the store. Succeeds if the volume has no object store. Errors: PFS_EINVAL, with the
 * reason. */
int pfs_store_trial_run(const char *program, const char *cwd,
                        const struct pfs_mount_options *opt) PFS_MUST_USE;

/* The child's side of pfs_store_trial_run(): `mount.pagefs --try-store DIR`. The options come on
 * standard input. The program prints an error on standard output, and then fails. */
int pfs_store_trial_answer(const char *dir) PFS_MUST_USE;

/* Test access to the store in this process: read the volume's root object, and write an object.
 * dir: the volume's local directory.
 * Errors: those of pfs_home_open_store() and of the store. */
int pfs_store_trial_here(const char *dir, const char *options) PFS_MUST_USE;

#endif
