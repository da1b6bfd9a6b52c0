/* What a mount does for the Postgres servers on it: it checks production, and has their logs
 * trimmed. Both run as commands, because a process that waits for its own mount can't be killed.
 * It also prepares a restored server's start, whoever starts it.
 *
 * A process has only one mount, so this is no object. Threads: any, except start and stop. */
#ifndef PFS_MOUNT_SERVER_CHORES_H
#define PFS_MOUNT_SERVER_CHORES_H

#include "fs/node/node.h"

struct pfs_fuse_node;
struct pfs_mount;

/* Call these while the node's control socket answers. A failure to start is only logged. */
void pfs_server_chores_start(struct pfs_node *node);
void pfs_server_chores_stop(void);

/* Add the field "production" to a status, if the mount checks that: it serves metrics, or there is
 * a record. This is also how the mount notices a new record. */
void pfs_server_chores_status(json_t *status);

/* The current request has written this range of a file that is open with these flags. */
void pfs_server_chores_written(int flags, uint64_t offset, size_t len_bytes);
/* It has created this file, and isn't answered yet. May block. */
void pfs_server_chores_created(struct pfs_mount *m, const struct pfs_fuse_node *dir,
                               const char *name);

#endif
