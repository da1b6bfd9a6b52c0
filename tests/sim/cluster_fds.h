/* The simulated descriptors, which cluster_net.c and cluster_poll.c share. Their numbers are higher
 * than those of files, which are real. */
#ifndef PFS_TESTS_SIM_CLUSTER_FDS_H
#define PFS_TESTS_SIM_CLUSTER_FDS_H

#include <errno.h>
#include <sys/epoll.h>

#include "tests/sim/cluster_os.h"

#define OS_FD_FIRST     (1 << 24)
#define OS_FDS          1024
#define OS_WINDOW_BYTES ((size_t)64 << 10)

enum os_fd_kind { FD_FREE, FD_EPOLL, FD_EVENT, FD_SOCKET, FD_LISTENING, FD_DIALING, FD_CONNECTED };

struct os_fd {
    enum os_fd_kind kind;
    unsigned machine;
    struct os_fd *epoll; /* that watches it */
    struct epoll_event watched;
    uint64_t count; /* of an eventfd; of a listener's connections that aren't accepted yet */

    unsigned port, other, other_port; /* other: the machine at the other end */
    struct os_fd *peer;               /* NULL: the other end is gone */
    struct os_fd *listener;           /* until it is accepted */
    /* The bytes that come to this end: taken <= arrived <= flying <= sent. */
    uint64_t taken, arrived, flying, sent;
    uint64_t due_ns;     /* when the flying ones arrive, or the answer to a dial, or the end */
    uint64_t timeout_ns; /* when it gives up on a partition */
    bool resets;         /* the end comes as an error */
    bool at_end;
    int error;
};

struct os_fds {
    unsigned n;
    struct os_fd at[OS_FDS];
    unsigned char windows[OS_FDS][OS_WINDOW_BYTES];
};

extern struct os_fds *os_fds;

struct os_fd *os_fd_add(unsigned machine, enum os_fd_kind kind);
/* NULL: this process has no such descriptor. */
struct os_fd *os_fd_find(int fd);
/* Wake the threads that poll it. */
void os_fd_changed(const struct os_fd *f);
void os_fd_close(struct os_fd *f);
/* Tell the other end of a socket that this one is gone. */
void os_socket_leave(struct os_fd *s, bool resets);

static inline int os_fd_number(const struct os_fd *f)
{
    return OS_FD_FIRST + (int)(f - os_fds->at);
}

static inline int os_refuse(int errnum)
{
    errno = errnum;
    return -1;
}

/* write() to a file. */
ssize_t os_disk_write(int fd, const void *buf, size_t len);

#endif
