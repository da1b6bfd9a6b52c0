/* The simulated operating system on which sim_cluster runs the product, unchanged.
 *
 * Each machine runs one real process with real threads, but only one thread of all runs at a time:
 * the one that has the baton. The linker sends the product's calls for locks, clocks, sockets and
 * disks to the functions that WRAP() defines. Each such call is a step, at which the seed may pass
 * the baton on, or stall the thread or its process. Time moves a little with each step, and jumps
 * when all threads wait. All of the state is in memory that the processes share, and needs no lock.
 *
 *   cluster_sched.c    the baton, time, processes, the trace
 *   cluster_threads.c  threads, locks, clocks, random numbers
 *   cluster_net.c      TCP
 *   cluster_poll.c     descriptors, poll, epoll, eventfd
 *   cluster_disk.c     disks: directories in memory, which fill up and lose what isn't synced
 *   cluster_store.c    the object store */
#ifndef PFS_TESTS_SIM_CLUSTER_OS_H
#define PFS_TESTS_SIM_CLUSTER_OS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "tests/sim/rng.h"

/* Define what the product gets instead of a function; REAL() is the original. The Makefile finds
 * the names at the beginnings of lines. */
#define WRAP(type, name, ...)                                                                      \
    type __real_##name(__VA_ARGS__);                                                               \
    type __wrap_##name(__VA_ARGS__);                                                               \
    type __wrap_##name(__VA_ARGS__)
#define REAL(name) __real_##name

#define US    UINT64_C(1000)
#define MS    (1000 * US)
#define SEC   (1000 * MS)
#define NEVER UINT64_MAX

#define OS_BOOT_NS (1000 * SEC)                 /* the monotonic clock when a run begins */
#define OS_WALL_NS (UINT64_C(1600000000) * SEC) /* the wall clock is that much ahead of it */
#define OS_ROOT    "/proc/self/cwd/"            /* a run's directory, by the same name each time */
#define OS_LONG_NS SEC                          /* a stall from which others may draw conclusions */

#define OS_MACHINES    13
#define OS_CONTROL     0 /* the machine of the thread that directs a run, and of the object store */
#define OS_THREADS     512
#define OS_TRACE_BYTES ((size_t)32 << 20)

struct os_thread {
    _Atomic uint32_t baton; /* a futex */
    bool used, done, detached;
    unsigned machine;
    uint64_t wake_ns, stalled_ns; /* it runs when both have passed */
    const void *key;              /* what it waits for, in its process */
    uint64_t fds;                 /* or for which descriptors: a bit for each, modulo 64 */
    pthread_t handle;
    char name[16];
    void *(*run)(void *arg);
    void *arg;
};

struct os_machine {
    char name[8]; /* also that of its directory */
    pid_t pid;    /* of its process; 0: none */
    unsigned lives;
    bool ended; /* its main function has returned */
    uint64_t stalled_ns;
    uint64_t troubled_ns; /* until when a fault lasted that others could notice */
    uint64_t slow_ns;     /* added to the latency of its connections */
    bool full;            /* its disk */
    uint64_t disk_bytes;  /* the size of its disk; 0: it never fills up by itself */
    uint64_t refusals;    /* of writes that didn't fit its disk */
    uint64_t got_bytes;   /* sent to it by the network */
    unsigned trap;        /* the process stalls after so many steps; 0: it doesn't */

    /* Its link to the object store: */
    uint64_t upload_bytes_per_s; /* for all its puts together; 0: no limit */
    uint64_t link_busy_ns;       /* until when it carries what was sent so far */
    unsigned loses_reply_in;     /* after so many puts, one has an unknown outcome; 0: none */
    uint64_t lost_reply_ns;      /* when that last happened */
};

struct os {
    struct rng rng;
    uint64_t now_ns, hash;
    _Atomic uint64_t steps;
    uint64_t switches, stalls, waits;
    unsigned switch_in, stall_in; /* one in so many steps; 0: none */
    uint64_t stall_max_ns, latency_ns, sync_ns;
    uint64_t store_timeout_ns; /* the object store's option `timeout` */
    struct os_machine machines[OS_MACHINES];
    bool blocked[OS_MACHINES][OS_MACHINES]; /* from, to; call os_net_changed() */
    uint64_t net_due_ns;
    struct os_thread threads[OS_THREADS];
    unsigned n_threads, running;
    uint64_t detail_ns; /* the trace has each step for a while from then on; 0: never */
    bool finished;
    char failure[1024]; /* "rule: what happened"; empty: none */
    size_t trace_len;
    char trace[OS_TRACE_BYTES];
};

extern struct os *os;
extern _Thread_local struct os_thread *os_self; /* NULL: this thread isn't simulated */
extern _Thread_local bool os_atomic;            /* this thread takes no steps for now */

/* --- runs and processes ----------------------------------------------------------------------- */

/* Zeroed memory that the processes which are started later share. */
void *os_share(size_t size);
/* Make the calling thread that of OS_CONTROL. `os` is shared and zeroed. */
void os_begin(uint64_t seed);
/* For OS_CONTROL: start a machine's process; end it as kill -9 does, or after it has ended. */
void os_spawn(unsigned machine, void (*run)(void));
void os_kill(unsigned machine);
/* End the run. The message begins with the rule that is broken and a colon. */
_Noreturn void os_fail(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* Add a line to the trace. */
void os_say(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* Add to the trace where each thread waits. Only os_fail() may follow. */
void os_say_threads(void);
/* Add to the hash by which two runs are compared. */
void os_hash(uint64_t value);

/* --- scheduling ------------------------------------------------------------------------------- */

/* A point at which other threads may run. */
void os_step(void);
/* Wait for os_wake() with this key, or until a time. */
void os_wait(const void *key, uint64_t until_ns);
void os_sleep(uint64_t ns);
/* Wake all of a machine's threads that wait for the key, or any one of them. */
void os_wake(unsigned machine, const void *key, bool all);
/* Stall this process, and wake OS_CONTROL, which waits for `os` and decides what becomes of it. */
void os_trap(void);
/* Note that a fault of the machine lasts until then. */
void os_trouble(unsigned machine, uint64_t until_ns);
/* A new thread waits for its first turn by os_thread_enter(), and ends with os_thread_leave(). */
struct os_thread *os_thread_add(unsigned machine);
void os_thread_enter(struct os_thread *t);
void os_thread_leave(void);

static inline uint64_t os_below(uint64_t n)
{
    return rng_below(&os->rng, n);
}

static inline bool os_one_in(uint64_t n)
{
    return rng_one_in(&os->rng, n);
}

/* A span from min, which isn't 0, to max; each order of magnitude is as likely as any other. */
uint64_t os_span(uint64_t min_ns, uint64_t max_ns);

/* --- network and disks ------------------------------------------------------------------------ */

#define OS_HOST "127.0.0.%u" /* with a machine's number; no real socket is ever made */

void os_net_begin(void);
/* Deliver what is due. */
void os_net_run(void);
void os_net_changed(void);
/* Reset one of a machine's connections, or all. What is under way is lost. */
void os_net_cut(unsigned machine, bool all);
void os_close_all(unsigned machine);

void os_disk_begin(void);
/* Of a machine without a process: lose any part of what isn't synced; lose everything. */
void os_disk_cut_power(unsigned machine);
void os_disk_wipe(unsigned machine);
/* What a machine's files take. */
uint64_t os_disk_used(unsigned machine);
/* Remove a directory with all that it holds. */
void os_remove_tree(const char *path);

#endif
