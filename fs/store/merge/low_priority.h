/* Threads that use only CPU and disk time that others don't need. */
#ifndef PFS_FS_STORE_MERGE_LOW_PRIORITY_H
#define PFS_FS_STORE_MERGE_LOW_PRIORITY_H

#include <stdbool.h>

/* Make this thread one of them, for good. */
void pfs_low_priority_begin(void);

/* Suspend the low priority while holding a lock that other threads take, so that they don't wait.
 * Pauses nest. Does nothing in other threads. */
void pfs_low_priority_pause(void);
void pfs_low_priority_resume(void);

/* Suspend it, or no longer, because writers are waiting for this thread's work. Calls don't nest,
 * and cost nothing unless `lift` has changed. */
void pfs_low_priority_lift(bool lift);

#endif
