/* Runs a worktree's address (its Postgres proxy; see dev_address.h) under a service manager or in a
 * container. The mount, the proxy and the servers are still background processes. So other commands
 * work meanwhile, and if the foreground process is killed, the next run takes over the processes
 * that remain. */
#ifndef PFS_APPS_DEV_ADDRESS_DEV_FOREGROUND_H
#define PFS_APPS_DEV_ADDRESS_DEV_FOREGROUND_H

#include "apps/dev/dev_project.h"

/* Call `up`, which serves the working directory's address and leaves the project closed. Then copy
 * the logs to standard error until a signal arrives, and stop all processes that no other worktree
 * uses.
 * Errors: PFS_EBUSY another process does this; PFS_EIO the address or the mount has exited. */
int dev_foreground(int (*up)(void *ctx), void *ctx) PFS_MUST_USE;

/* Check that a client of the working directory's address could commit, without writing anything.
 * Like any client, this wakes the database. */
int dev_health_check(void) PFS_MUST_USE;

#endif
