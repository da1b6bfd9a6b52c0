/* Accepts and serves a safekeeper's client connections, and routes each reply to the right
 * connection. Node IDs of proposers are random, and one connection carries many branches, each with
 * its own proposer. So each branch learns from incoming messages where to send its answers. */
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "consensus/safekeeper/safekeeper_impl.h"

#define EVICTED "it sent no greeting, and another connection needs its place"

struct pfs_greeting sk_greeting(const struct pfs_safekeeper *sk)
{
    return (struct pfs_greeting){
        .role = PFS_ROLE_SAFEKEEPER, .want = PFS_WANT_TALK, .node = sk->node};
}

void sk_warn(struct pfs_safekeeper *sk, const char *fmt, ...)
{
    char text[800];
    va_list args;

    if (sk->warnings++ >= SK_WARNINGS)
        return;
    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);
    pfs_log_warn("safekeeper", "%s%s", text,
                 sk->warnings == SK_WARNINGS ? " (further warnings in this second aren't logged)"
                                             : "");
}

/* --- accepting -------------------------------------------------------------------------------- */

bool sk_clients_full(const struct pfs_safekeeper *sk)
{
    return sk->n_clients + sk->peers.n >= SK_CLIENTS_MAX + pfs_idle_slots(&sk->idle);
}

static bool watch(struct pfs_safekeeper *sk, struct sk_client *client)
{
    return pfs_poller_watch(&sk->poller, pfs_conn_fd(client->conn), client,
                            pfs_conn_events(client->conn), &client->watched);
}

/* Takes over the connection. */
static void add(struct pfs_safekeeper *sk, struct pfs_conn *conn)
{
    struct sk_client *client = calloc(1, sizeof(*client));

    if (client)
        client->conn = conn;
    if (!client || !watch(sk, client)) {
        free(client);
        pfs_conn_free(conn);
        return;
    }
    client->next = sk->clients;
    sk->clients = client;
    sk->n_clients++;
    pfs_idle_add(&sk->idle, &client->socket, pfs_conn_fd(conn));
}

void sk_clients_accept(struct pfs_safekeeper *sk)
{
    const struct pfs_greeting own = sk_greeting(sk);

    /* Accept a limited number per turn: the others are still there in the next. */
    for (int i = 0; i < 64; i++) {
        const unsigned wait_ms = pfs_idle_wait_ms(&sk->idle);
        struct pfs_conn *conn;
        int fd;

        if (wait_ms) {
            sk->accept_from_ms = sk->now_ms + wait_ms;
            return;
        }
        fd = accept4(sk->listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0) {
            if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS) {
                sk_warn(sk, "not accepting connections for now: %s", strerror(errno));
                sk->accept_from_ms = sk->now_ms + SK_FAILED_RETRY_MS;
            }
            return;
        }
        sk->counts.accepted++;
        if (sk_clients_full(sk)) {
            sk_warn(sk, "refused a connection: there are already %u", sk->n_clients);
            close(fd);
        } else if (pfs_conn_accept(fd, sk->tls, &own, &conn)) {
            sk_warn(sk, "refused a connection: %s", pfs_err_message());
            close(fd);
        } else {
            if (!sk->tls && !sk->config.insecure)
                pfs_conn_own_user(conn);
            add(sk, conn);
        }
    }
}

/* --- in --------------------------------------------------------------------------------------- */

/* Writers may send a proposer's messages, safekeepers READ, followers FOLLOW. */
static bool fits_role(const struct sk_client *client, const struct pfs_message *m)
{
    if (pfs_conn_greeting(client->conn)->role == PFS_ROLE_SAFEKEEPER)
        return m->type == PFS_MSG_READ;
    if (pfs_conn_greeting(client->conn)->role == PFS_ROLE_FOLLOWER)
        return m->type == PFS_MSG_FOLLOW;
    switch (m->type) {
    case PFS_MSG_HELLO:
    case PFS_MSG_VOTE_REQUEST:
    case PFS_MSG_PROBE:
    case PFS_MSG_CLAIM:
    case PFS_MSG_BEAT:
    case PFS_MSG_ELECTED:
    case PFS_MSG_APPEND:
    case PFS_MSG_CONFIGURE:
    case PFS_MSG_READ:
    case PFS_MSG_LIVE:
    case PFS_MSG_PUBLISHED:
        return pfs_conn_greeting(client->conn)->role == PFS_ROLE_WRITER;
    default:
        return false;
    }
}

