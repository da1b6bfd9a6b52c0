/* The redo worker is a process that receives pages and WAL records from a mount (redo_channel.h),
 * and returns the redone pages. It has a helper Postgres replay the records (redo_process.h), and
 * restarts that helper if it fails. The worker never touches the mount's files. */
#ifndef PFS_FS_POSTGRES_REDO_REDO_WORKER_H
#define PFS_FS_POSTGRES_REDO_REDO_WORKER_H

#include "fs/postgres/redo/redo_process.h"

#define PFS_REDO_WORKER_NAME "pagefs-redo"

/* Run the worker until the connection closes. The process must be dedicated to this. */
void pfs_redo_worker_serve(const struct pfs_redo_setup *setup);

/* Start a worker with this process's rights and namespaces. The worker isn't our child. It gets a
 * duplicate of mount_fd, and exits when that connection closes. */
int pfs_redo_worker_fork(const struct pfs_redo_setup *setup, int mount_fd) PFS_MUST_USE;

#endif
