#include "pg/wire/relay.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"

/* After the longest first packet, one more read with the rest of a TLS record fits into a queue. */
#define READ_BYTES (PFS_PG_RELAY_QUEUE_MAX / 2 - 512) /* leaves space for TLS overhead */

/* --- one connection --------------------------------------------------------------------------- */

static bool watch(struct pfs_pg_relay *r, struct pfs_pg_end *e, uint32_t events)
{
    return e->fd < 0 || pfs_poller_watch(&r->poller, e->fd, e, events, &e->watched);
}

/* Keepalives end the connection of a client whose machine is gone. */
static void tune(int fd)
{
    const int on = 1;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
}

bool pfs_pg_link_dial(struct pfs_pg_link *link, const void *address, socklen_t len)
{
    const struct sockaddr *to = address;
    const int fd = socket(to->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int errnum;

    assert(link->server.fd < 0);
    if (fd < 0)
        return false;
    if (to->sa_family != AF_UNIX)
        tune(fd);
    if (connect(fd, to, len) == 0 || errno == EINPROGRESS) {
        link->server.fd = fd;
        return true;
    }
    errnum = errno;
    close(fd);
    errno = errnum;
    return false;
}

int pfs_pg_relay_take_server(struct pfs_pg_relay *r, struct pfs_pg_link *link)
{
    const int fd = link->server.fd;

    (void)watch(r, &link->server, 0);
    link->server.fd = -1;
    link->server.at_eof = false;
    return fd;
}

/* TLS answers some records by itself, also to a client that doesn't read. */
static bool decrypt(struct pfs_pg_link *link, const unsigned char *bytes, size_t len)
{
    return pfs_pg_link_decrypt(link, bytes, len, &link->server.queue) &&
           pfs_pg_end_queued(&link->client) <= PFS_PG_RELAY_QUEUE_MAX;
}

bool pfs_pg_relay_start_tls(struct pfs_pg_relay *r, struct pfs_pg_link *link, struct pfs_tls *tls)
{
    (void)r;
    return pfs_pg_link_start_tls(link, tls, &link->server.queue);
}

/* False: the connection is over. */
static bool receive(struct pfs_pg_relay *r, struct pfs_pg_end *e)
{
    struct pfs_pg_link *link = e->of;
    const size_t n = pfs_pg_end_receive(e, r->received, READ_BYTES);

    if (n == 0)
        return true;
    if (e == &link->client && link->tls.ssl)
        return decrypt(link, r->received, n);
    if (e == &link->client)
        return pfs_pg_end_put(&link->server, r->received, n);
    if (!link->settled && r->owner->on_server_data)
        return r->owner->on_server_data(r->ctx, link, r->received, n);
    return pfs_pg_end_put(&link->client, r->received, n);
}

/* If the receiver has gone, stop reading from the sender. The link stays open, since the receiver's
 * last message may still have to be passed on. */
static void flush(struct pfs_pg_end *to, struct pfs_pg_end *from)
{
    if (!pfs_pg_end_send(to))
        from->at_eof = true;
}

static uint32_t events_of(const struct pfs_pg_end *e)
{
    const bool is_held = e->of->held && e == &e->of->server;
    const bool writes = pfs_pg_end_queued(e) > 0 && !is_held;

    return (pfs_pg_end_may_read(e) ? EPOLLIN : 0U) | (writes ? EPOLLOUT : 0U);
}

/* Do what can be done after an event. False: the connection is over. */
static bool advance(struct pfs_pg_relay *r, struct pfs_pg_link *link)
{
    struct pfs_pg_end *client = &link->client, *server = &link->server;

    if (!link->settled && !r->owner->on_event(r->ctx, link))
        return false;
    if (!link->held)
        flush(server, client);
    flush(client, server);
    if (client->at_eof && server->fd < 0)
        return false;
    if (client->at_eof && pfs_pg_end_queued(server) == 0)
        (void)shutdown(server->fd, SHUT_WR);
    if (server->at_eof)
        return false;
    return watch(r, client, events_of(client)) && watch(r, server, events_of(server));
}

/* A child process may hold a copy of the socket for a moment, which would keep it in the poller. */
static void close_end(struct pfs_pg_relay *r, struct pfs_pg_end *e)
{
    (void)watch(r, e, 0);
    if (e->fd >= 0)
        close(e->fd);
}

void pfs_pg_relay_close(struct pfs_pg_relay *r, struct pfs_pg_link *link)
{
    assert(!link->closed);
    r->owner->on_close(r->ctx, link);
    if (link->tls.ssl)
        pfs_tls_send_close_notify(&link->tls);
    flush(&link->client, &link->server);
    close_end(r, &link->client);
    close_end(r, &link->server);
    pfs_pg_link_release(link);
    r->links--;
    link->closed = true;
    LIST_REMOVE(link, entry);
    LIST_INSERT_HEAD(&r->closed, link, entry);
}

static void handle(struct pfs_pg_relay *r, struct pfs_pg_end *e)
{
    if (e->of->closed)
        return;
    if ((e->watched & EPOLLIN && !receive(r, e)) || !advance(r, e->of))
        pfs_pg_relay_close(r, e->of);
}

void pfs_pg_relay_visit(struct pfs_pg_relay *r, struct pfs_pg_link *link)
{
    handle(r, link->server.fd >= 0 ? &link->server : &link->client);
}

/* --- all of them ------------------------------------------------------------------------------ */

/* If no further connection can be accepted, the listener isn't polled until tidy() is called. */
static void take_connection(struct pfs_pg_relay *r, struct pfs_pg_end *listener)
{
    struct pfs_pg_link *link = r->links < r->links_max ? calloc(1, r->owner->link_bytes) : NULL;
    struct sockaddr_storage from = {0};
    socklen_t len = sizeof(from);
    const int fd =
        link ? accept4(listener->fd, (struct sockaddr *)&from, &len, SOCK_NONBLOCK | SOCK_CLOEXEC)
             : -1;

    if (!link || fd < 0) {
        if (!link || (errno != EAGAIN && errno != ECONNABORTED && errno != EINTR))
            (void)watch(r, listener, 0);
        free(link);
        return;
    }
    tune(fd);
    pfs_pg_link_init(link, fd);
    LIST_INSERT_HEAD(&r->open, link, entry);
    r->links++;
    if (!r->owner->on_accept(r->ctx, link, &from) || !receive(r, &link->client) ||
        !advance(r, link))
        pfs_pg_relay_close(r, link);
}

static void tidy(struct pfs_pg_relay *r)
{
    struct pfs_pg_link *link;

    LIST_FOREACH(link, &r->open, entry) {
        if (pfs_pg_end_queued(&link->client) == 0)
            pfs_conn_buf_free(&link->client.queue);
        if (pfs_pg_end_queued(&link->server) == 0)
            pfs_conn_buf_free(&link->server.queue);
    }
    (void)watch(r, &r->listener, EPOLLIN);
    (void)watch(r, &r->second_listener, EPOLLIN);
}

static void free_closed(struct pfs_pg_relay *r)
{
    for (struct pfs_pg_link *link = LIST_FIRST(&r->closed), *next; link; link = next) {
        next = LIST_NEXT(link, entry);
        free(link);
    }
    LIST_INIT(&r->closed);
}

void pfs_pg_relay_step(struct pfs_pg_relay *r, int timeout_ms)
{
    const uint64_t now = pfs_mono_coarse_ns();
    void *ends[PFS_POLLER_EVENTS];
    int n;

    if (now >= r->tidy_ns) {
        tidy(r);
        r->tidy_ns = now + PFS_NS_PER_S;
    }
    n = pfs_poller_wait(&r->poller, timeout_ms, ends);
    for (int i = 0; i < n; i++) {
        if (ends[i] == &r->listener || ends[i] == &r->second_listener)
            take_connection(r, ends[i]);
        else
            handle(r, ends[i]);
    }
    free_closed(r);
}

int pfs_pg_relay_init(struct pfs_pg_relay *r, int listener, unsigned links_max,
                      const struct pfs_pg_relay_owner *owner, void *ctx)
{
    int err;

    assert(owner->link_bytes >= sizeof(struct pfs_pg_link));
    *r = (struct pfs_pg_relay){.owner = owner,
                               .ctx = ctx,
                               .listener.fd = listener,
                               .second_listener.fd = -1,
                               .links_max = links_max};
    err = pfs_poller_init(&r->poller);
    if (!err && (fcntl(listener, F_SETFL, O_NONBLOCK) != 0 || !watch(r, &r->listener, EPOLLIN))) {
        err = pfs_fail_errno(errno, "waiting for connections");
        pfs_poller_release(&r->poller);
    }
    return err;
}

int pfs_pg_relay_add_listener(struct pfs_pg_relay *r, int listener)
{
    assert(r->second_listener.fd < 0);
    if (fcntl(listener, F_SETFL, O_NONBLOCK) != 0)
        return pfs_fail_errno(errno, "waiting for connections");
    r->second_listener.fd = listener; /* tidy() begins to watch it */
    return 0;
}

void pfs_pg_relay_release(struct pfs_pg_relay *r)
{
    while (!LIST_EMPTY(&r->open))
        pfs_pg_relay_close(r, LIST_FIRST(&r->open));
    free_closed(r);
    pfs_poller_release(&r->poller);
}
