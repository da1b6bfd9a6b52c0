/* Evicts sessions from a server before a command stops it. The proxy processes that serve the
 * worktrees' addresses (dev_address.h) must detach their sessions first, because only a running
 * server can report a session's state.
 *
 * The command creates a symbolic link with the server's pid, and sends SIGURG to the address's
 * process, which removes the link when it is done. */
#ifndef PFS_APPS_DEV_ADDRESS_DEV_EVICT_H
#define PFS_APPS_DEV_ADDRESS_DEV_EVICT_H

#include "apps/dev/dev_project.h"

/* Ask all address processes to detach their sessions from the server with this pid, and wait a few
 * seconds at most. The project must be open. A session that isn't detached by then gets an error
 * for its next statement. Does nothing if `server` is 0. */
void dev_evict(const struct dev_project *p, pid_t server);

/* For an address's process. The first function installs the signal handler. The second returns the
 * pid of the server whose sessions must be evicted, or 0. The third confirms the eviction. */
void dev_evict_listen(void);
pid_t dev_evict_asked(const struct dev_project *p);
void dev_evict_done(const struct dev_project *p);

#endif
