/* Spare descriptors of a supervised mount: the connection first, then all else that a supervisor
 * needs to continue it. While any process holds them, programs on the mount wait for a worker, and
 * get no error. Holding gives no right to serve; the locks of handover_dir.h do.
 *
 * Each holder listens at a socket held.WHO.RANDOM in the mount's handover directory. It sends one
 * byte with the descriptors to whoever connects, and reads nothing. As nobody knows all holders, a
 * mount is ended by aborting its connection. Threads: any. */
#ifndef PFS_MOUNT_SPARE_FDS_H
#define PFS_MOUNT_SPARE_FDS_H

#include <stdbool.h>

#include "base/path.h"

#define PFS_SPARE_MAX 16 /* a holder passes on what a later version adds */

struct pfs_spare_fds {
    unsigned n;
    int fds[PFS_SPARE_MAX];
};

/* Get them from any holder whose WHO this is; NULL: from any at all. Ownership: the caller closes
 * them. Errors: PFS_ENOENT nobody holds a living connection; PFS_EAGAIN one may, but is silent. */
int pfs_spare_fetch(const char *dir, const char *who, struct pfs_spare_fds *out) PFS_MUST_USE;
void pfs_spare_close(struct pfs_spare_fds *spare);

/* Make a holder's socket, which doesn't block. The next fetch after it is closed removes it. */
int pfs_spare_listen(const char *dir, const char *who, int *listener) PFS_MUST_USE;
/* Whether that socket is no longer in dir: the mount was ended, and the holder must let go. */
bool pfs_spare_is_removed(const char *dir, int listener);
/* Give them to all who have connected. Doesn't block. */
void pfs_spare_give(int listener, const struct pfs_spare_fds *spare);

/* Whether a FUSE connection has been unmounted or aborted. */
bool pfs_connection_has_ended(int fuse_fd);
/* Open a file of this device's ("0:52") connection in fusectl, such as "abort", for writing. It
 * stays that of this connection, even when another one gets its number. -1: that has failed. */
int pfs_connection_open(const char *device, const char *name);
/* Abort the connection. fuse_fd: the connection, or -1 if the device is known to be mounted. */
void pfs_connection_abort(const char *device, int fuse_fd);

#endif
