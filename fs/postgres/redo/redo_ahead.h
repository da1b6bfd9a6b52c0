/* Replays WAL in the background on a running server's *hot* pages, which have many WAL records. The
 * lazy recovery of the server's first copy then finds a recent version of each in the cache
 * (page_versions.h). Nothing is stored, and only speed depends on it.
 *
 * The worker process (redo_worker.h) is a child of the mount, and lives for one call. It runs the
 * server's own `postgres` as the cluster's owner. This happens without a request, so it must give
 * that user no new privileges: the server must be in the mount's namespaces, and the program must
 * belong to root or to the mount's user.
 * Threads: any. */
#ifndef PFS_FS_POSTGRES_REDO_REDO_AHEAD_H
#define PFS_FS_POSTGRES_REDO_REDO_AHEAD_H

#include "fs/postgres/redo/crashed_cluster.h"

/* Redo hot pages of the cluster for a limited time. This replaces the thread's deadline
 * (base/cancel.h), since the branch can't be deleted during the call.
 * Errors: PFS_ECANCELED the next call continues the work; PFS_ENOTSUP there is no suitable server,
 * or lazy redo doesn't apply; those of redo. */
int pfs_redo_ahead(const struct pfs_crashed_cluster *c) PFS_MUST_USE;

/* Run as the worker. A program that uses pfs_redo_ahead() must call this first if its argv[0] is
 * PFS_REDO_WORKER_NAME. */
_Noreturn void pfs_redo_ahead_work(void);

#endif
