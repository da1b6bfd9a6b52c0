/* Keeps a server from running without full_page_writes where its pages may be torn. The setting may
 * be off on pagefs only because the mount journals each page whole (whole_write.h). Two things end
 * that guarantee:
 *
 * 1. The WAL leaves the volume, and may be replayed on an ordinary disk. So when a server begins a
 *    base backup, sends WAL or has a segment for its archive, the mount turns the setting on in
 *    postgresql.auto.conf, where `pg tune` and ALTER SYSTEM turn it off, and has the server reload.
 *    A value in postgresql.conf or on the command line is the user's lasting choice, and stays.
 * 2. The mount can't inspect the server's processes. It then refuses the server's start.
 *
 * Threads: those of requests. */
#ifndef PFS_MOUNT_PAGE_IMAGE_GUARD_H
#define PFS_MOUNT_PAGE_IMAGE_GUARD_H

#include "fs/mount/fuse_node.h"

/* Call this before a file is opened. Errors: PFS_EPERM the server may not start. */
int pfs_page_image_guard_open(struct pfs_mount *m, const struct pfs_fuse_node *file,
                              int flags) PFS_MUST_USE;

/* Call this before the current request marks a WAL segment as ready for the archive. data: the
 * cluster's directory. */
void pfs_page_image_guard_archives(struct pfs_mount *m, const struct pfs_fuse_node *data);

#endif
