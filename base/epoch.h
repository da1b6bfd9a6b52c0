/* Epoch-based reclamation: determines when no request can still hold a pointer to a shared object.
 *
 * Requests look up shared objects, such as the tree of a branch, without a lock. To free one, first
 * remove it from where requests find it, then close the epoch, and free it when all requests that
 * were under way at that moment have ended. This costs a request two stores.
 *
 * Requests are tracked per thread, so all volumes that the process has open share the same epochs.
 * A slow request for one volume can delay freeing in another, but no more.
 * Threads: any. */
#ifndef PFS_BASE_EPOCH_H
#define PFS_BASE_EPOCH_H

#include <stdbool.h>
#include <stdint.h>

/* Mark the beginning and the end of a request on this thread. Nested calls do nothing. */
void pfs_epoch_begin(void);
void pfs_epoch_end(void);

/* End the current epoch and return its number. Requests that begin from now on belong to a later
 * one. */
uint64_t pfs_epoch_close(void);
/* Whether all requests of that epoch and earlier ones have ended. */
bool pfs_epoch_passed(uint64_t epoch);
/* Wait until pfs_epoch_passed() is true for `epoch`. The caller must not be in a request, nor hold
 * a lock that a request might take. */
void pfs_epoch_wait(uint64_t epoch);
/* Whether this thread is in a request of that epoch or an earlier one. */
bool pfs_epoch_is_within(uint64_t epoch);

/* Between pause and resume, this thread's current request, if any, doesn't delay reclamation. The
 * request must not use any object that it looked up before the pause. */
void pfs_epoch_pause(void);
void pfs_epoch_resume(void);

#endif
