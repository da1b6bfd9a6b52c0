/* Lowers the priority of background threads, so that they use only idle CPU and disk time. */
#ifndef PFS_FS_STORE_MERGE_LOW_PRIORITY_H
#define PFS_FS_STORE_MERGE_LOW_PRIORITY_H

#include <stdbool.h>

/* Give the calling thread low priority for the rest of its life. */
void pfs_low_priority_begin(void);
/* Whether the calling thread has low priority, and hasn't paused it. A lift doesn't count. */
bool pfs_low_priority_is_on(void);

/* Suspend the low priority while holding a lock that other threads take, so that they don't wait.
 * Pauses nest. Does nothing in threads of normal priority. */
void pfs_low_priority_pause(void);
void pfs_low_priority_resume(void);

/* With `lift`, suspend the low priority because writers are waiting for this thread's work; without
 * it, return to low priority. Calls don't nest, and cost nothing unless `lift` has changed. */
void pfs_low_priority_lift(bool lift);

#endif
