/* Works ahead for copies: summarizes WAL segments soon after a server has finished them, redoes hot
 * pages (redo_ahead.h), and trims the caches. Summaries get at most a tenth of its time, and pages
 * a fiftieth of the CPUs'. Nothing but speed depends on it.
 * Threads: any. There is one in a process. */
#ifndef PFS_FS_POSTGRES_REDO_SUMMARY_TASK_H
#define PFS_FS_POSTGRES_REDO_SUMMARY_TASK_H

#include "fs/volume/volume.h"

struct pfs_summary_task_config {
    struct pfs_volume *volume;
    bool is_served;
    bool redoes_ahead;
};

/* Errors: those of pfs_task_start(). */
int pfs_summary_task_start(const struct pfs_summary_task_config *config) PFS_MUST_USE;
/* Call this when all recoveries have ended, also without a start. It empties the caches. */
void pfs_summary_task_stop(void);

/* A WAL segment of this branch was closed; with 0, a recovery has used the cache. */
void pfs_summary_task_nudge(uint32_t branch);

#endif
