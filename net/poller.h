/* What an event loop waits on: a set of sockets (level-triggered epoll), and a way for other
 * threads to wake the loop. */
#ifndef PFS_NET_POLLER_H
#define PFS_NET_POLLER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/epoll.h>

#include "base/err.h"

#define PFS_POLLER_EVENTS 64 /* the most that one wait returns */

struct pfs_poller {
    int epoll_fd, wake_fd;
};
#define PFS_POLLER_CLOSED ((struct pfs_poller){-1, -1})

/* Create the poller's descriptors. Errors: those of the system; the poller is then
 * PFS_POLLER_CLOSED. */
int pfs_poller_init(struct pfs_poller *p) PFS_MUST_USE;
/* p may be PFS_POLLER_CLOSED. */
void pfs_poller_release(struct pfs_poller *p);

/* Wait for these events of fd from now on, and report them by `tag`, which isn't NULL. *watched
 * holds the events that were set last, 0 at first; nothing is done if they are the same. Closing fd
 * ends the watch. Returns false, with errno, if the kernel refuses. */
bool pfs_poller_watch(struct pfs_poller *p, int fd, void *tag, uint32_t events, uint32_t *watched);

/* Wait for events or a wake-up, for up to timeout_ms (-1: no limit). Returns the number of tags,
 * which may be 0, or an error of the system. Threads: one at a time. */
int pfs_poller_wait(struct pfs_poller *p, int timeout_ms, void *tags[PFS_POLLER_EVENTS]);

/* End the current wait, or else the next one. Threads: any, and signal handlers. */
void pfs_poller_wake(const struct pfs_poller *p);

#endif
