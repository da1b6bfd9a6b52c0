/* Run n independent tasks on a few threads. */
#ifndef PFS_BASE_PARALLEL_H
#define PFS_BASE_PARALLEL_H

#include "base/err.h"

#define PFS_PARALLEL_MAX 16

/* The number of threads for work that keeps CPUs busy: one for each CPU that the process may use
 * at the first call, fewer in a container with little memory, and at most PFS_PARALLEL_MAX. */
unsigned pfs_parallel_cpus(void);

/* Call one(ctx, i) for each i below n on at most `threads` threads, including the caller's, which
 * runs task 0. After the first error no further tasks start; the function waits for those that are
 * running and returns that error with its message. Canceling the caller (cancel.h) cancels the
 * tasks, too. */
int pfs_parallel(unsigned threads, unsigned n, int (*one)(void *ctx, unsigned i),
                 void *ctx) PFS_MUST_USE;

#endif
