#include "base/priority.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/cpu_limit.h"
#include "base/log.h"
#include "base/proc_files.h"
#include "base/thread.h"

#define CHECK_CALLS 8                  /* a thread looks at its waits after so many requests, */
#define CHECK_NS    UINT64_C(20000000) /* but not more often than this */

/* Pressure is so much waiting in all, and so much each time. It takes less to wake an idle CPU, or
 * to wait for a database's own processes, which soon sleep; to preempt those would slow it down.
 * It is also a part of all time, so the heartbeats of an idle daemon never add up to it. */
#define PRESSED_NS      UINT64_C(30000000)
#define PRESSED_EACH_NS UINT64_C(300000)
#define PRESSED_PART    32

#define SLICE_NS       100000 /* the shortest that the kernel accepts */
#define YIELD_NS       20000
#define IDLE_PERIODS   5 /* without any work, after which the pressure doesn't matter any more */
#define SECOND_PERIODS (PFS_NS_PER_S / PFS_PRIORITY_PERIOD_NS)
#define WATCHDOG_NS    (2 * PFS_PRIORITY_PERIOD_NS)

#define IOPRIO_ORDINARY (2 << 13 | 4) /* best effort, as for a nice value of 0 */

enum { URGENT_RANK = 1, GOVERNOR_RANK = 2 }; /* the two lowest priorities of SCHED_FIFO */

/* The argument of sched_setattr(2), for which glibc before 2.41 has no function. */
struct attributes {
    uint32_t size, policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime_ns, deadline_ns, period_ns;
};
#define FLAG_RESET_ON_FORK 1

/* An urgent thread. It leaves the list before it ends, so a listed id is never another's. */
struct urgent {
    struct urgent *next, **prev; /* guarded by mu, like the next eight */
    pid_t id;
    clockid_t clock;
    enum pfs_priority level;
    uint64_t cpu_ns, debt_ns;
    uint64_t idle;    /* periods since it last ran */
    timer_t watchdog; /* counts its CPU time while it is real-time */
    bool has_watchdog;

    bool joined; /* its own, like the rest */
    unsigned calls;
    uint64_t checked_ns;
    struct pfs_cpu_waits waits;
};

static _Thread_local struct urgent self;

static struct {
    pthread_key_t key; /* its destructor takes a thread off the list */
    pthread_mutex_t mu;
    sem_t wake;       /* a condition variable has a lock inside, which passes no priority on */
    pthread_t thread; /* guarded by mu, like the next five */
    bool joinable;
    struct urgent *threads;
    uint64_t debt_ns;          /* of all threads together */
    uint64_t left_ns;          /* CPU time of threads that have ended, not yet charged */
    enum pfs_priority granted; /* the level of a thread without debts, at this moment */
    enum pfs_priority least;   /* guarded by mu: that level while there is no pressure */
    atomic_bool stop;
    _Atomic uint64_t until_ns; /* the end of the pressure; 0: no thread runs. Written under mu */
    _Atomic enum pfs_priority level;
    _Atomic uint64_t periods, limited;
} governor;

/* --- rules ------------------------------------------------------------------------------------ */

bool pfs_priority_shows_pressure(struct pfs_cpu_waits *since, struct pfs_cpu_waits now)
{
    const uint64_t ns = now.ns - since->ns;
    const uint64_t allowed_ns = pfs_max64((now.runs - since->runs) * PRESSED_EACH_NS,
                                          (now.at_ns - since->at_ns) / PRESSED_PART);

    if (ns < PRESSED_NS && allowed_ns < PRESSED_NS)
        return false;
    *since = now;
    return ns >= allowed_ns;
}

bool pfs_priority_charge(uint64_t *debt_ns, uint64_t used_ns, unsigned cpus)
{
    const uint64_t share_ns = cpus * PFS_PRIORITY_PERIOD_NS / 2, owed_ns = *debt_ns + used_ns;

    *debt_ns = owed_ns > share_ns ? pfs_min64(owed_ns - share_ns, share_ns) : 0;
    return *debt_ns == 0;
}

/* --- the kernel ------------------------------------------------------------------------------- */

