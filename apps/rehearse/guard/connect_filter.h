/* A seccomp filter that suspends each connect() of a process and its descendants until this process
 * answers; see seccomp_unotify(2). Once the listener (the notification descriptor) is closed, all
 * their connect() calls fail with ENOSYS. */
#ifndef PFS_APPS_REHEARSE_GUARD_CONNECT_FILTER_H
#define PFS_APPS_REHEARSE_GUARD_CONNECT_FILTER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/err.h"

struct pfs_connect_call {
    uint64_t id;
    pid_t thread;
    bool is_readable; /* the fields below could be read from the calling process */
    bool is_datagram;
    int fd; /* the socket, in the calling process */
    struct sockaddr_storage address;
};

/* Check that the filter works on this system, by trying the functions below on a child that
 * connects to nothing.
 * Errors: PFS_EPERM, with the reason why they don't work here; PFS_EIO. */
int pfs_connect_filter_check(void) PFS_MUST_USE;

/* In a child: install the filter, and send its listener over a Unix socket. Without CAP_SYS_ADMIN
 * this sets no_new_privs. Makes only system calls. False, with errno, if it fails. */
bool pfs_connect_filter_install(int channel);
/* In the parent: receive the listener from the other end of that socket. Returns the listener,
 * which the caller closes, or -1. */
int pfs_connect_filter_accept(int channel, pid_t *child);

/* Wait for a call. False: the channel was shut down, or no process is left. */
bool pfs_connect_filter_next(int listener, int channel, struct pfs_connect_call *call);
/* Let the call proceed if `passes`, or else fail it with EACCES. False: the kernel didn't accept
 * the answer. */
bool pfs_connect_filter_answer(int listener, const struct pfs_connect_call *call, bool passes);

/* Return a descriptor of the call's socket, which the caller closes. -1: it can't be had, as before
 * Linux 5.6, or it belongs to another network namespace. */
int pfs_connect_filter_borrow(int listener, const struct pfs_connect_call *call);
/* Connect a borrowed socket to a port of 127.0.0.1, in place of the address that the call has asked
 * for. Returns the call's result, such as 0 or EINPROGRESS. *own_port is the socket's port if a new
 * connection was begun, and otherwise 0. */
int pfs_connect_filter_divert(int socket, unsigned port, unsigned *own_port);
/* End the call with this result, without running it. Returns as pfs_connect_filter_answer(). */
bool pfs_connect_filter_finish(int listener, const struct pfs_connect_call *call, int errnum);

#endif
