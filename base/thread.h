/* Starting threads. Each has a name, which top -H, gdb and perf show; docs/design/locks.md lists
 * the main ones. For occasional work, a task of workers.h is cheaper than a thread. */
#ifndef PFS_BASE_THREAD_H
#define PFS_BASE_THREAD_H

#include <pthread.h>

#include "base/err.h"

/* Call run(arg) in a new thread, which has the caller's signal mask. The caller joins *thread; if
 * thread is NULL, the thread is detached. The name is a constant of at most 15 characters.
 * Errors: the system has no memory or no thread to spare. */
int pfs_thread_start(pthread_t *thread, const char *name, void *(*run)(void *arg),
                     void *arg) PFS_MUST_USE;

#endif