/* Not by sched_setattr(), which systemd's RestrictRealtime= doesn't notice. */
static bool set_realtime(pid_t id, int rank)
{
    return sched_setscheduler(id, SCHED_FIFO | SCHED_RESET_ON_FORK,
                              &(struct sched_param){.sched_priority = rank}) == 0;
}

/* slice_ns 0: the default. Older kernels ignore it. */
static void set_ordinary(pid_t id, uint64_t slice_ns)
{
    const struct attributes a = {.size = sizeof(a),
                                 .policy = SCHED_OTHER,
                                 .flags = FLAG_RESET_ON_FORK,
                                 .nice = getpriority(PRIO_PROCESS, (id_t)id),
                                 .runtime_ns = slice_ns};

    if (syscall(SYS_sched_setattr, id, &a, 0) != 0) /* a filter may refuse that call */
        (void)sched_setscheduler(id, SCHED_OTHER | SCHED_RESET_ON_FORK, &(struct sched_param){0});
}

/* The handler of a watchdog's signal, which only comes if the thread "priority" is stuck. */
static void step_down(int signal)
{
    const int errnum = errno;

    (void)signal;
    set_ordinary(0, SLICE_NS);
    errno = errnum;
}

/* Prepare a thread for real time. Unless its class for the disk is set explicitly, that would
 * become real-time, too. Called with mu. */
static bool prepare(struct urgent *u)
{
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGRTMIN};
    long io;

    if (u->has_watchdog)
        return true;
    io = syscall(SYS_ioprio_get, 1, u->id);
    (void)!syscall(SYS_ioprio_set, 1, u->id, io >> 13 > 0 ? io : IOPRIO_ORDINARY);
    event._sigev_un._tid = u->id;
    u->has_watchdog = timer_create(u->clock, &event, &u->watchdog) == 0;
    return u->has_watchdog;
}

/* 0 turns it off. Called with mu. */
static bool set_watchdog(struct urgent *u, uint64_t ns)
{
    const struct itimerspec every = {pfs_timespec_of_ns(ns), pfs_timespec_of_ns(ns)};

    return u->has_watchdog && timer_settime(u->watchdog, 0, &every, NULL) == 0;
}

/* Called with mu. */
static void set_level(struct urgent *u, enum pfs_priority level)
{
    if (level == u->level)
        return;
    u->level = level;
    if (level == PFS_PRIORITY_REALTIME && prepare(u) && set_watchdog(u, WATCHDOG_NS) &&
        set_realtime(u->id, URGENT_RANK))
        return;
    set_ordinary(u->id, level == PFS_PRIORITY_NORMAL ? 0 : SLICE_NS);
    (void)set_watchdog(u, 0);
}

/* The thread's CPU time since the last call. Called with mu. */
static uint64_t take_used_ns(struct urgent *u)
{
    const uint64_t before_ns = u->cpu_ns;
    struct timespec ts;

    if (clock_gettime(u->clock, &ts) == 0)
        u->cpu_ns = pfs_ns_of_timespec(&ts);
    u->idle = u->cpu_ns == before_ns ? u->idle + 1 : 0;
    return u->cpu_ns - before_ns;
}

static bool read_waits(struct pfs_cpu_waits *out)
{
    char text[80];

    (void)pfs_proc_read("/proc/thread-self/schedstat", text, sizeof(text));
    return sscanf(text, "%*s %" SCNu64 " %" SCNu64, &out->ns, &out->runs) == 2;
}

/* Leave the CPU to which this thread's creator may be bound. Returns how many the process has. */
static unsigned use_all_cpus(void)
{
    cpu_set_t cpus;

    if (sched_getaffinity(getpid(), sizeof(cpus), &cpus) != 0)
        return 1;
    (void)sched_setaffinity(0, sizeof(cpus), &cpus);
    return (unsigned)CPU_COUNT(&cpus);
}

/* --- the thread "priority"; all but run() is called with mu ----------------------------------- */

/* Give all threads this level. Those with debts don't become real-time, nor do those that have
 * slept for a second, of which there may be a thousand. */
static void grant(enum pfs_priority level)
{
    governor.granted = level;
    for (struct urgent *u = governor.threads; u; u = u->next) {
        const bool is_left_out = u->debt_ns || u->idle >= SECOND_PERIODS;

        set_level(u,
                  level == PFS_PRIORITY_REALTIME && is_left_out ? PFS_PRIORITY_SHORT_SLICE : level);
    }
}

