/* Turns SIGTERM, SIGINT and SIGHUP into a call of pfs_node_stop(), or of a callback that stops
 * several nodes. A thread receives the signals, since a signal handler can't take locks. */
#ifndef PFS_NODE_STOP_SIGNALS_H
#define PFS_NODE_STOP_SIGNALS_H

#include <signal.h>

#include "fs/node/node.h"

#define PFS_WAKE_SIGNAL SIGUSR1 /* does nothing but interrupt the system call of a thread */

struct pfs_stop_signals {
    void (*stop)(void *ctx);
    void *ctx;
    const char *doing; /* for the log */
    pthread_t thread;
    atomic_bool over;
};

/* Block the signals. Call this before any thread is started, so that all threads inherit it. */
void pfs_stop_signals_block(void);

/* Until pfs_stop_signals_end(), each of the signals stops the node, including a signal that is
 * already pending. */
int pfs_stop_signals_start(struct pfs_stop_signals *s, struct pfs_node *node) PFS_MUST_USE;
/* Like pfs_stop_signals_start(), but each signal calls stop(ctx). */
int pfs_stop_signals_call(struct pfs_stop_signals *s, void (*stop)(void *ctx),
                          void *ctx) PFS_MUST_USE;
void pfs_stop_signals_end(struct pfs_stop_signals *s);

#endif
