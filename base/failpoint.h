/* Failpoints: named steps at which a test can kill the process or make the step fail.
 *
 *     err = PFS_FAILPOINT("flush-begins");
 *
 * They are always compiled in; while none is set, each costs one branch that is never taken. With
 * PAGEFS_FAILPOINT=NAME[:N] in the environment, the process logs a line and kills itself (SIGKILL)
 * when it reaches NAME for the Nth time. With NAME:N:hang, only that thread stops, for good. With
 * NAME:N:fail, the step fails from then on, as on a full disk.
 * docs/design/testing.md lists the names.
 * Threads: any; set a failpoint before other threads start. */
#ifndef PFS_BASE_FAILPOINT_H
#define PFS_BASE_FAILPOINT_H

#include <stdatomic.h>
#include <stdbool.h>

#include "base/err.h"

extern atomic_bool pfs_failpoint_is_set;

/* 0, or the error that a test injects here. */
#define PFS_FAILPOINT(name)                                                                        \
    (__builtin_expect(atomic_load_explicit(&pfs_failpoint_is_set, memory_order_relaxed), 0)        \
         ? pfs_failpoint_pass((name), NULL)                                                        \
         : 0)

/* Like PFS_FAILPOINT(), for a step of replacing the file at `path`. The failpoint's name is the
 * file's base name followed by the step, such as "manifest-renamed". */
#define PFS_FAILPOINT_FILE(path, step)                                                             \
    (__builtin_expect(atomic_load_explicit(&pfs_failpoint_is_set, memory_order_relaxed), 0)        \
         ? pfs_failpoint_pass((path), (step))                                                      \
         : 0)

/* Called by the macros. With a step, the failpoint is "<last part of name>-<step>". */
int pfs_failpoint_pass(const char *name, const char *step) PFS_MUST_USE;

/* For tests: make the failpoint return err, once, at the nth pass from now (1: the next); err 0
 * kills the process instead. name is borrowed; NULL clears the failpoint. */
void pfs_failpoint_set(const char *name, unsigned nth, int err);

/* Whether the failpoint has triggered. */
bool pfs_failpoint_met(void);

/* Set a failpoint from NAME[:N[:hang|:fail]], as in the environment. Errors: PFS_EINVAL. */
int pfs_failpoint_parse(const char *text) PFS_MUST_USE;

#endif
