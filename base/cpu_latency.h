/* Keeps the CPUs from halting while requests arrive quickly.
 *
 * A request and its answer each wake a thread, usually on a CPU that has just become idle. Where
 * idle CPUs halt (a virtual machine without halt polling, deep C-states), each wake-up takes 25 to
 * 60 us, several times as long as the request itself. Linux lets a process ask for fast wake-ups by
 * holding /dev/cpu_dma_latency open (Documentation/power/pm_qos_interface). Idle CPUs then spin, so
 * pagefs requests fast wake-ups only under load. It starts when PFS_CPU_LATENCY_MIN requests arrive
 * within a window of PFS_CPU_LATENCY_WINDOW_NS, and stops when a window has fewer than a quarter as
 * many.
 *
 * Only root may open the file; without permission, this module does nothing. Threads: any. */
#ifndef PFS_BASE_CPU_LATENCY_H
#define PFS_BASE_CPU_LATENCY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define PFS_CPU_LATENCY_WINDOW_NS UINT64_C(10000000)
#define PFS_CPU_LATENCY_MIN       24 /* 2,400 a second */

struct pfs_cpu_latency {
    int fd;      /* -1: off */
    int held_fd; /* an eventfd, signaled when `held` is set */
    _Atomic uint64_t window_ns;
    atomic_uint requests; /* in this window */
    atomic_bool held;
};

/* If `wanted` is false, fast wake-ups are never requested. */
void pfs_cpu_latency_init(struct pfs_cpu_latency *a, bool wanted);
void pfs_cpu_latency_release(struct pfs_cpu_latency *a);

/* Count a request. */
void pfs_cpu_latency_request(struct pfs_cpu_latency *a);
/* Wait until `fd` is readable or a signal arrives; may also return earlier. One thread must call
 * this in a loop, because it gives up the fast wake-ups when requests have stopped. */
void pfs_cpu_latency_watch(struct pfs_cpu_latency *a, int fd);

#endif
