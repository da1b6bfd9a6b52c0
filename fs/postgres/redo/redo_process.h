/* The redo process replays WAL records on single pages for a redo worker (redo_worker.h). It is the
 * cluster's own `postgres`, run as a standby in a scratch directory. It has no catalogs and never
 * becomes consistent. It replays whatever WAL is written for it, on the sparse files of the
 * relations in page_record.h. Threads: one, in a process that has no others. */
#ifndef PFS_FS_POSTGRES_REDO_REDO_PROCESS_H
#define PFS_FS_POSTGRES_REDO_REDO_PROCESS_H

#include <sys/types.h>

#include "fs/postgres/redo/redo_channel.h"
#include "fs/postgres/redo/wal_writer.h"

#define PFS_REDO_FIRST_LSN (UINT64_C(1) << 60) /* where its WAL begins: above all real LSNs */
#define PFS_REDO_WORKER_FD 3                   /* the connection to the mount, in a worker */

struct pfs_redo_setup {
    const char *bindir, *version;
    bool logs_hints; /* the cluster has checksums or wal_log_hints */
    struct pfs_redo_offer offer;
};

struct pfs_redo_process {
    struct pfs_wal_writer wal; /* add records here */
    pid_t server, startup;     /* 0: it doesn't run */
    char dir[48];
    int dir_fd, log_fd, watch_fd, segment_fd; /* 0: not open */
    pfs_lsn segment, oldest_segment;
};

/* Start the redo process, and change the working directory to its directory. Call
 * pfs_redo_process_stop() even after an error.
 * Errors: PFS_EIO, with the end of its log; those of writing. */
int pfs_redo_process_start(const struct pfs_redo_setup *setup,
                           struct pfs_redo_process *out) PFS_MUST_USE;
/* Stop the redo process, and remove its directory. May be repeated. */
void pfs_redo_process_stop(struct pfs_redo_process *p);

/* Wait, without a time limit, until the redo process has replayed all records and written all
 * pages.
 * Errors: those of pfs_redo_process_start(), also when the mount hangs up. */
int pfs_redo_process_replay(struct pfs_redo_process *p) PFS_MUST_USE;

#endif
