/* Informs the user when a mount or a command waits for a store or for another mount to end: after
 * two seconds it prints the reason and the longest possible wait. */
#ifndef PFS_NODE_WAIT_NOTICE_H
#define PFS_NODE_WAIT_NOTICE_H

#include "base/waiting.h"
#include "base/workers.h"

#define PFS_WAIT_NOTICE "waiting for " /* begins each line */

/* Shows a line to the user, as pfs_daemon_tell() does. */
typedef void pfs_tell_fn(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

struct pfs_wait_notice {
    pfs_tell_fn *tell;
    struct pfs_waiting waiting;
    struct pfs_task task;
    char last[sizeof(((struct pfs_waiting *)0)->what)]; /* what was printed last */
};

/* Report the calling thread's waits until pfs_wait_notice_stop(). Best effort. */
void pfs_wait_notice_start(struct pfs_wait_notice *p, pfs_tell_fn *tell);
void pfs_wait_notice_stop(struct pfs_wait_notice *p);

#endif
