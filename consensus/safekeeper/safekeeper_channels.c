/* Serves a safekeeper's multiplexed connections: *trunks*, each of which carries many *channels*
 * (consensus/link/channel.h). A channel is treated like any other client, but is kept in a separate
 * list, and is served only when its trunk reports it ready. So idle channels cost the event loop
 * nothing. */
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "consensus/link/conn_impl.h"
#include "consensus/safekeeper/safekeeper_impl.h"

#define TURN_NS (PFS_NS_PER_S / 200) /* no further channel is served in a turn after this time */

static void enqueue(void *ctx)
{
    struct sk_client *client = ctx;
    struct pfs_safekeeper *sk = client->sk;

    if (client->ready)
        return;
    client->ready = true;
    client->next_ready = NULL;
    *(sk->first_ready ? &sk->last_ready->next_ready : &sk->first_ready) = client;
    sk->last_ready = client;
}

static bool accept_channel(void *ctx, struct pfs_conn *conn, struct pfs_channel_watcher *out)
{
    const struct sk_client *carrier = ctx;
    struct pfs_safekeeper *sk = carrier->sk;
    struct sk_client *client;

    if (sk->tls && pfs_tls_verify_again(sk->tls, &carrier->conn->tls)) {
        sk_warn(sk, "%s: refused a channel: %s", pfs_conn_peer(conn), pfs_err_message());
        return false;
    }
    client = sk->n_channels < SK_CHANNELS_MAX ? calloc(1, sizeof(*client)) : NULL;
    if (!client) {
        sk_warn(sk, "%s: refused a channel: there are already %u", pfs_conn_peer(conn),
                sk->n_channels);
        return false;
    }
    *client = (struct sk_client){
        .conn = conn, .next = sk->channels, .sk = sk, .is_channel = true, .carrier = carrier};
    sk->channels = client;
    sk->n_channels++;
    *out = (struct pfs_channel_watcher){enqueue, client};
    return true;
}

void sk_trunk_begin(struct pfs_safekeeper *sk, struct sk_client *client)
{
    client->sk = sk;
    client->trunk = pfs_trunk_create(
        client->conn, &(struct pfs_trunk_config){.accept = accept_channel, .ctx = client});
    if (!client->trunk) {
        client->cut = "out of memory";
        return;
    }
    client->next_trunk = sk->trunks;
    sk->trunks = client;
}

void sk_trunk_end(struct pfs_safekeeper *sk, struct sk_client *client)
{
    struct sk_client **at = &sk->trunks;

    if (!client->trunk)
        return;
    while (*at != client)
        at = &(*at)->next_trunk;
    *at = client->next_trunk;
    for (struct sk_client *channel = sk->channels; channel; channel = channel->next)
        if (channel->carrier == client) {
            channel->beat_ms = pfs_max64(channel->beat_ms, client->beat_ms);
            channel->carrier = NULL;
        }
    pfs_trunk_destroy(client->trunk, pfs_conn_why(client->conn));
    client->trunk = NULL;
}

void sk_trunks_flush(struct pfs_safekeeper *sk)
{
    if (!sk->trunks)
        return;
    pthread_mutex_lock(&sk->send_mu);
    for (struct sk_client *client = sk->trunks; client; client = client->next_trunk)
        pfs_trunk_flush(client->trunk);
    pthread_mutex_unlock(&sk->send_mu);
}

void sk_channels_tick(struct pfs_safekeeper *sk)
{
    for (struct sk_client *client = sk->channels; client; client = client->next)
        if (sk_client_has_ended(client) || sk->now_ms >= pfs_conn_due_ms(client->conn))
            enqueue(client);
}

/* Those that have more to do afterwards wait for the next turn, behind the others. */
void sk_channels_serve(struct pfs_safekeeper *sk)
{
    const struct sk_client *last = sk->first_ready ? sk->last_ready : NULL;
    const uint64_t until_ns = last ? pfs_mono_ns() + TURN_NS : 0;

    for (bool more = last != NULL; more;) {
        struct sk_client *client = sk->first_ready;

        sk->first_ready = client->next_ready;
        client->ready = false;
        sk_client_serve(sk, client);
        if (sk_client_has_ended(client))
            sk->channel_ended = true;
        else if (pfs_conn_is_ready(client->conn, pfs_conn_events(client->conn)))
            enqueue(client);
        more = client != last && pfs_mono_ns() < until_ns;
    }
    sk_trunks_flush(sk);
}

void sk_channels_settle(struct pfs_safekeeper *sk)
{
    for (struct sk_client **at = &sk->channels, *client; sk->channel_ended && (client = *at);) {
        if (client->ready || !sk_client_has_ended(client)) {
            at = &client->next;
            continue;
        }
        *at = client->next;
        sk->n_channels--;
        sk_client_free(sk, client);
    }
    sk->channel_ended = false;
    sk_trunks_flush(sk);
}

void sk_channels_release(struct pfs_safekeeper *sk)
{
    while (sk->trunks)
        sk_trunk_end(sk, sk->trunks);
    while (sk->channels) {
        struct sk_client *client = sk->channels;

        sk->channels = client->next;
        pfs_conn_free(client->conn);
        free(client);
    }
}
