/* Lets a command connect only to the copy, to itself, and to the addresses that the user allows
 * (docs/design/connection-guard.md). It prevents accidents, and doesn't confine an attacker.
 * Threads: only one thread calls these functions; the guard starts a thread of its own. */
#ifndef PFS_APPS_REHEARSE_GUARD_CONNECTION_GUARD_H
#define PFS_APPS_REHEARSE_GUARD_CONNECTION_GUARD_H

#include <pthread.h>
#include <stdbool.h>

#include "base/err.h"
#include "base/path.h"

#define PFS_GUARD_ALLOWED_MAX 16
/* The most addresses to report; fatal and other refusals count separately. */
#define PFS_GUARD_REFUSALS_MAX 16

/* The first refused attempt to reach an address. The texts are for the user. */
struct pfs_guard_refusal {
    struct pfs_path program, address, advice;
    bool is_fatal; /* the attempt fails the rehearsal; see PFS_CONNECT_POSTGRES */
};

/* Zeroed at first. */
struct pfs_guard {
    /* Set by the caller. An address is HOST:PORT, a socket's path, or "all". */
    const char *allowed[PFS_GUARD_ALLOWED_MAX + 1];
    /* HOST:PORT, or "". Connections to this address are made to the copy instead. The guard's
     * thread reports each one's own port, before the command can send anything on it. */
    struct pfs_path redirected;
    void (*on_redirect)(void *ctx, unsigned client_port);
    void *ctx;

    /* Results. They belong to the guard's thread until pfs_guard_stop(). */
    bool is_off; /* the user has allowed "all" */
    struct pfs_guard_refusal *refusals;
    size_t n_refusals;

    /* Private. */
    unsigned copy_port; /* at 127.0.0.1 */
    int channel[2];     /* the thread's end, and the command's */
    pid_t command;
    pthread_t thread;
    bool is_running;
};

/* Check the allowed addresses and the kernel. After an error there is nothing to release.
 * Errors: PFS_EINVAL an allowed address is malformed; PFS_EPERM the guard can't work here;
 *         PFS_EIO. */
int pfs_guard_prepare(struct pfs_guard *g) PFS_MUST_USE;

/* Start to check the connections of one command, whose copy is at this port of 127.0.0.1. */
int pfs_guard_start(struct pfs_guard *g, unsigned copy_port) PFS_MUST_USE;
/* The `prepare` callback for the guarded command's struct pfs_child. */
const char *pfs_guard_enter(void *guard);
/* Stop the guard, if it was started. Any remaining processes of the command can't connect any
 * more. */
void pfs_guard_stop(struct pfs_guard *g);
/* Free the guard's resources. */
void pfs_guard_release(struct pfs_guard *g);

#endif
