/* Finds out from /proc whether a guarded command listens at an address itself. Threads: any. */
#ifndef PFS_APPS_REHEARSE_GUARD_OWN_LISTENERS_H
#define PFS_APPS_REHEARSE_GUARD_OWN_LISTENERS_H

#include <sys/types.h>

#include "apps/rehearse/guard/destination.h"

/* Whether some socket listens on the destination's port or path, and all such sockets belong to
 * `command` or its descendants. False if that can't be told. Makes no connection. */
bool pfs_command_listens_at(pid_t command, const struct pfs_destination *d);

#endif
