/* Lets a thread wait until a quorum of safekeepers has committed an LSN. The thread runs the
 * quorum's event loop itself if no other thread does (quorum.c). Otherwise it sleeps until the
 * commit is done, or until it must take over the loop. */
#include <assert.h>
#include <errno.h>

#include "base/clock.h"
#include "consensus/client/quorum_impl.h"

static int error_of(const struct q_branch *b)
{
    if (b->err)
        return pfs_fail(b->err, "%s", b->why);
    if (b->q->stopped)
        return pfs_fail(PFS_ECANCELED, "no longer waiting for a quorum of the safekeepers");
    return 0;
}

static int error_later(struct q_branch *b)
{
    int err;

    pthread_mutex_lock(&b->q->mu);
    err = error_of(b);
    pthread_mutex_unlock(&b->q->mu);
    assert(err);
    return err;
}

void pfs_quorum_wake_waiters(struct q_branch *b)
{
    const bool all = b->err || b->q->stopped;
    const pfs_lsn committed = atomic_load(&b->committed);
    struct q_waiter **at = &b->waiters;

    while (*at) {
        struct q_waiter *w = *at;

        if (w->lsn > committed && !all) {
            at = &w->next;
            continue;
        }
        *at = w->next;
        w->done = w->lsn <= committed;
        w->over = true;
        sem_post(&w->woken); /* w is on that thread's stack, and may be gone from now on */
    }
}

bool pfs_quorum_pass_on(struct pfs_quorum *q)
{
    struct q_waiter *last = NULL; /* the thread that will probably wait longest */

    for (struct q_branch *b = q->branches; b; b = b->next)
        for (struct q_waiter *w = b->waiters; w; w = w->next)
            if (!last || w->lsn > last->lsn)
                last = w;
    if (last && !last->asked) {
        last->asked = true;
        sem_post(&last->woken);
    }
    return last != NULL;
}

static void sleep_until_woken(struct q_waiter *w)
{
    while (sem_wait(&w->woken) != 0)
        assert(errno == EINTR);
}

/* The role of the driver is free. Called with mu. */
static void leave(struct pfs_quorum *q)
{
    q->waited_ns = pfs_mono_ns();
    if (!pfs_quorum_pass_on(q) && q->waited_ns - q->driven_ns > PFS_QUORUM_LEASE_NS)
        pthread_cond_signal(&q->idle); /* by now, the quorum's own thread polls only rarely */
}

/* Wait until w is over. Called with mu, which is released. */
static void wait_or_drive(struct pfs_quorum *q, struct q_waiter *w)
{
    while (!w->over) {
        if (!q->driven) {
            pfs_quorum_drive(q, &w->over);
            leave(q);
            continue;
        }
        pthread_mutex_unlock(&q->mu);
        sleep_until_woken(w);
        if (!w->asked) /* w is over, and no other thread will use it */
            return;
        pthread_mutex_lock(&q->mu);
        w->asked = false;
    }
    pthread_mutex_unlock(&q->mu);
}

int pfs_quorum_wait(struct pfs_replica *base, pfs_lsn lsn)
{
    struct q_branch *b = (struct q_branch *)base;
    struct pfs_quorum *q = b->q;
    struct q_waiter w = {.lsn = lsn};
    int err;

    assert(lsn <= atomic_load(&b->end));
    if (atomic_load(&b->committed) >= lsn)
        return 0;
    pthread_mutex_lock(&q->mu);
    err = atomic_load(&b->committed) < lsn ? error_of(b) : 0;
    if (err || atomic_load(&b->committed) >= lsn) {
        pthread_mutex_unlock(&q->mu);
        return err;
    }
    sem_init(&w.woken, 0, 0);
    w.next = b->waiters;
    b->waiters = &w;
    q->waited_ns = pfs_mono_ns();
    if (lsn > atomic_load(&b->streamed))
        (void)pfs_quorum_wake_driver(q);
    wait_or_drive(q, &w);
    sem_destroy(&w.woken);
    return w.done ? 0 : error_later(b);
}
