/* The clocks, in nanoseconds. */
#ifndef PFS_BASE_CLOCK_H
#define PFS_BASE_CLOCK_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#define PFS_NS_PER_S UINT64_C(1000000000)

static inline uint64_t pfs_clock_ns(clockid_t id)
{
    struct timespec ts;

    clock_gettime(id, &ts);
    return (uint64_t)ts.tv_sec * PFS_NS_PER_S + (uint64_t)ts.tv_nsec;
}

/* Wall-clock time since 1970, for file times and for timestamps in the journal. */
static inline uint64_t pfs_wall_ns(void)
{
    return pfs_clock_ns(CLOCK_REALTIME);
}

/* Time that never goes backwards: timeouts and intervals. */
static inline uint64_t pfs_mono_ns(void)
{
    return pfs_clock_ns(CLOCK_MONOTONIC);
}

/* The CPU time that the calling thread has used. This is a system call. */
static inline uint64_t pfs_thread_cpu_ns(void)
{
    return pfs_clock_ns(CLOCK_THREAD_CPUTIME_ID);
}

static inline uint64_t pfs_mono_ms(void)
{
    return pfs_mono_ns() / 1000000;
}

/* The timeout for poll() that ends at until_ms (UINT64_MAX: never). */
static inline int pfs_timeout_ms(uint64_t now_ms, uint64_t until_ms)
{
    return until_ms <= now_ms ? 0 : until_ms - now_ms <= INT32_MAX ? (int)(until_ms - now_ms) : -1;
}

/* Like pfs_mono_ns() at a third of the cost, but returns the time of the kernel's last tick, up to
 * a few milliseconds ago. */
static inline uint64_t pfs_mono_coarse_ns(void)
{
    return pfs_clock_ns(CLOCK_MONOTONIC_COARSE);
}

/* Convert between nanoseconds and a timespec. `ns` is treated as signed: negative values are times
 * before 1970. Times before 1677 or after 2262 are clamped. */
static inline struct timespec pfs_timespec_of_ns(uint64_t ns)
{
    const int64_t s = (int64_t)PFS_NS_PER_S, t = (int64_t)ns;
    struct timespec ts = {.tv_sec = t / s, .tv_nsec = t % s};

    if (ts.tv_nsec < 0) {
        ts.tv_sec--;
        ts.tv_nsec += s;
    }
    return ts;
}

static inline uint64_t pfs_ns_of_timespec(const struct timespec *ts)
{
    int64_t ns;

    if (__builtin_mul_overflow((int64_t)ts->tv_sec, (int64_t)PFS_NS_PER_S, &ns) ||
        __builtin_add_overflow(ns, (int64_t)ts->tv_nsec, &ns))
        ns = ts->tv_sec < 0 ? INT64_MIN : INT64_MAX;
    return (uint64_t)ns;
}

/* Wait for a signal until pfs_mono_ns() reaches ns (UINT64_MAX: forever). Returns false on
 * timeout. */
static inline bool pfs_cond_wait_until(pthread_cond_t *cond, pthread_mutex_t *mu, uint64_t ns)
{
    const struct timespec until = pfs_timespec_of_ns(ns < INT64_MAX ? ns : INT64_MAX);

    return pthread_cond_clockwait(cond, mu, CLOCK_MONOTONIC, &until) == 0;
}

#endif
