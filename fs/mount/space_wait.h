/* Requests that wait for disk space.
 *
 * A request that gets ENOSPC isn't answered while the volume can still free space on this machine's
 * disk, by removing old history or by uploading (fs/volume/space/reclaim.h). The request has
 * changed nothing, and its thread handles it again from its start. Between two attempts, the
 * request holds no lock of pagefs and is in no epoch (base/epoch.h). So files can be read and
 * removed, branches can be deleted and restored, and a supervised mount can be restarted.
 *
 * The request fails with ENOSPC after all if
 * - nothing is left to be freed;
 * - its caller is killed, or the mount ends;
 * - it is for a copy, and half of the mount's threads wait for copies already.
 *
 * Threads: those that handle requests. */
#ifndef PFS_MOUNT_SPACE_WAIT_H
#define PFS_MOUNT_SPACE_WAIT_H

#include <stdbool.h>

#include "fs/mount/fuse_api.h"

/* Handle the request in buf within an epoch, and retry it whenever its handler defers it by
 * pfs_request_defer(). */
void pfs_request_handle(struct fuse_session *se, const struct fuse_buf *buf);

/* An operation has failed with err. Returns true if its request is to be handled again; the
 * operation must then end with fuse_reply_none(). */
bool pfs_request_defer(fuse_req_t req, int err);

#endif
