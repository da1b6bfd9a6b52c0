/* Cancellation of work that was requested from outside: the command that waits for it may be
 * interrupted, or the process may be shutting down. The code that accepts such work registers a
 * flag for its thread, and long operations check the flag between two steps. A thread without a
 * flag is never canceled. */
#ifndef PFS_BASE_CANCEL_H
#define PFS_BASE_CANCEL_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Cancel this thread's work as soon as *flag is set. The flag is borrowed; NULL unregisters it. */
void pfs_cancel_by(const atomic_bool *flag);

/* Also cancel it from this moment on (pfs_mono_ns()); 0: no longer. */
void pfs_cancel_at(uint64_t ns);

/* Also cancel it if this returns true at a check; NULL: no longer. */
void pfs_cancel_if(bool (*gives_up)(void *ctx), void *ctx);

/* This thread's flag, to be handed to threads that share the work, and to requests that wait. NULL
 * if it has none. */
const atomic_bool *pfs_cancel_flag(void);

/* Call this between two steps. Errors: PFS_ECANCELED the caller must stop here. */
int pfs_canceled(void) PFS_MUST_USE;

/* Sleep between two attempts. Errors: PFS_ECANCELED, within a tenth of a second. */
int pfs_cancel_sleep(uint64_t ns) PFS_MUST_USE;

#endif
