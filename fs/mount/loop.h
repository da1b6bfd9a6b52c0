/* The threads that read and answer FUSE requests.
 *
 * Normally one thread reads: it takes a request, answers it, and reads the next one, without a
 * wake-up in between. Before it waits for a disk, a lock or a flush (base/blocking.h), it arranges
 * for the next request to wake another thread. When requests arrive faster than one thread can
 * answer them, several threads read, at most one per CPU. A reader that finds no request polls for
 * some microseconds before it sleeps, and yields to any thread that needs the CPU: waking a thread
 * on another CPU takes longer than most requests. It stops polling while that rarely succeeds, and
 * while the CPUs are busy (base/priority.h). */
#ifndef PFS_MOUNT_LOOP_H
#define PFS_MOUNT_LOOP_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"

struct fuse_session;

/* Serve until the session ends, by an unmount, or by fuse_session_exit() and a signal to the
 * calling thread, which itself only waits. spin_us: how long a reader polls; 0: not at all. awake:
 * keep the CPUs from halting while requests arrive quickly (cpu_latency.h). */
int pfs_loop_run(struct fuse_session *se, unsigned max_threads, unsigned spin_us,
                 bool awake) PFS_MUST_USE;

/* While this is on, the calling thread doesn't count towards max_threads, since it may wait for a
 * long time. Does nothing for the threads of io_uring. */
void pfs_loop_exempt(bool on);

/* read(2) of the session's descriptor for the loop's threads; a plain read(2) for others. */
ssize_t pfs_loop_read(int fd, void *buf, size_t size);

#endif
