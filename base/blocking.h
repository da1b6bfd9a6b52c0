/* Lets code announce that its thread is about to block on a disk, a lock or a flush. The threads
 * that answer FUSE requests take turns at reading them; a thread that is about to block passes its
 * turn on first. Any code may call pfs_blocking(); it costs one load. */
#ifndef PFS_BASE_BLOCKING_H
#define PFS_BASE_BLOCKING_H

#include <pthread.h>
#include <stdbool.h>

typedef void pfs_blocking_cb(void *ctx);

/* Call cb once, in this thread, at its next pfs_blocking(). NULL cancels that. */
void pfs_blocking_expect(pfs_blocking_cb *cb, void *ctx);

/* Call this before anything that may take longer than a few microseconds. */
void pfs_blocking(void);

/* While this is on, the thread's reads of files, objects and served pages use only what is in
 * memory. Where they would wait for a disk or the network, they fail with PFS_EAGAIN instead. */
void pfs_memory_only(bool on);
bool pfs_is_memory_only(void);

/* Lock mu; calls pfs_blocking() first if the lock is taken. */
void pfs_mutex_lock(pthread_mutex_t *mu);

#endif
