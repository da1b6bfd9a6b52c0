/* A background task that speeds up the start of future copies. It summarizes WAL segments for lazy
 * redo (wal_summary.h) soon after a server has finished them, redoes hot pages (redo_ahead.h), and
 * trims the caches. Summarizing takes at most 10 % of the task's time, and redo 2 % of the time of
 * all CPUs. Only speed depends on the task.
 * Threads: any. A process has one such task. */
#ifndef PFS_FS_POSTGRES_REDO_SUMMARY_TASK_H
#define PFS_FS_POSTGRES_REDO_SUMMARY_TASK_H

#include "fs/volume/volume.h"

struct pfs_summary_task_config {
    struct pfs_volume *volume;
    bool is_served;
    bool redoes_ahead;
};

/* Start the task. Errors: those of pfs_task_start(). */
int pfs_summary_task_start(const struct pfs_summary_task_config *config) PFS_MUST_USE;
/* Stop the task, and empty the caches. Call this when all recoveries have ended, even if the task
 * wasn't started. */
void pfs_summary_task_stop(void);

/* Tell the task that a WAL segment of this branch was closed or, if branch is 0, that a recovery
 * has used the cache. */
void pfs_summary_task_nudge(uint32_t branch);

#endif
