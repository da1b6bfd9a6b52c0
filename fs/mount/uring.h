/* FUSE over io_uring (Linux 6.14, if root has set the fuse module's enable_uring).
 *
 * The kernel has a queue for each CPU, and puts a request into the queue of the CPU that issued it.
 * A queue has entries: buffers, each with a command that completes when a request is in it. The
 * next command carries the answer and asks for another request, so a request costs one system call.
 *
 * Here each entry gets a thread and a ring of its own with its first request, bound to its queue's
 * CPU. So the thread that gets a request also answers it, as in loop.h, and may block without
 * holding up others. The kernel uses the entry that became free last, whose memory is warm, so most
 * entries never need a thread. All are registered at the start: the kernel doesn't give a new entry
 * the requests that already wait, so these would stay queued behind requests that block.
 *
 * FORGET, INTERRUPT and notifications stay on /dev/fuse, so loop.h goes on running. If the kernel
 * refuses the entries, it sends everything there. Entries end with their process, so a supervised
 * mount can't use them; nor can one that may not abort its connection (invalidator.h). */
#ifndef PFS_MOUNT_URING_H
#define PFS_MOUNT_URING_H

#include <stdbool.h>
#include <sys/uio.h>

#include "base/cpu_latency.h"
#include "base/err.h"

struct fuse_session;
struct pfs_uring;
struct pfs_uring_entry;

/* False if pagefs was built without liburing 2.3 or later. */
extern const bool pfs_uring_is_built;

/* Whether this process may use io_uring at all. Check this before the reply to INIT accepts the
 * feature. */
bool pfs_uring_is_allowed(void);

/* Serve requests until stop_fd is readable, with up to max_threads for each CPU. All arguments are
 * borrowed until pfs_uring_stop(), which waits for the threads and accepts NULL. Errors:
 * PFS_ENOMEM; call pfs_uring_stop() then, too. */
int pfs_uring_start(struct fuse_session *se, int stop_fd, unsigned max_threads,
                    struct pfs_cpu_latency *latency, struct pfs_uring **out) PFS_MUST_USE;
void pfs_uring_stop(struct pfs_uring *u);

/* If this thread's request arrived by io_uring, accept `iov` as its reply, and return the reply's
 * length. Otherwise return 0. */
size_t pfs_uring_answer(const struct iovec *iov, int count);

/* Park this thread's entry, and return it; NULL if the thread has no entry. A request can only be
 * answered through its own entry. So the entry of a parked request (parking.h) and its thread wait
 * until it is unparked, and the queue gets a spare entry. */
struct pfs_uring_entry *pfs_uring_park(void);
void pfs_uring_unpark(struct pfs_uring_entry *e);
/* Send this thread's answers through the parked entry e from now on; NULL: stop doing so. */
void pfs_uring_answer_for(struct pfs_uring_entry *e);

#endif
