/* Gets credentials ("keys") from the output of a program, named by the setting credential_process.
 * Private to objstore (auth.h). Source: "Sourcing credentials with an external process", AWS CLI
 * User Guide. */
#ifndef PFS_OBJSTORE_AUTH_AUTH_PROCESS_H
#define PFS_OBJSTORE_AUTH_AUTH_PROCESS_H

#include "base/child.h"
#include "objstore/auth/auth.h"

/* Run the command in a shell and wait for it. At the deadline (monotonic) it is killed together
 * with its child processes. Errors: PFS_EIO it took too long; PFS_EACCES it failed (the message has
 * its output), or printed no keys; PFS_ENOMEM. */
int pfs_auth_process(const char *command, uint64_t deadline_ns,
                     struct pfs_auth_keys *keys) PFS_MUST_USE;

/* Run any program that prints keys. The caller sets the arguments and deadline in `child`, and
 * releases `child` afterwards. Errors: those of pfs_auth_process(); PFS_ENOENT the program isn't
 * installed. */
int pfs_auth_run(struct pfs_child *child) PFS_MUST_USE;

#endif
