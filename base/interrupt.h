/* Ctrl-C and its like, for commands that must clean up before they end. */
#ifndef PFS_BASE_INTERRUPT_H
#define PFS_BASE_INTERRUPT_H

#include <signal.h>
#include <stdbool.h>

#include "base/err.h"

/* SIGINT, SIGTERM and SIGHUP, except those that this process ignores, as under nohup. */
void pfs_interrupt_signals(sigset_t *out);

/* From now on, these signals don't end this process, but make pfs_interrupted() true.
 * pfs_check_interrupt() then fails with PFS_ECANCELED. */
void pfs_catch_interrupts(void);
bool pfs_interrupted(void);
int pfs_check_interrupt(void) PFS_MUST_USE;
/* Let a cleanup run after an interrupt, until the next one. */
void pfs_forget_interrupt(void);

#endif
