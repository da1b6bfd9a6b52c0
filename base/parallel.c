#include "base/parallel.h"

#include <pthread.h>
#include <stdio.h>

#include "base/cancel.h"
#include "base/thread.h"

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

static void *work(void *arg)
{
    struct work *c = arg;

    pfs_cancel_by(c->canceled_by);
    pfs_cancel_restore(c->ignored_sources);
    pthread_mutex_lock(&c->mu);
    while (!c->err && c->next < c->n) {
        const unsigned i = c->next++;
        int err;

        pthread_mutex_unlock(&c->mu);
        err = c->one(c->ctx, i);
        pthread_mutex_lock(&c->mu);
        if (err && !c->err) {
            c->err = err;
            snprintf(c->why, sizeof(c->why), "%s", pfs_err_message());
        }
    }
    pthread_mutex_unlock(&c->mu);
    return NULL;
}

int pfs_parallel(unsigned threads, unsigned n, int (*one)(void *ctx, unsigned i), void *ctx)
{
    struct work c = {.one = one,
                     .ctx = ctx,
                     .n = n,
                     .canceled_by = pfs_cancel_flag(),
                     .ignored_sources = pfs_cancel_ignore(0),
                     .mu = PTHREAD_MUTEX_INITIALIZER};
    pthread_t others[PFS_PARALLEL_MAX];
    unsigned started = 0;

    while (started + 1 < threads && started + 1 < n && started < PFS_PARALLEL_MAX &&
           pfs_thread_start(&others[started], "parallel", work, &c) == 0)
        started++;
    work(&c);
    while (started > 0)
        pthread_join(others[--started], NULL);
    pthread_mutex_destroy(&c.mu);
    return c.err ? pfs_fail(c.err, "%s", c.why) : 0;
}
