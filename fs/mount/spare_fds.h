/* Keeps a supervised mount (supervisor.h) alive by letting processes hold duplicates of its
 * descriptors: the FUSE connection first, then all others that a supervisor needs to continue the
 * mount. While any process holds them, programs on the mount wait for a new process to serve it,
 * and get no error. Holding gives no right to serve; the locks of handover_dir.h do.
 *
 * Each holder listens at a socket held.WHO.RANDOM in the mount's handover directory. It sends one
 * byte with the descriptors to whoever connects, and reads nothing. As nobody knows all holders, a
 * mount is ended by aborting its connection. Threads: any. */
#ifndef PFS_MOUNT_SPARE_FDS_H
#define PFS_MOUNT_SPARE_FDS_H

#include <stdbool.h>

#include "base/path.h"

/* More than needed, so that a holder can pass on descriptors that a later version adds. */
#define PFS_SPARE_MAX 16

struct pfs_spare_fds {
    unsigned n;
    int fds[PFS_SPARE_MAX];
};

/* Fetch the descriptors from a holder whose socket is named for `who`; NULL: from any holder.
 * Ownership: the caller closes them. Errors: PFS_ENOENT nobody holds a live connection; PFS_EAGAIN
 * a holder may have one, but doesn't answer. */
int pfs_spare_fetch(const char *dir, const char *who, struct pfs_spare_fds *out) PFS_MUST_USE;
void pfs_spare_close(struct pfs_spare_fds *spare);

/* Create a holder's nonblocking socket. Once it is closed, the next fetch removes its file. */
int pfs_spare_listen(const char *dir, const char *who, int *listener) PFS_MUST_USE;
/* Whether the holder's socket is no longer in dir: the mount was shut down, and the holder must
 * close its descriptors. */
bool pfs_spare_is_removed(const char *dir, int listener);
/* Send the descriptors to all clients that have connected. Doesn't block. */
void pfs_spare_give(int listener, const struct pfs_spare_fds *spare);

/* Whether a FUSE connection has been unmounted or aborted. */
bool pfs_connection_has_ended(int fuse_fd);
/* Open a fusectl file, such as "abort", of this device's ("0:52") connection for writing. The
 * descriptor keeps referring to this connection, even if another one reuses its number. Returns -1
 * on failure. */
int pfs_connection_open(const char *device, const char *name);
/* Abort the connection. fuse_fd: the connection, or -1 if the device is known to be mounted. */
void pfs_connection_abort(const char *device, int fuse_fd);

#endif
