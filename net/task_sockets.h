/* Wakes tasks (base/workers.h) when their sockets are ready, so that a task can keep connections
 * without keeping a thread. One thread, named "sockets", waits for all sockets of the process, and
 * does nothing else. It exists while any socket is added. Threads: any; this module's lock is taken
 * before the locks of base/workers.h. */
#ifndef PFS_NET_TASK_SOCKETS_H
#define PFS_NET_TASK_SOCKETS_H

#include "base/workers.h"

/* Embedded in its owner. */
struct pfs_task_socket {
    struct pfs_task *task; /* NULL: adding it has failed */
    int fd;
    atomic_bool is_ready; /* set before the task is woken; the task clears it */
    uint32_t watched;     /* private */
};

/* Add a socket, which must be removed before it is closed. Errors: PFS_ENOMEM; those of the
 * system. */
int pfs_task_socket_add(struct pfs_task_socket *s, int fd, struct pfs_task *task) PFS_MUST_USE;
void pfs_task_socket_remove(struct pfs_task_socket *s);

/* Wake the task once, when one of these epoll events occurs on the socket. The socket wakes the
 * task only after this call, but the wake-up may be spurious. Returns false if the kernel
 * refuses. */
bool pfs_task_socket_await(struct pfs_task_socket *s, uint32_t events);

#endif
