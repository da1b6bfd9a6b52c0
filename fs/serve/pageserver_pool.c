#include "fs/serve/pageserver_pool.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "net/address.h"

/* How often a thread that waits for a connection checks whether to give up. */
#define TURN_NS   (PFS_NS_PER_S / 10)
#define REDIAL_MS 1000 /* until an attempt to connect counts as lost, at first */

struct pfs_pool {
    struct pfs_pool_config config;
    pthread_mutex_t mu;
    pthread_cond_t back;     /* one was given back, or closed */
    struct pfs_pooled *idle; /* guarded by mu, like the rest; the one used last is first */
    unsigned n_idle, n;
};

int pfs_wait_for(const struct pfs_wait_end *end, struct pfs_conn *conn, unsigned ms)
{
    const uint32_t events = conn ? pfs_conn_events(conn) : 0;
    struct pollfd fds[2] = {{.fd = end->fd, .events = POLLIN},
                            {.fd = conn ? pfs_conn_fd(conn) : -1, .events = (short)events}};
    int err = pfs_canceled_except(PFS_CANCEL_SIGNALS);

    if (err)
        return err;
    if (poll(fds, 2, (int)ms) < 0 && errno != EINTR)
        return pfs_fail_errno(errno, "poll");
    if (!fds[0].revents && (!end->ms || pfs_mono_ms() < end->ms))
        return 0;
    return pfs_fail(PFS_ECANCELED, "no longer waiting for a pageserver");
}

int pfs_pool_create(const struct pfs_pool_config *config, struct pfs_pool **out)
{
    struct pfs_pool *pool = calloc(1, sizeof(*pool));

    if (!pool)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pool->config = *config;
    pthread_mutex_init(&pool->mu, NULL);
    pthread_cond_init(&pool->back, NULL);
    *out = pool;
    return 0;
}

void pfs_pool_hang_up(struct pfs_pooled *pooled)
{
    if (pooled)
        pfs_conn_free(pooled->conn);
    free(pooled);
}

static void hang_up_all(struct pfs_pooled *pooled)
{
    while (pooled) {
        struct pfs_pooled *next = pooled->next;

        pfs_pool_hang_up(pooled);
        pooled = next;
    }
}

void pfs_pool_empty(struct pfs_pool *pool)
{
    struct pfs_pooled *idle;

    pthread_mutex_lock(&pool->mu);
    idle = pool->idle;
    pool->n -= pool->n_idle;
    pool->n_idle = 0;
    pool->idle = NULL;
    pthread_cond_broadcast(&pool->back);
    pthread_mutex_unlock(&pool->mu);
    hang_up_all(idle);
}

void pfs_pool_destroy(struct pfs_pool *pool)
{
    if (!pool)
        return;
    pfs_pool_empty(pool);
    pthread_mutex_destroy(&pool->mu);
    pthread_cond_destroy(&pool->back);
    free(pool);
}

unsigned pfs_pool_count(struct pfs_pool *pool)
{
    unsigned n;

    pthread_mutex_lock(&pool->mu);
    n = pool->n;
    pthread_mutex_unlock(&pool->mu);
    return n;
}

/* The error for a connection that was closed before it was open. */
static int judge(const struct pfs_conn *conn, bool is_late)
{
    uint64_t received, sent;

    pfs_conn_counted(conn, &received, &sent);
    if (pfs_conn_was_hung_up(conn))
        return PFS_ECHANGED;
    return (received || sent) && !is_late ? PFS_EACCES : PFS_EIO;
}

/* Make one attempt. *out stays NULL if nothing at all has answered for silence_ms. */
static int dial_once(const struct pfs_pool_config *c, uint64_t until_ms, uint64_t silence_ms,
                     struct pfs_conn **out)
{
    struct pfs_conn *conn = NULL;
    uint64_t since_ms;
    bool is_lost = false;
    int err = 0;

