/* FUSE passthrough: the kernel reads and writes a scratch file (fs/tree/scratch.h) itself, without
 * requests. Such a file is *lent* to the kernel. That requires Linux 6.9, a mount by root, and a
 * disk whose filesystem isn't stacked. Where it isn't possible or isn't wanted, the file is read
 * and written by requests like any other.
 *
 * Passthrough writes can't be refused, so the bound on scratch space relies on the writer to keep a
 * file below a known size, as Postgres does. So no file is lent on a branch with a quota, whose
 * users aren't trusted with the disk.
 *
 * To the kernel, a mount that has agreed on passthrough is a stacked filesystem: one overlay fits
 * on top of it, not two.
 *
 * The kernel's backing id for a lent file belongs to the connection. It stays valid when the
 * process is replaced, and is kept with each handle (handover.h). */
#ifndef PFS_MOUNT_PASSTHROUGH_H
#define PFS_MOUNT_PASSTHROUGH_H

#include "fs/mount/handles.h"

/* The functions below do nothing unless the handle refers to a scratch file. */

/* This thread is about to answer the OPEN or CREATE that made the handle. If the file is lent, set
 * open->backing_id, and make the answer say so. */
void pfs_passthrough_open(fuse_req_t req, struct pfs_open_handle *open, struct fuse_file_info *fi);
/* Restore a handle whose OPEN or CREATE an earlier process answered, with this backing id or 0. */
void pfs_passthrough_resume(struct pfs_open_handle *open, int32_t backing_id);
/* Call this when the handle is being closed. connection: the descriptor of the FUSE connection; -1
 * if it is closed. */
void pfs_passthrough_close(int connection, struct pfs_open_handle *open);

#endif
