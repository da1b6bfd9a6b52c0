#include "base/parallel.h"

#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/cpu_limit.h"
#include "base/thread.h"

#define MEMORY_PER_THREAD (UINT64_C(128) << 20) /* leaves enough for other work */

struct work {
    int (*one)(void *ctx, unsigned i);
    void *ctx;
    unsigned n;
    const atomic_bool *canceled_by;
    unsigned ignored_sources;
    pthread_mutex_t mu;
    unsigned next; /* guarded by mu, like all below */
    int err;
    char why[1024];
};

static unsigned count_cpus(void)
{
    const uint64_t by_memory = pfs_max64(pfs_memory_limit_bytes("") / MEMORY_PER_THREAD, 2);
    unsigned n = (unsigned)pfs_min64(by_memory, PFS_PARALLEL_MAX);
    cpu_set_t cpus;

    /* The calling thread may be bound to one CPU, so ask for the main thread. That fails if there
     * are more CPUs than the set can hold. */
    if (sched_getaffinity(getpid(), sizeof(cpus), &cpus) == 0)
        n = (unsigned)pfs_min64(n, (unsigned)CPU_COUNT(&cpus));
    return pfs_cpu_limit("", n);
}

unsigned pfs_parallel_cpus(void)
{
    static atomic_uint known;

    if (!known)
        known = count_cpus();
    return known;
}

/* Run task i, and then others while there are any. */
static void work_from(struct work *c, unsigned i)
{
    while (i < c->n) {
        const int err = c->one(c->ctx, i);

        pthread_mutex_lock(&c->mu);
        if (err && !c->err) {
            c->err = err;
            snprintf(c->why, sizeof(c->why), "%s", pfs_err_message());
        }
        i = c->err ? c->n : c->next++;
        pthread_mutex_unlock(&c->mu);
    }
}

static void *help(void *arg)
{
    struct work *c = arg;
    unsigned first;

    pfs_cancel_by(c->canceled_by);
    pfs_cancel_restore(c->ignored_sources);
    pthread_mutex_lock(&c->mu);
    first = c->err ? c->n : c->next++;
    pthread_mutex_unlock(&c->mu);
    work_from(c, first);
    return NULL;
}

int pfs_parallel(unsigned threads, unsigned n, int (*one)(void *ctx, unsigned i), void *ctx)
{
    struct work c = {.one = one,
                     .ctx = ctx,
                     .n = n,
                     .next = 1,
                     .canceled_by = pfs_cancel_flag(),
                     .ignored_sources = pfs_cancel_ignore(0),
                     .mu = PTHREAD_MUTEX_INITIALIZER};
    pthread_t others[PFS_PARALLEL_MAX];
    unsigned started = 0;

    while (started + 1 < threads && started + 1 < n && started < PFS_PARALLEL_MAX &&
           pfs_thread_start(&others[started], "parallel", help, &c) == 0)
        started++;
    work_from(&c, 0);
    while (started > 0)
        pthread_join(others[--started], NULL);
    pthread_mutex_destroy(&c.mu);
    return c.err ? pfs_fail(c.err, "%s", c.why) : 0;
}
