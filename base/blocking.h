/* Lets code announce that its thread is about to block on a disk, a lock or a flush. The threads
 * that handle FUSE requests take turns reading them from the kernel, and a thread that is about to
 * block first lets another thread take over the reading. Any code may call pfs_blocking(); it costs
 * one memory load. */
#ifndef PFS_BASE_BLOCKING_H
#define PFS_BASE_BLOCKING_H

#include <pthread.h>
#include <stdbool.h>
#include <sys/types.h>

typedef void pfs_blocking_cb(void *ctx);

/* Call cb once, in this thread, at its next pfs_blocking(). NULL cancels that. */
void pfs_blocking_expect(pfs_blocking_cb *cb, void *ctx);

/* Call this before anything that may take longer than a few microseconds. */
void pfs_blocking(void);

/* Make this thread *impatient*, or patient again. An impatient thread's reads of files, objects and
 * served pages succeed only if the data is in memory, or comes from a local disk at once. Reads
 * that would take longer fail with PFS_EAGAIN. */
void pfs_impatient(bool on);
bool pfs_is_impatient(void);

/* Like pread(), but calls pfs_blocking() if the bytes aren't in memory. An impatient thread instead
 * waits up to a millisecond for the bytes, and then gets EAGAIN. If recent reads have taken longer
 * than that, it gets EAGAIN without waiting. A filesystem that can't tell what is in memory, such
 * as tmpfs, is always read. */
ssize_t pfs_pread(int fd, void *buf, size_t len, off_t off);

/* Lock mu; calls pfs_blocking() first if the lock is taken. */
void pfs_mutex_lock(pthread_mutex_t *mu);

#endif
