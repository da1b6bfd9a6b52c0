/* Sends FUSE cache invalidations, which may block, to the kernel from a separate process.
 *
 * To drop a name or a page, the kernel takes a lock that a request may hold until it is answered.
 * No signal interrupts that wait, and the descriptor that was written to keeps the connection
 * alive. If a thread of the mount waited like that when the mount was killed, the process could
 * never exit: nobody would answer the request, and no supervisor would learn that it should replace
 * the process. So:
 *
 * 1. A child process waits instead. The mount's process can always end, and be replaced.
 * 2. The child has a descriptor only while it sends a notification, and it is a clone. So when the
 *    mount's own descriptor is closed, the kernel fails all requests that were read from it, even
 *    if the child is killed, too.
 * 3. Once the mount and its supervisor are gone, a second thread of the child fails all other
 *    requests. Then the notification returns, and the connection ends with the child.
 *
 * A process has one invalidator. Threads: one at a time, and never one that answers a request. */
#ifndef PFS_MOUNT_INVALIDATOR_H
#define PFS_MOUNT_INVALIDATOR_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Start the child. Call this before any thread starts. Errors: PFS_ENOMEM, PFS_EIO. */
int pfs_invalidator_start(void) PFS_MUST_USE;
/* Stop the child, and close all descriptors. May be called twice, or without a start. */
void pfs_invalidator_stop(void);

/* Use this connection from now on; fuse_fd is borrowed. */
void pfs_invalidator_attach(int fuse_fd);
/* Requests that arrive by io_uring can only be failed by aborting the connection. Prepare for that,
 * given the mount's device as "MAJOR:MINOR". False: this process may not abort the connection, and
 * so must not use io_uring. */
bool pfs_invalidator_allow_uring(const char *device);

/* Invalidate a dentry in the kernel; or an inode's attributes, and its content from `off` on (len
 * 0: to the end). Both functions wait until that is done. They return 0, also if nothing was cached
 * or nothing is mounted, or a negative errno. */
int pfs_invalidate_name(uint64_t dir, const char *name);
int pfs_invalidate_inode(uint64_t node, uint64_t off, uint64_t len);

#endif
