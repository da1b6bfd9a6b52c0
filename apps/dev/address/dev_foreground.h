/* Runs a worktree's address under a service manager or in a container. The mount, the address and
 * the servers are the same background processes as ever, so other commands work meanwhile, and
 * after a kill the next run takes over those that are left. */
#ifndef PFS_APPS_DEV_ADDRESS_DEV_FOREGROUND_H
#define PFS_APPS_DEV_ADDRESS_DEV_FOREGROUND_H

#include "apps/dev/dev_project.h"

/* Call `up`, which serves the working directory's address and leaves the project closed. Then copy
 * the logs to standard error until a signal arrives, and stop all that no other worktree uses.
 * Errors: PFS_EBUSY another process does this; PFS_EIO the address or the mount has exited. */
int dev_foreground(int (*up)(void *ctx), void *ctx) PFS_MUST_USE;

/* Check that a client of the working directory's address could commit, without writing anything.
 * Like any client, this wakes the database. */
int dev_health_check(void) PFS_MUST_USE;

#endif