/* Charge each thread, and all together, for the last period. Returns what they have used. */
static uint64_t charge_all(unsigned cpus)
{
    uint64_t all_ns = governor.left_ns;
    bool within = true;

    governor.left_ns = 0;
    for (struct urgent *u = governor.threads; u; u = u->next) {
        const uint64_t used_ns = take_used_ns(u);

        within &= pfs_priority_charge(&u->debt_ns, used_ns, 1);
        all_ns += used_ns;
    }
    within &= pfs_priority_charge(&governor.debt_ns, all_ns, cpus);
    governor.limited += !within;
    return all_ns;
}

static void sleep_until(uint64_t ns)
{
    const struct timespec until = pfs_timespec_of_ns(ns);

    while (!governor.stop && pfs_mono_ns() < ns) {
        pthread_mutex_unlock(&governor.mu);
        (void)sem_clockwait(&governor.wake, CLOCK_MONOTONIC, &until);
        pthread_mutex_lock(&governor.mu);
    }
}

/* Find out how far threads may be raised now, and outrank them. Reading cgroups may block, so no
 * urgent thread is real-time meanwhile, and mu is released. */
static enum pfs_priority find_best(void)
{
    bool realtime;

    pthread_mutex_unlock(&governor.mu);
    realtime = pfs_cpu_is_unlimited("") && set_realtime(0, GOVERNOR_RANK);
    if (!realtime)
        set_ordinary(0, 0);
    pthread_mutex_lock(&governor.mu);
    return realtime ? PFS_PRIORITY_REALTIME : PFS_PRIORITY_SHORT_SLICE;
}

/* Returns whether any urgent thread has run. */
static bool govern_period(unsigned cpus)
{
    const uint64_t now_ns = pfs_mono_ns();
    const uint64_t end_ns = now_ns - now_ns % PFS_PRIORITY_PERIOD_NS + PFS_PRIORITY_PERIOD_NS;

    if (governor.debt_ns == 0 && now_ns < end_ns - PFS_PRIORITY_REST_NS) {
        grant(governor.level);
        sleep_until(end_ns - PFS_PRIORITY_REST_NS);
    }
    grant(PFS_PRIORITY_SHORT_SLICE);
    sleep_until(end_ns);
    governor.periods++;
    return charge_all(cpus) > 0;
}

/* Raise the urgent threads for as long as the pressure lasts. */
static void *run(void *arg)
{
    const unsigned cpus = use_all_cpus();
    unsigned idle = 0;

    pthread_mutex_lock(&governor.mu);
    for (struct urgent *u = governor.threads; u; u = u->next)
        (void)take_used_ns(u);
    governor.left_ns = 0;
    for (uint64_t n = 0; !governor.stop && idle < IDLE_PERIODS && pfs_mono_ns() < governor.until_ns;
         n++) {
        if (n % SECOND_PERIODS == 0) /* a limit may be set at any time */
            governor.level = find_best();
        idle = govern_period(cpus) ? 0 : idle + 1;
    }
    grant(governor.least);
    governor.until_ns = 0;
    governor.level = PFS_PRIORITY_NORMAL;
    set_ordinary(0, 0); /* a thread's end runs code of others, which may spin for a lock */
    pthread_mutex_unlock(&governor.mu);
    return arg;
}

/* Start the thread. The last one has done all but return. Called with mu. */
static bool start_governor(void)
{
    sigset_t all, before;

    if (governor.joinable)
        pthread_join(governor.thread, NULL);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    governor.joinable = pfs_thread_start(&governor.thread, "priority", run, NULL) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!governor.joinable)
        pfs_log_debug("priority", "%s", pfs_err_message());
    return governor.joinable;
}

/* --- urgent threads --------------------------------------------------------------------------- */

