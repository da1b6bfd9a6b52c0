/* Lets the threads that answer requests run first while the CPUs are busy.
 *
 * A request wakes such an *urgent* thread, and its caller waits. If the urgent thread competes with
 * CPU-bound threads, the kernel may let it wait for the next tick: milliseconds, for a request that
 * takes microseconds. Urgent threads notice this *pressure* by their own waiting time in /proc. For
 * the next PFS_PRIORITY_HOLD_NS, a thread named "priority" then raises their priority: to
 * SCHED_FIFO where the process may do that, and otherwise to a short time slice, with which Linux
 * 6.12 and later run a thread sooner, but not longer. (A nice value wouldn't do: it counts only
 * within the process's cgroup or autogroup.) Without pressure that thread doesn't exist.
 *
 * Invariants. The first two depend only on the thread "priority", which has a higher priority than
 * the urgent threads. While those are real-time, the thread "priority" makes only system calls, and
 * takes one lock, whose holder inherits its priority. So these two invariants hold whatever an
 * urgent thread does, and whether or not the kernel throttles real-time threads.
 * 1. In the last PFS_PRIORITY_REST_NS of each period, no thread is real-time. Periods are counted
 *    by the machine's clock, so all processes rest together, however many there are.
 * 2. A thread that has used more than half of a period isn't real-time until it has made up for
 *    that. The same goes for all urgent threads together, and half of the process's CPUs.
 * 3. If the thread "priority" is stuck, in a debugger or a page fault, a real-time thread lowers
 *    itself after two periods of CPU time: a timer of the kernel sends it SIGRTMIN.
 * 4. No thread is real-time under a cgroup's CPU limit (cpu_limit.h). A new limit is noticed within
 *    a second.
 * 5. Threads and processes that an urgent thread starts inherit nothing. Nobody gets ahead of
 *    others at the disk.
 *
 * Threads: any, except for start and stop. */
#ifndef PFS_BASE_PRIORITY_H
#define PFS_BASE_PRIORITY_H

#include <stdbool.h>
#include <stdint.h>

#define PFS_PRIORITY_PERIOD_NS UINT64_C(50000000)
#define PFS_PRIORITY_REST_NS   UINT64_C(5000000)
#define PFS_PRIORITY_HOLD_NS   UINT64_C(2000000000)

enum pfs_priority {
    PFS_PRIORITY_OFF,
    PFS_PRIORITY_NORMAL, /* there is no pressure */
    PFS_PRIORITY_SHORT_SLICE,
    PFS_PRIORITY_REALTIME
};

/* Enable and disable priority boosting for the process. It stays disabled if the process was
 * started with a nice value or a scheduling policy. `least` is the level of urgent threads without
 * pressure, normally PFS_PRIORITY_NORMAL. Use PFS_PRIORITY_SHORT_SLICE if urgent threads compete
 * with work that this process does for other callers, because pressure is noticed only after some
 * requests have been slow. */
void pfs_priority_start(enum pfs_priority least);
void pfs_priority_stop(void);

/* Make the calling thread an urgent one until it exits. Call this for each request; most calls make
 * no system call. */
void pfs_priority_urgent(void);

/* Act as if an urgent thread had just noticed pressure. */
void pfs_priority_press(void);

/* Whether there is pressure. Urgent threads must not busy-wait then: they would lose their CPU for
 * a whole time slice, or take CPU time from the thread that they wait for. */
bool pfs_priority_is_pressed(void);
/* Let another thread run for a moment: sched_yield(), or under pressure a short sleep. */
void pfs_priority_yield(void);

struct pfs_priority_stats {
    const char *level; /* "off", "normal", "short-slice" or "realtime" */
    uint64_t raised;   /* periods under pressure */
    uint64_t limited;  /* periods in which invariant 2 has held a thread back */
};
struct pfs_priority_stats pfs_priority_stats(void);

/* --- the rules, for tests --------------------------------------------------------------------- */

/* How long a thread has waited for a CPU, and how often it has got one, since it began. */
struct pfs_cpu_waits {
    uint64_t ns, runs;
    uint64_t at_ns; /* when these counters were read; monotonic */
};
/* Whether the waits between *since and `now` show pressure. Advances *since once there is enough
 * data to decide. */
bool pfs_priority_shows_pressure(struct pfs_cpu_waits *since, struct pfs_cpu_waits now);

/* Charge the CPU time used in one period against a budget of half a period for each of `cpus` CPUs.
 * The excess is carried over in *debt_ns. Returns true if no debt is left. Unused budget isn't
 * saved up, and the debt is capped at what one period at real-time priority can cause. */
bool pfs_priority_charge(uint64_t *debt_ns, uint64_t used_ns, unsigned cpus);

#endif
