/* Threads, locks, clocks and random numbers. The state of a lock is in the product's own object,
 * which is all zeros at first. */
#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "tests/sim/cluster_os.h"

#define KEYS_MAX 32
#define READ_NS  30 /* reading a clock takes time, too */

/* --- threads ---------------------------------------------------------------------------------- */

/* Destructors take locks, so they have to run while the thread is still simulated. */
static struct {
    pthread_key_t key;
    void (*destroy)(void *value);
} keys[KEYS_MAX];
static unsigned n_keys;

WRAP(int, pthread_key_create, pthread_key_t *key, void (*destroy)(void *))
{
    const int errnum = REAL(pthread_key_create)(key, NULL);

    if (n_keys == KEYS_MAX)
        os_fail("limit: there are more than %d keys of threads", KEYS_MAX);
    if (!errnum && destroy) {
        keys[n_keys].key = *key;
        keys[n_keys++].destroy = destroy;
    }
    return errnum;
}

static void *run_thread(void *arg)
{
    struct os_thread *t = arg;
    void *result;

    os_thread_enter(t);
    result = t->run(t->arg);
    for (unsigned i = 0; i < n_keys; i++)
        if (pthread_getspecific(keys[i].key))
            keys[i].destroy(pthread_getspecific(keys[i].key));
    os_thread_leave();
    return result;
}

WRAP(int, pthread_create, pthread_t *out, const pthread_attr_t *attr, void *(*run)(void *), void *a)
{
    struct os_thread *t = os_thread_add(os_self->machine);
    int errnum;

    t->run = run;
    t->arg = a;
    errnum = REAL(pthread_create)(&t->handle, attr, run_thread, t);
    if (errnum)
        os_fail("limit: pthread_create: %s", strerror(errnum));
    *out = t->handle;
    os_step();
    return 0;
}

WRAP(int, pfs_thread_start, pthread_t *thread, const char *name, void *(*run)(void *), void *arg)
{
    unsigned i = 0;
    int err;

    while (i < OS_THREADS - 1 && os->threads[i].used) /* the place that it will get */
        i++;
    os_atomic = true;
    err = REAL(pfs_thread_start)(thread, name, run, arg);
    os_atomic = false;
    snprintf(os->threads[i].name, sizeof(os->threads[i].name), "%s", name);
    os_step();
    return err;
}

static struct os_thread *thread_of(pthread_t handle)
{
    for (struct os_thread *t = os->threads; t < os->threads + os->n_threads; t++)
        if (t->used && t->machine == os_self->machine && pthread_equal(t->handle, handle))
            return t;
    os_fail("crash: a thread is joined or detached that doesn't exist");
}

WRAP(int, pthread_join, pthread_t handle, void **result)
{
    struct os_thread *t = thread_of(handle);

    while (!t->done)
        os_wait(t, NEVER);
    t->used = false;
    return REAL(pthread_join)(handle, result);
}

WRAP(int, pthread_detach, pthread_t handle)
{
    struct os_thread *t = thread_of(handle);

    t->detached = true;
    t->used = !t->done;
    return REAL(pthread_detach)(handle);
}

WRAP(int, pthread_once, pthread_once_t *once, void (*run)(void))
{
    enum { NOT_YET, RUNNING, DONE };

    while (*once == RUNNING)
        os_wait(once, NEVER);
    if (*once == NOT_YET) {
        *once = RUNNING;
        run();
        *once = DONE;
        if (os_self)
            os_wake(os_self->machine, once, true);
    }
    return 0;
}

/* --- locks ------------------------------------------------------------------------------------ */

struct __attribute__((may_alias)) lock {
    int holders; /* -1: one, alone */
    int waiters;
};

static void lock(struct lock *l, bool shared)
{
    while (shared ? l->holders < 0 : l->holders != 0) {
        l->waiters++;
        os_wait(l, NEVER);
        l->waiters--;
    }
    l->holders = shared ? l->holders + 1 : -1;
}

static void unlock(struct lock *l)
{
    if (l->holders == 0)
        os_fail("crash: thread %s releases a lock that nobody holds", os_self->name);
    l->holders = l->holders < 0 ? 0 : l->holders - 1;
    if (l->waiters)
        os_wake(os_self->machine, l, true);
}

WRAP(int, pthread_mutex_lock, pthread_mutex_t *mu)
{
    os_step();
    lock((struct lock *)mu, false);
    return 0;
}

WRAP(int, pthread_mutex_trylock, pthread_mutex_t *mu)
{
    os_step();
    if (((struct lock *)mu)->holders)
        return EBUSY;
    lock((struct lock *)mu, false);
    return 0;
}

