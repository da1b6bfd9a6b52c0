/* The buffers into which threads read requests, and requests that have to be repeated.
 *
 * The buffers of a supervised mount outlive its process (handover.h), so no request is lost with
 * it. The next process asks the kernel which of them still wait for an answer, and handles these
 * again. This costs nothing while all goes well, and needs no recent kernel.
 *
 * A repeated request may have been carried out already. Most can simply be carried out twice. For
 * the others, the kernel has held their directories or their file locked all the time, so a change
 * there can only be the request's own. Threads: any. */
#ifndef PFS_MOUNT_REQUEST_SLOT_H
#define PFS_MOUNT_REQUEST_SLOT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Whether the kernel waits for the answer to a request that was read. */
bool pfs_request_is_pending(int fuse_fd, uint64_t unique);
/* Find the requests that an earlier process left unanswered. Returns their number; the next threads
 * that take a buffer get them. */
unsigned pfs_request_slots_recover(int fuse_fd);

/* Give this thread a buffer of PFS_REQUEST_BYTES. *left_len: the length of the unanswered request
 * in it, or 0. NULL: out of memory. */
void *pfs_request_slot_take(size_t *left_len);
void pfs_request_slot_put(void);

/* Whether this thread's request is being repeated. */
bool pfs_request_is_repeated(void);
/* Whether an earlier attempt has already carried out this request. Call this only in a supervised
 * mount, before an operation that must not happen twice. `state` is any value that the operation
 * changes; the result is true if it differs from its value at the first attempt. */
bool pfs_request_was_done(uint64_t state);

#endif