static void join(struct urgent *u)
{
    sigset_t watchdog;

    u->joined = true;
    u->waits.at_ns = pfs_mono_ns();
    sigemptyset(&watchdog);
    sigaddset(&watchdog, SIGRTMIN);
    pthread_sigmask(SIG_UNBLOCK, &watchdog, NULL);
    if (pthread_getcpuclockid(pthread_self(), &u->clock) || pthread_setspecific(governor.key, u))
        return;
    pthread_mutex_lock(&governor.mu);
    u->id = gettid();
    u->level = PFS_PRIORITY_NORMAL;
    u->next = governor.threads;
    u->prev = &governor.threads;
    if (u->next)
        u->next->prev = &u->next;
    governor.threads = u;
    (void)take_used_ns(u);
    set_level(u, governor.granted);
    pthread_mutex_unlock(&governor.mu);
}

static void leave(void *arg)
{
    struct urgent *u = arg;

    pthread_mutex_lock(&governor.mu);
    set_level(u, PFS_PRIORITY_NORMAL);
    if (u->has_watchdog)
        timer_delete(u->watchdog);
    governor.left_ns += take_used_ns(u);
    *u->prev = u->next;
    if (u->next)
        u->next->prev = u->prev;
    pthread_mutex_unlock(&governor.mu);
}

void pfs_priority_press(void)
{
    if (governor.level == PFS_PRIORITY_OFF)
        return;
    pthread_mutex_lock(&governor.mu);
    if (!governor.stop && (governor.until_ns || start_governor()))
        governor.until_ns = pfs_mono_ns() + PFS_PRIORITY_HOLD_NS;
    pthread_mutex_unlock(&governor.mu);
}

void pfs_priority_urgent(void)
{
    struct urgent *u = &self;
    struct pfs_cpu_waits waits;

    if (governor.level == PFS_PRIORITY_OFF)
        return;
    if (!u->joined)
        join(u);
    if (++u->calls % CHECK_CALLS != 0 || pfs_mono_ns() - u->checked_ns < CHECK_NS)
        return;
    u->checked_ns = waits.at_ns = pfs_mono_ns();
    if (read_waits(&waits) && pfs_priority_shows_pressure(&u->waits, waits))
        pfs_priority_press();
}

bool pfs_priority_is_pressed(void)
{
    return governor.until_ns != 0;
}

void pfs_priority_yield(void)
{
    if (pfs_priority_is_pressed())
        nanosleep(&(struct timespec){.tv_nsec = YIELD_NS}, NULL);
    else
        sched_yield();
}

/* --- the process ------------------------------------------------------------------------------ */

static bool usable;

static void init(void)
{
    const struct sigaction action = {.sa_handler = step_down, .sa_flags = SA_RESTART};
    pthread_mutexattr_t attr;

    pthread_mutexattr_init(&attr);
    usable = pthread_mutexattr_setprotocol(&attr, PTHREAD_PRIO_INHERIT) == 0 &&
             pthread_mutex_init(&governor.mu, &attr) == 0 && sem_init(&governor.wake, 0, 0) == 0 &&
             pthread_key_create(&governor.key, leave) == 0 &&
             sigaction(SIGRTMIN, &action, NULL) == 0;
    pthread_mutexattr_destroy(&attr);
}

void pfs_priority_start(enum pfs_priority least)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, init);
    if (!usable || (sched_getscheduler(0) & ~SCHED_RESET_ON_FORK) != SCHED_OTHER ||
        getpriority(PRIO_PROCESS, 0) != 0)
        return;
    pthread_mutex_lock(&governor.mu);
    governor.stop = false;
    governor.level = PFS_PRIORITY_NORMAL;
    governor.granted = governor.least = least;
    pthread_mutex_unlock(&governor.mu);
}

void pfs_priority_stop(void)
{
    bool joinable;

    if (governor.level == PFS_PRIORITY_OFF)
        return;
    pthread_mutex_lock(&governor.mu);
    governor.stop = true; /* from now on nobody starts the thread */
    joinable = governor.joinable;
    governor.joinable = false;
    pthread_mutex_unlock(&governor.mu);
    sem_post(&governor.wake);
    if (joinable)
        pthread_join(governor.thread, NULL);
    governor.level = PFS_PRIORITY_OFF;
}

struct pfs_priority_stats pfs_priority_stats(void)
{
    static const char *const names[] = {"off", "normal", "short-slice", "realtime"};
    const enum pfs_priority level = atomic_load(&governor.level);

    return (struct pfs_priority_stats){
        .level = names[level], .raised = governor.periods, .limited = governor.limited};
}
