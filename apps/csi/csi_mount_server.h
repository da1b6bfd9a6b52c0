/* Serves the node driver's requests to mount and unmount, in a keeper with the role `mounts`. The
 * protocol is that of a mount's control socket (fs/api/control_socket.h):
 *
 *     {"op": "start", "target": …, "url": …, "options": …, "shared": …, "note": …}
 *     {"op": "end", "target": …}
 *
 * The answer is {} or {"error": …}. A client that hangs up cancels its request. */
#ifndef PFS_APPS_CSI_CSI_MOUNT_SERVER_H
#define PFS_APPS_CSI_CSI_MOUNT_SERVER_H

#include <stdatomic.h>
#include <stdbool.h>

#include "base/err.h"

/* Configure the server. options: mount options for all mounts, or NULL. Once *leaving is set,
 * nothing more is mounted. Both pointers are borrowed. */
void csi_mount_server_init(const char *options, const atomic_bool *leaving);
/* Listen in the keeper's directory. */
int csi_mount_server_listen(int dir) PFS_MUST_USE;
/* Cancel all requests, and wait a few seconds for their threads. */
void csi_mount_server_stop(void);

/* Whether a client has connected from a PID namespace that this process can't see. */
bool csi_mount_server_is_blind(void);

#endif