/* May the other side lead this branch? Branch 0 has the volume's owner as its leader. */
static int check_leader(const struct sk_client *client, const uint8_t uuid[16], uint32_t branch)
{
    return pfs_rights_check(pfs_conn_rights(client->conn),
                            branch == 0 ? PFS_MAY_OWN : PFS_MAY_WRITE, uuid, branch);
}

static int check_message(const struct sk_client *client, const struct pfs_segment_id *whose,
                         const struct pfs_message *m)
{
    if (!fits_role(client, m))
        return pfs_fail(PFS_EACCES, "it may not send a '%s' message", pfs_message_name(m->type));
    if (pfs_conn_greeting(client->conn)->role == PFS_ROLE_SAFEKEEPER || m->type == PFS_MSG_BEAT)
        return 0;
    if (m->type == PFS_MSG_HELLO || m->type == PFS_MSG_PROBE || m->type == PFS_MSG_READ ||
        m->type == PFS_MSG_FOLLOW)
        return pfs_rights_check(pfs_conn_rights(client->conn), PFS_MAY_READ, whose->uuid,
                                whose->branch);
    return check_leader(client, whose->uuid,
                        m->type == PFS_MSG_LIVE || m->type == PFS_MSG_PUBLISHED ? 0
                                                                                : whose->branch);
}

static void drop(struct pfs_safekeeper *sk, enum sk_drop why)
{
    sk->counts.dropped[why]++;
}

void sk_deliver(struct pfs_safekeeper *sk, struct sk_client *client,
                const struct pfs_segment_id *whose, const struct pfs_message *m, bool create)
{
    struct sk_branch *b = sk_table_find(sk, whose);
    int err;

    sk_ready_note(sk, m);
    if ((!b && !create) || (b && b->deleted)) {
        drop(sk, SK_DROP_UNKNOWN);
        return;
    }
    if (!b)
        b = sk_table_add(sk, whose);
    if (!b) {
        sk_warn(sk, "%s: %s", pfs_conn_peer(client->conn), pfs_err_message());
        drop(sk, SK_DROP_LIMIT);
        return;
    }
    err = sk_branch_open(b, create);
    if (err)
        drop(sk, err == PFS_ENOENT ? SK_DROP_UNKNOWN : SK_DROP_SERVICE);
    else
        sk_branch_receive(b, client, m);
}

static void take(struct pfs_safekeeper *sk, struct sk_client *client,
                 const struct pfs_segment_id *whose, const struct pfs_message *m)
{
    const bool may_create = m->type == PFS_MSG_HELLO || m->type == PFS_MSG_PROBE ||
                            m->type == PFS_MSG_VOTE_REQUEST || m->type == PFS_MSG_CLAIM ||
                            m->type == PFS_MSG_ELECTED;

    sk->counts.messages[m->type]++;
    if (check_message(client, whose, m)) {
        sk_warn(sk, "%s: %s", pfs_conn_peer(client->conn), pfs_err_message());
        drop(sk, SK_DROP_ROLE);
    } else if (m->type == PFS_MSG_LIVE && pfs_peer_id_same(m->to, sk->node)) {
        sk_branches_live(sk, whose, m);
    } else if (m->type == PFS_MSG_PUBLISHED) {
        sk_trim_published(sk, client, whose, m);
    } else if (m->type == PFS_MSG_BEAT) {
        sk_presence_beat(sk, client, whose, m);
    } else if (m->type == PFS_MSG_FOLLOW) {
        sk_feed_follow(sk, client, whose, m);
    } else {
        sk_deliver(sk, client, whose, m,
                   may_create && check_leader(client, whose->uuid, whose->branch) == 0 &&
                       sk_volume_may_add(sk, pfs_conn_rights(client->conn), whose->uuid));
    }
}

static void greet(struct pfs_safekeeper *sk, struct sk_client *client)
{
    const struct pfs_greeting *g = pfs_conn_greeting(client->conn);
    char *text;

    client->greeted = pfs_idle_remove(&sk->idle, &client->socket);
    if (!client->greeted) {
        client->cut = EVICTED;
        return;
    }
    if (g->want == PFS_WANT_CHANNELS)
        sk_trunk_begin(sk, client);
    if (g->want != PFS_WANT_REPORT)
        return;
    text = sk_report_make(sk, pfs_conn_rights(client->conn), g->uuid);
    if (text)
        pfs_conn_send_report(client->conn, text, strlen(text));
    else
        client->cut = "out of memory for a report";
    free(text);
}

