/* Lets FUSE requests wait without occupying a thread.
 *
 * An operation that has changed nothing yet can *park* its request: the request is copied, and
 * isn't answered yet. Later another thread *resumes* it, from its start. Meanwhile it holds no
 * resource that other requests need:
 *
 * 1. Its thread and its buffer are free. With io_uring it keeps both, and spare ones are added.
 * 2. It doesn't count towards the kernel's limit on reading ahead, where fusectl can be reached.
 *
 * If the process of a supervised mount dies, the next one fails the parked requests with EIO.
 * Threads: any. */
#ifndef PFS_MOUNT_PARKING_H
#define PFS_MOUNT_PARKING_H

#include "fs/mount/mount.h"

/* How many requests of readahead and asynchronous direct I/O may be under way. The kernel's default
 * of 12 dates from single-threaded servers. */
#define PFS_BACKGROUND_MAX 64

struct pfs_parked_request;

/* Call this before the first request. device: of the mount, as "0:52". */
void pfs_parking_start(struct pfs_mount *m, const char *device);
/* Wait until all parked requests are answered. */
void pfs_parking_await_empty(void);
/* Call this after the last request. */
void pfs_parking_stop(void);

/* Park this thread's request. Its operation must end with fuse_reply_none(), and may no longer use
 * its open file. NULL: out of memory. */
struct pfs_parked_request *pfs_request_park(void);
/* Whether this thread's request has been parked. */
bool pfs_request_is_parked(void);

/* Handle a request again, in a buffer of PFS_REQUEST_BYTES. It is freed unless parked anew. */
void pfs_request_resume(struct pfs_parked_request *r, char *buffer);

/* How many requests are parked. */
unsigned pfs_parking_count(void);

#endif
