/* Uses a mount without hanging if it doesn't answer. Threads: any. */
#ifndef PFS_CLIENT_MOUNT_PROBE_H
#define PFS_CLIENT_MOUNT_PROBE_H

#include <stdbool.h>

#include "fs/node/mountpoint.h"

/* Call fn(dir, data) in a child process, and copy the child's `data` back. `size` is from 1 to
 * PIPE_BUF bytes. Other threads may have held locks at the fork, so fn must only make system calls.
 * Errors: PFS_EAGAIN fn hasn't returned in time; PFS_ECANCELED (base/cancel.h); others: no child
 * can be started, for example because too many earlier children still hang. */
typedef void pfs_mount_visit_fn(const char *dir, void *data);
int pfs_mount_visit(const char *dir, pfs_mount_visit_fn *fn, void *data, size_t size,
                    unsigned timeout_ms) PFS_MUST_USE;

/* Whether statfs(), which the kernel never caches, blocks for some seconds; on a dead mount it
 * fails at once. The mount may only be slow, so use this only to choose whom to ask first. A thread
 * doesn't wait twice in a row for the same silent mount. */
bool pfs_mount_is_silent(const struct pfs_mount_entry *entry);

#endif
