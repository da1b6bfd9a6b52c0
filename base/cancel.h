/* Cancellation of long work. The code that accepts the work registers sources of cancellation for
 * its thread: a flag, a deadline, a callback, or signals such as Ctrl-C. The code that does the
 * work calls pfs_canceled() between two steps, and needn't know the source. A thread without a
 * source is never canceled, so a Ctrl-C doesn't stop background threads.
 *
 * Cleanup must still work after a Ctrl-C. So requests to a mount or a pageserver ignore signals,
 * unless they stream a list. A cleanup that runs programs or long SQL statements first calls
 * pfs_cancel_forget_signal(). A step that must never stop halfway uses pfs_cancel_ignore(). */
#ifndef PFS_BASE_CANCEL_H
#define PFS_BASE_CANCEL_H

#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* --- sources ---------------------------------------------------------------------------------- */

/* Cancel this thread's work as soon as *flag is set. The flag is borrowed; NULL unregisters it. */
void pfs_cancel_by(const atomic_bool *flag);

/* Also cancel this thread's work once pfs_mono_ns() reaches `ns`. 0 removes the deadline. */
void pfs_cancel_at(uint64_t ns);

/* Also cancel this thread's work if `gives_up` returns true when cancellation is checked. NULL
 * removes the callback. */
void pfs_cancel_if(bool (*gives_up)(void *ctx), void *ctx);

/* Also cancel it when one of the signals below arrives. They are blocked, and no longer end the
 * process. Each check in this thread then costs a system call. Threads: the main one. */
void pfs_cancel_on_signals(void);

/* SIGINT, SIGTERM and SIGHUP, except those that this process ignores, as under nohup. */
void pfs_cancel_signal_set(sigset_t *out);

/* The last signal that a check has received, or 0. */
int pfs_cancel_last_signal(void);

/* Forget that signal, so that a cleanup can run until the next one arrives. */
void pfs_cancel_forget_signal(void);

/* This thread's flag, to be handed to threads that share the work, and to requests that wait. NULL
 * if it has none. */
const atomic_bool *pfs_cancel_flag(void);

/* --- checks ----------------------------------------------------------------------------------- */

/* Call this between two steps. Errors: PFS_ECANCELED the caller must stop here. */
int pfs_canceled(void) PFS_MUST_USE;

/* The same check, but it leaves the thread's error message unchanged. */
bool pfs_is_canceled(void);

/* Sleep between two attempts. Errors: PFS_ECANCELED, within a tenth of a second. */
int pfs_cancel_sleep(uint64_t ns) PFS_MUST_USE;

/* --- steps that must be completed ------------------------------------------------------------- */

enum {
    PFS_CANCEL_FLAG = 1,
    PFS_CANCEL_DEADLINE = 2,
    PFS_CANCEL_CALLBACK = 4,
    PFS_CANCEL_SIGNALS = 8,
    PFS_CANCEL_ALL = 15,
};

/* Like pfs_canceled(), without these sources. For waits that a cleanup needs, too. */
int pfs_canceled_except(unsigned sources) PFS_MUST_USE;

/* Make this thread's checks ignore these sources, too. Returns those that it ignored before. */
unsigned pfs_cancel_ignore(unsigned sources);

/* Ignore exactly these sources again. The next check reports what has happened in the meantime. A
 * new thread ignores signals; to share another thread's work, it passes that thread's value. */
void pfs_cancel_restore(unsigned ignored);

#endif
