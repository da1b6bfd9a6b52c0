/* Maintenance that a mount does for the Postgres servers on it: it checks the production database,
 * and trims the servers' logs. Both run as separate commands, because a process that waits for its
 * own mount can't be killed. The mount also prepares the start of a restored server, whoever starts
 * it.
 *
 * A process has only one mount, so the state is global. Threads: any, except start and stop. */
#ifndef PFS_MOUNT_SERVER_MAINTENANCE_H
#define PFS_MOUNT_SERVER_MAINTENANCE_H

#include "fs/node/node.h"

struct pfs_fuse_node;
struct pfs_mount;

/* Start and stop the maintenance. The node's control socket must be serving during both calls. A
 * failure to start is only logged. */
void pfs_server_maintenance_start(struct pfs_node *node);
void pfs_server_maintenance_stop(void);

/* Add the field "production" to a status, if the mount checks production. It does if it serves
 * metrics, or a file records which cluster is production. This call is also how the mount notices a
 * new such file. */
void pfs_server_maintenance_status(json_t *status);

/* Call this after the current request has written this range of a file that is open with these
 * flags. Schedules trimming if the file looks like a server's log that has grown too large. */
void pfs_server_maintenance_written(int flags, uint64_t offset, size_t len_bytes);
/* Look soon for parts of the default branch's clusters that are outside the volume, and report them
 * as a problem. Call this when a symbolic link was created. */
void pfs_server_maintenance_recheck_links(void);
/* Call this after the current request has created a file, and before the reply. If the file is a
 * postmaster.pid, this prepares the server's start (pfs_timeline_before_start()). May block. */
void pfs_server_maintenance_created(struct pfs_mount *m, const struct pfs_fuse_node *dir,
                                    const char *name);

#endif