void sk_client_serve(struct pfs_safekeeper *sk, struct sk_client *client)
{
    struct pfs_segment_id whose;
    struct pfs_message m;

    if (client->cut)
        return;
    pfs_conn_step(client->conn, sk->now_ms);
    if (pfs_conn_state(client->conn) == PFS_CONN_OPEN && !client->greeted)
        greet(sk, client);
    if (client->trunk)
        pfs_trunk_receive(client->trunk);
    if (client->trunk && pfs_trunk_take_beat(client->trunk))
        client->beat_ms = sk->awake_ms;
    while (!client->cut && !client->trunk && pfs_conn_next(client->conn, &whose, &m))
        take(sk, client, &whose, &m);
}

/* --- out -------------------------------------------------------------------------------------- */

static struct pfs_conn *route(struct sk_branch *b, struct pfs_peer_id node)
{
    struct sk_client *client = pfs_peer_id_same(b->asker.node, node) ? b->asker.client : NULL;

    for (unsigned i = 0; i < SK_ROUTES && !client; i++)
        if (b->routes[i].client && pfs_peer_id_same(b->routes[i].node, node)) {
            b->routes[i].used_ms = b->sk->now_ms;
            client = b->routes[i].client;
        }
    return client && !client->cut ? client->conn : NULL;
}

void sk_send(struct pfs_safekeeper *sk, struct sk_branch *b, const struct pfs_message *m)
{
    struct pfs_conn *conn;

    pthread_mutex_lock(&sk->send_mu);
    if (m->type == PFS_MSG_REFUSED)
        sk->counts.refused[m->reason < PFS_REFUSED_LIMIT ? m->reason : 0]++;
    /* Our questions go out on connections that we made; answers go where the question came from.
     * There may be a connection of each kind with one peer. */
    conn = m->type == PFS_MSG_READ ? sk_peer_conn(sk, b, m->to) : route(b, m->to);
    if (conn)
        pfs_conn_send(conn, &b->whose, m);
    else if (m->type == PFS_MSG_READ)
        pfs_disk_acceptor_unreachable(b->hosted, m->to);
    pthread_mutex_unlock(&sk->send_mu);
}

/* --- the end of a turn ------------------------------------------------------------------------ */

static void forget_routes(void *ctx, struct sk_branch *b)
{
    for (unsigned i = 0; i < SK_ROUTES; i++)
        if (b->routes[i].client == ctx)
            b->routes[i].client = NULL;
    sk_presence_hang_up(b, ctx);
}

static void end_feeds(void *ctx, struct sk_branch *b)
{
    sk_feeds_end(b, ctx);
}

static void log_end(struct pfs_safekeeper *sk, const struct sk_client *client, bool evicted)
{
    const bool closed = pfs_conn_state(client->conn) == PFS_CONN_CLOSED;
    const char *why = evicted ? EVICTED : closed ? pfs_conn_why(client->conn) : client->cut;

    if (!client->greeted) {
        sk->counts.ended_badly++;
        sk_warn(sk, "connection from %s: %s", pfs_conn_peer(client->conn), why);
    } else if (pfs_conn_greeting(client->conn)->want != PFS_WANT_REPORT && !client->is_channel) {
        pfs_log_info("safekeeper", "connection from %s has ended: %s", pfs_conn_peer(client->conn),
                     why);
    }
}

bool sk_client_has_ended(const struct sk_client *client)
{
    return client->cut || pfs_conn_state(client->conn) == PFS_CONN_CLOSED;
}

/* Only writers and followers are remembered, and their messages are about one volume. */
void sk_client_free(struct pfs_safekeeper *sk, struct sk_client *client)
{
    const uint8_t *uuid = pfs_conn_greeting(client->conn)->uuid;

    log_end(sk, client, !pfs_idle_remove(&sk->idle, &client->socket));
    if (client->routed)
        sk_volume_each(sk, uuid, forget_routes, client);
    if (client->follows)
        sk_volume_each(sk, uuid, end_feeds, client);
    sk_trunk_end(sk, client);
    pfs_conn_free(client->conn);
    free(client);
}

void sk_clients_settle(struct pfs_safekeeper *sk)
{
    struct sk_client **at = &sk->clients;

    while (*at) {
        struct sk_client *client = *at;
        uint64_t in, out;

        if (!sk_client_has_ended(client)) {
            (void)watch(sk, client);
            at = &client->next;
            continue;
        }
        pfs_conn_counted(client->conn, &in, &out);
        sk->counts.bytes_in += in;
        sk->counts.bytes_out += out;
        *at = client->next;
        sk_client_free(sk, client);
        sk->n_clients--;
    }
}
