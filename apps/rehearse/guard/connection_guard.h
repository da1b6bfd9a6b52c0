/* Prevents a command from connecting to any Postgres server except one
 * (docs/design/connection-guard.md). It prevents accidents, and doesn't confine an attacker.
 * Threads: only one thread calls these functions; the guard starts threads of its own. */
#ifndef PFS_APPS_REHEARSE_GUARD_CONNECTION_GUARD_H
#define PFS_APPS_REHEARSE_GUARD_CONNECTION_GUARD_H

#include <pthread.h>

#include "apps/rehearse/guard/known_servers.h"

#define PFS_GUARD_ALLOWED_MAX 16
/* The most addresses to report; fatal and other refusals count separately. */
#define PFS_GUARD_REFUSALS_MAX 16

/* The first refused attempt to reach an address. The texts are for the user. */
struct pfs_guard_refusal {
    struct pfs_path program, address, reason, advice;
    bool is_fatal; /* the attempt fails the rehearsal; see pfs_guard_is_fatal() */
};

/* Zeroed at first. */
struct pfs_guard {
    /* Set by the caller. An address is HOST:PORT, a socket's path, or "all". */
    const char *allowed[PFS_GUARD_ALLOWED_MAX + 1];
    bool is_strict;
    /* HOST:PORT, or "". Connections to this address are made to the copy instead. The guard's
     * thread reports each one's own port, before the command can send anything on it. */
    struct pfs_path redirected;
    void (*on_redirect)(void *ctx, unsigned client_port);
    void *ctx;

    /* Results. They belong to the guard's threads until pfs_guard_stop(). */
    struct pfs_path unguarded; /* why the guard is inactive and blocks no connections; or "" */
    struct pfs_guard_refusal *refusals;
    size_t n_refusals;
    bool has_uninspected; /* a connection has passed although its protocol couldn't be read */

    /* Private. */
    struct pfs_known_servers known;
    struct pfs_path copy;
    unsigned copy_port; /* at 127.0.0.1 */
    int channel[2];     /* the thread's end, and the command's */
    pid_t command;
    pthread_t thread;
    pthread_mutex_t mu;             /* a leaf lock, which guards the refusals */
    struct pfs_guard_relay *relays; /* the connections that are being inspected */
    bool is_running;
};

/* Check the command's arguments and the kernel, and note the servers in the environment, which
 * must still be the user's. After an error there is nothing to release.
 * Errors: PFS_EINVAL an allowed address is malformed; PFS_EPERM an argument names a server, or the
 *         guard is strict and can't work here; PFS_EIO. */
int pfs_guard_prepare(struct pfs_guard *g, const char *const *args) PFS_MUST_USE;
/* Add a known server that the command must not reach, by its URL, connection string or HOST:PORT.
 * Other texts are ignored. */
void pfs_guard_add_server(struct pfs_guard *g, const char *address, const char *origin);

/* Start to check the connections of one command, which may reach the server at this URL. */
int pfs_guard_start(struct pfs_guard *g, const char *url) PFS_MUST_USE;
/* The `prepare` callback for the guarded command's struct pfs_child. */
const char *pfs_guard_enter(void *guard);
/* Stop the guard, if it was started. Any remaining processes of the command can't connect any
 * more. */
void pfs_guard_stop(struct pfs_guard *g);
/* Free the guard's resources. */
void pfs_guard_release(struct pfs_guard *g);

#endif
