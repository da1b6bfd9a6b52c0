/* The safekeeper's event loop. Each iteration (a *turn*) reads the messages of all connections,
 * writes the received journal, syncs each journal that needs it once, and sends the replies. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/priority.h"
#include "consensus/safekeeper/safekeeper_impl.h"

/* A tick is made in the first turn after TICK_MS, so it usually shares the wake-up for a writer's
 * heartbeats. The loop wakes for it only TICK_SLACK_MS later, or after REST_MS if it has neither
 * connections nor open branches. */
#define TICK_MS       900
#define TICK_SLACK_MS 200
#define REST_MS       5000
#define DRAIN_MS      2000
#define DRAIN_STEP    10

/* --- ticks ------------------------------------------------------------------------------------ */

/* Called at the end of a turn, so that the metrics never show an append without its sync. */
static void publish_metrics(struct pfs_safekeeper *sk)
{
    char *metrics = sk_metrics_make(sk), *old;

    pthread_mutex_lock(&sk->metrics_mu);
    old = sk->metrics;
    sk->metrics = metrics;
    pthread_mutex_unlock(&sk->metrics_mu);
    free(old);
}

static void tick(struct pfs_safekeeper *sk)
{
    sk->tick_ms = sk->now_ms + TICK_MS;
    sk->warnings = 0;
    sk->bad = false;
    pfs_tls_refresh(sk->tls);
    sk_space_check(sk);
    sk_branches_tick(sk);
    sk_trim_tick(sk);
    sk->failing = sk->bad;
    sk_ready_tick(sk);
    sk_peers_tick(sk);
    /* Notice missing greetings, and what the kernel has found out about connections. */
    for (struct sk_client *client = sk->clients; client; client = client->next)
        sk_client_serve(sk, client);
    sk_channels_tick(sk);
}

/* --- turns ------------------------------------------------------------------------------------ */

static void reload(struct pfs_safekeeper *sk)
{
    if (!atomic_exchange(&sk->reload, false))
        return;
    if (sk->tls)
        pfs_tls_reload(sk->tls);
    else
        pfs_log_info("safekeeper", "there are no certificates");
}

static void take_event(struct pfs_safekeeper *sk, void *tag)
{
    struct pfs_link *peer = sk->peers.first;

    while (peer && peer != tag)
        peer = peer->next;
    if (peer)
        pfs_links_serve(&sk->peers, peer, sk->now_ms);
    else if (tag == &sk->listen_fd)
        sk_clients_accept(sk);
    else
        sk_client_serve(sk, tag);
}

/* While no connections are accepted the poller must not watch for them, or it would report the
 * waiting ones endlessly. Returns when that ends. */
static uint64_t watch_listener(struct pfs_safekeeper *sk)
{
    const bool paused = sk->now_ms < sk->accept_from_ms;

    if (!pfs_poller_watch(&sk->poller, sk->listen_fd, &sk->listen_fd,
                          paused || sk->stop ? 0 : EPOLLIN, &sk->listen_watched))
        return sk->now_ms + SK_FAILED_RETRY_MS;
    return paused ? sk->accept_from_ms : UINT64_MAX;
}

static bool is_at_rest(const struct pfs_safekeeper *sk)
{
    return !sk->clients && !sk->peers.first && !sk->n_open && !sk->deleted && !sk->failing &&
           sk->now_ms >= sk->return_ms && !sk->why_unready && !*sk->missed_by;
}

/* Returns when the next turn is due. */
static uint64_t turn(struct pfs_safekeeper *sk, void *const *tags, int n)
{
    uint64_t due_ms;
    bool ticks;

    sk_presence_turn(sk, pfs_mono_ms());
    sk->turn_ms = sk->now_ms;
    reload(sk);
    for (int i = 0; i < n; i++)
        take_event(sk, tags[i]);
    ticks = sk->now_ms >= sk->tick_ms;
    if (ticks)
        tick(sk);
    sk_channels_serve(sk);
    sk_sync_all(sk);
    due_ms = sk_feeds_serve(sk);
    due_ms = pfs_min64(due_ms, pfs_links_settle(&sk->peers, sk->now_ms));
    due_ms = pfs_min64(due_ms, watch_listener(sk));
    sk_channels_settle(sk);
    sk_clients_settle(sk);
    if (sk->first_ready)
        due_ms = sk->now_ms;
    if (ticks)
        publish_metrics(sk);
    return pfs_min64(due_ms,
                     ticks && is_at_rest(sk) ? sk->now_ms + REST_MS : sk->tick_ms + TICK_SLACK_MS);
}

static bool is_drained(const struct pfs_safekeeper *sk)
{
    for (const struct sk_client *client = sk->clients; client; client = client->next)
        if (pfs_conn_state(client->conn) == PFS_CONN_OPEN && pfs_conn_queued(client->conn) > 0)
            return false;
    return !sk->first_ready;
}

int pfs_safekeeper_run(struct pfs_safekeeper *sk)
{
    void *tags[PFS_POLLER_EVENTS];
    uint64_t due_ms = 0, until_ms = 0; /* the latest time to end; 0: not stopping */
    int err = sk_work_start(&sk->work);

    while (!err) {
        const int timeout_ms = until_ms ? DRAIN_STEP : pfs_timeout_ms(pfs_mono_ms(), due_ms);
        const int n = pfs_poller_wait(&sk->poller, timeout_ms, tags);

        pfs_priority_urgent();
        err = n < 0 ? n : 0;
        due_ms = turn(sk, tags, n);
        /* What arrives from now on needs no answer: the sender uses the other safekeepers. */
        if (until_ms && (is_drained(sk) || sk->now_ms > until_ms))
            break;
        if (sk->stop && !until_ms)
            until_ms = sk->now_ms + DRAIN_MS;
    }
    sk_work_stop(&sk->work);
    return err;
}