    while (!err && pfs_dial_would_block(c->address))
        err = pfs_wait_for(c->end, NULL, PFS_DIAL_POLL_MS);
    if (!err)
        err = pfs_conn_connect(c->address, c->tls, c->own, &conn);
    if (err) /* a name without an address is a server that is away, not a volume that is missing */
        return pfs_context(err == PFS_ENOENT ? PFS_EIO : err, "%s", c->address);
    since_ms = pfs_mono_ms();
    while (!err && !is_lost && pfs_conn_state(conn) == PFS_CONN_CONNECTING) {
        uint64_t now_ms;

        err = pfs_mono_ms() < until_ms ? pfs_wait_for(c->end, conn, 100)
                                       : pfs_fail(PFS_EIO, "%s: no answer", c->address);
        now_ms = pfs_mono_ms();
        pfs_conn_step(conn, now_ms);
        if (!pfs_conn_is_unanswered(conn))
            since_ms = now_ms;
        is_lost = now_ms - since_ms >= silence_ms && now_ms < until_ms;
    }
    if (!err && pfs_conn_state(conn) == PFS_CONN_CLOSED)
        err = pfs_because(pfs_conn_reason(conn), "",
                          pfs_fail(judge(conn, pfs_mono_ms() >= until_ms), "%s: %s", c->address,
                                   pfs_conn_why(conn)));
    if (err || is_lost)
        pfs_conn_free(conn);
    else
        *out = conn;
    return err;
}

/* The kernel would repeat a lost attempt, but to the same place. A name, or a service of
 * Kubernetes, may lead to the server's successor by then, and only a new attempt finds that. */
int pfs_pool_dial(struct pfs_pool *pool, uint64_t patience_ms, struct pfs_pooled **out)
{
    const uint64_t until_ms = pfs_mono_ms() + patience_ms;
    struct pfs_pooled *pooled = calloc(1, sizeof(*pooled));
    int err = pooled ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    for (unsigned retries = 0; !err && !pooled->conn; retries++)
        err = dial_once(&pool->config, until_ms, pfs_backoff(retries, REDIAL_MS, UINT32_MAX),
                        &pooled->conn);
    if (err)
        free(pooled);
    else
        *out = pooled;
    return err;
}

/* Wait until a connection is idle, or one more may be made: then *line is NULL, and that one
 * counts. The caller holds mu. */
static int wait_for_turn(struct pfs_pool *pool, struct pfs_pooled **pooled)
{
    int err = 0;

    while (!pool->idle && pool->n >= pool->config.size.max && !err) {
        if (pfs_cond_wait_until(&pool->back, &pool->mu, pfs_mono_ns() + TURN_NS))
            continue;
        pthread_mutex_unlock(&pool->mu);
        err = pfs_wait_for(pool->config.end, NULL, 0);
        pthread_mutex_lock(&pool->mu);
    }
    *pooled = err ? NULL : pool->idle;
    if (*pooled) {
        pool->idle = (*pooled)->next;
        pool->n_idle--;
    } else if (!err) {
        pool->n++;
    }
    return err;
}

int pfs_pool_take(struct pfs_pool *pool, bool apart, uint64_t patience_ms, struct pfs_pooled **out)
{
    int err = 0;

    *out = NULL;
    pthread_mutex_lock(&pool->mu);
    if (apart)
        pool->n++;
    else
        err = wait_for_turn(pool, out);
    pthread_mutex_unlock(&pool->mu);
    if (err || *out)
        return err;
    err = pfs_pool_dial(pool, patience_ms, out);
    if (err) {
        pthread_mutex_lock(&pool->mu);
        pool->n--;
        pthread_cond_signal(&pool->back);
        pthread_mutex_unlock(&pool->mu);
    }
    return err;
}

void pfs_pool_put(struct pfs_pool *pool, struct pfs_pooled *pooled, bool good)
{
    pthread_mutex_lock(&pool->mu);
    good &= pool->n <= pool->config.size.max;
    if (good) {
        pooled->used = true;
        pooled->idle_ms = pfs_mono_ms();
        pooled->next = pool->idle;
        pool->idle = pooled;
        pool->n_idle++;
    } else {
        pool->n--;
    }
    pthread_cond_signal(&pool->back);
    pthread_mutex_unlock(&pool->mu);
    if (!good)
        pfs_pool_hang_up(pooled);
}

void pfs_pool_tidy(struct pfs_pool *pool)
{
    const struct pfs_pool_size *size = &pool->config.size;
    const uint64_t now_ms = pfs_mono_ms();
    struct pfs_pooled **at, *unused;
    unsigned stay;

    pthread_mutex_lock(&pool->mu);
    stay = pool->n - pool->n_idle;
    /* Behind one that was idle for too long, all were. */
    for (at = &pool->idle; *at; at = &(*at)->next, stay++)
        if (stay >= size->min && (*at)->idle_ms + size->idle_s * UINT64_C(1000) < now_ms)
            break;
    unused = *at;
    *at = NULL;
    pool->n_idle -= pool->n - stay;
    pool->n = stay;
    pthread_mutex_unlock(&pool->mu);
    hang_up_all(unused);
}
