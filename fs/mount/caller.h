/* Reads facts about the process that sent a FUSE request from /proc. The request itself has only a
 * uid, gid and pid. */
#ifndef PFS_MOUNT_CALLER_H
#define PFS_MOUNT_CALLER_H

#include <stdbool.h>

#include "base/path.h"
#include "fs/mount/fuse_api.h"

/* Does the caller run a program of this name? Also true if that can't be determined (another pid
 * namespace). */
bool pfs_caller_is(fuse_req_t req, const char *program);
/* Is the sender of this thread's current request a Postgres server? Also true if that can't be
 * determined. */
bool pfs_caller_is_postgres(void);

/* Does an argument on the command line of this thread's current caller begin with this text? False
 * if that can't be determined. */
bool pfs_caller_has_argument(const char *prefix);
/* The first argument on that command line, where Postgres' processes keep their titles; or "". */
struct pfs_path pfs_caller_title(void);
/* Is this thread's current caller in the mount, network and user namespaces of this process? False
 * if that can't be determined. */
bool pfs_caller_shares_namespaces(void);

/* Does the caller have this capability, such as CAP_SYS_ADMIN, in the user namespace of this
 * process? If that can't be determined, only root does. */
bool pfs_caller_is_capable(fuse_req_t req, unsigned capability);

/* The supplementary groups of a sender, in an array that has room for one more and must be freed.
 * NULL, with a count of 0, if they can't be determined. */
gid_t *pfs_caller_groups(pid_t pid, unsigned *n_out);
/* Is the sender of this thread's current request in this group? Always true for root, and if the
 * groups can't be determined. */
bool pfs_caller_is_in(uint32_t gid);

/* Does the sender of this thread's current request have a fatal signal pending? It can't exit until
 * the request is answered. False if that can't be determined. */
bool pfs_caller_is_killed(void);
/* While this is on, such a signal cancels this thread's waits (base/cancel.h). */
void pfs_caller_may_cancel(bool on);

#endif