WRAP(int, pthread_mutex_unlock, pthread_mutex_t *mu)
{
    unlock((struct lock *)mu);
    os_step();
    return 0;
}

WRAP(int, pthread_rwlock_rdlock, pthread_rwlock_t *rw)
{
    os_step();
    lock((struct lock *)rw, true);
    return 0;
}

WRAP(int, pthread_rwlock_wrlock, pthread_rwlock_t *rw)
{
    os_step();
    lock((struct lock *)rw, false);
    return 0;
}

WRAP(int, pthread_rwlock_unlock, pthread_rwlock_t *rw)
{
    unlock((struct lock *)rw);
    os_step();
    return 0;
}

/* --- conditions and semaphores ---------------------------------------------------------------- */

static uint64_t deadline(clockid_t clock, const struct timespec *ts)
{
    const uint64_t ns = pfs_ns_of_timespec(ts) - (clock == CLOCK_REALTIME ? OS_WALL_NS : 0);

    return ns >= INT64_MAX ? NEVER : ns;
}

static int cond_wait(pthread_cond_t *cond, pthread_mutex_t *mu, uint64_t until_ns)
{
    bool timed_out;

    os_step();
    unlock((struct lock *)mu);
    os_wait(cond, until_ns);
    timed_out = os->now_ns >= until_ns;
    lock((struct lock *)mu, false);
    return timed_out ? ETIMEDOUT : 0;
}

WRAP(int, pthread_cond_wait, pthread_cond_t *cond, pthread_mutex_t *mu)
{
    return cond_wait(cond, mu, NEVER);
}

WRAP(int, pthread_cond_clockwait, pthread_cond_t *cond, pthread_mutex_t *mu, clockid_t clock,
     const struct timespec *until)
{
    return cond_wait(cond, mu, deadline(clock, until));
}

WRAP(int, pthread_cond_signal, pthread_cond_t *cond)
{
    os_wake(os_self->machine, cond, false);
    return 0;
}

WRAP(int, pthread_cond_broadcast, pthread_cond_t *cond)
{
    os_wake(os_self->machine, cond, true);
    return 0;
}

WRAP(int, sem_post, sem_t *sem)
{
    const int result = REAL(sem_post)(sem);

    os_wake(os_self->machine, sem, true);
    os_step();
    return result;
}

WRAP(int, sem_clockwait, sem_t *sem, clockid_t clock, const struct timespec *until)
{
    const uint64_t until_ns = until ? deadline(clock, until) : NEVER;

    os_step();
    while (sem_trywait(sem) != 0) {
        errno = ETIMEDOUT;
        if (os->now_ns >= until_ns)
            return -1;
        os_wait(sem, until_ns);
    }
    return 0;
}

WRAP(int, sem_wait, sem_t *sem)
{
    return __wrap_sem_clockwait(sem, CLOCK_MONOTONIC, NULL);
}

/* --- clocks, and what else differs from run to run -------------------------------------------- */

WRAP(int, clock_gettime, clockid_t clock, struct timespec *out)
{
    const bool wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;

    if (!os_self)
        return REAL(clock_gettime)(clock, out);
    os->now_ns += READ_NS;
    *out = pfs_timespec_of_ns(os->now_ns + (wall ? OS_WALL_NS : 0));
    return 0;
}

WRAP(time_t, time, time_t *out)
{
    const time_t now = (time_t)(pfs_wall_ns() / SEC);

    return out ? *out = now : now;
}

WRAP(int, nanosleep, const struct timespec *span, struct timespec *left)
{
    (void)left;
    os_sleep(pfs_ns_of_timespec(span));
    return 0;
}

WRAP(int, sched_yield, void)
{
    os_sleep(US);
    return 0;
}

WRAP(ssize_t, getrandom, void *buf, size_t len, unsigned flags)
{
    (void)flags;
    for (size_t i = 0; i < len; i++)
        ((unsigned char *)buf)[i] = (unsigned char)os_below(256);
    return (ssize_t)len;
}

WRAP(int, RAND_bytes, unsigned char *buf, int len)
{
    return __wrap_getrandom(buf, (size_t)len, 0) == len;
}

WRAP(pid_t, getpid, void)
{
    return os_self ? (pid_t)(os_self->machine * 1000 + os->machines[os_self->machine].lives)
                   : REAL(getpid)();
}

WRAP(int, gethostname, char *name, size_t size)
{
    snprintf(name, size, "%s", os->machines[os_self->machine].name);
    return 0;
}

/* A thread with the baton and a low priority would hold up all others. */
WRAP(int, setpriority, int which, id_t who, int nice)
{
    (void)which, (void)who, (void)nice;
    return 0;
}
