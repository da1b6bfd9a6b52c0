/* A client's first packet, with numbers in network byte order:
 *
 *     0   u32   its length
 *     4   u16   the protocol's major version, or 1234 for a request
 *     6   u16   the minor version; or 5678 cancel, 5679 TLS, 5680 GSSAPI
 *
 * Since Postgres 17 it may also be a TLS record, whose ClientHello names the protocol "postgresql".
 *
 * Each end of a connection has a buffer for what was read from it. An end is read only while its
 * buffer is empty, so a slow receiver slows the sender down and nobody else. */
#include "pg/server/proxy.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"

#define BUFFER_BYTES    32768
#define STARTUP_MAX     10004 /* as in Postgres */
#define TLS_RECORD_MAX  16384
#define CONNECTIONS_MAX 10000
#define GREETING_S      10 /* for the rest of a first packet */
#define EVENTS_MAX      64

struct end {
    struct connection *of;
    int fd;           /* -1: the server isn't connected yet */
    uint32_t watched; /* its events in the epoll set */
    bool at_eof;
    size_t sent, len; /* of the buffer */
    unsigned char *buffer;
};

struct connection {
    LIST_ENTRY(connection) link;
    enum pfs_pg_caller caller;
    uint64_t deadline_ns; /* while the caller is unknown */
    bool closed;          /* events may still point to it */
    struct end client, server;
    unsigned char buffers[2][BUFFER_BYTES];
};

struct pfs_pg_proxy {
    int epoll;
    struct end listener;
    LIST_HEAD(connection_list, connection) open, closed;
    unsigned connections, clients;
    unsigned long arrivals;
    unsigned port;
    uint64_t sweep_ns; /* when sweep() is due */
};

/* --- who is calling --------------------------------------------------------------------------- */

static size_t u16_at(const unsigned char *at)
{
    return (size_t)at[0] << 8 | at[1];
}

enum pfs_pg_caller pfs_pg_caller_of(const unsigned char *bytes, size_t len)
{
    static const char protocol[] = "\012postgresql";
    size_t size, major, minor;

    if (len > 0 && bytes[0] != 0 && bytes[0] != 0x16)
        return PFS_PG_CALLER_STRANGER;
    if (len < 8)
        return PFS_PG_CALLER_UNKNOWN;
    if (bytes[0] == 0x16) {
        size = u16_at(bytes + 3);
        if (memmem(bytes, len, protocol, strlen(protocol)))
            return PFS_PG_CALLER_CLIENT;
        return size <= TLS_RECORD_MAX && len < 5 + size ? PFS_PG_CALLER_UNKNOWN
                                                        : PFS_PG_CALLER_STRANGER;
    }
    size = u16_at(bytes) << 16 | u16_at(bytes + 2);
    major = u16_at(bytes + 4);
    minor = u16_at(bytes + 6);
    if (size < 8 || size > STARTUP_MAX)
        return PFS_PG_CALLER_STRANGER;
    if (major == 1234 && minor == 5678)
        return PFS_PG_CALLER_CANCEL;
    return major == 2 || major == 3 || (major == 1234 && (minor == 5679 || minor == 5680))
               ? PFS_PG_CALLER_CLIENT
               : PFS_PG_CALLER_STRANGER;
}

/* --- one connection --------------------------------------------------------------------------- */

/* An end without events leaves the set, since a hang-up would be reported all the same. */
static bool watch(struct pfs_pg_proxy *p, struct end *e, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = e};
    const int op = !events ? EPOLL_CTL_DEL : e->watched ? EPOLL_CTL_MOD : EPOLL_CTL_ADD;

    if (e->fd < 0 || events == e->watched)
        return true;
    if (epoll_ctl(p->epoll, op, e->fd, &event) != 0)
        return false;
    e->watched = events;
    return true;
}

static void close_connection(struct pfs_pg_proxy *p, struct connection *c)
{
    (void)watch(p, &c->client, 0);
    (void)watch(p, &c->server, 0);
    close(c->client.fd);
    if (c->server.fd >= 0)
        close(c->server.fd);
    p->connections--;
    p->clients -= c->caller == PFS_PG_CALLER_CLIENT;
    c->closed = true;
    LIST_REMOVE(c, link);
    LIST_INSERT_HEAD(&p->closed, c, link);
}

/* Keepalives end the connection of a client whose machine is gone. */
static void tune(int fd)
{
    const int on = 1;

    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
}

static bool dial(struct end *server, unsigned port)
{
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons((uint16_t)port),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    server->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (server->fd < 0)
        return false;
    tune(server->fd);
    return connect(server->fd, (const struct sockaddr *)&to, sizeof(to)) == 0 ||
           errno == EINPROGRESS;
}

static void receive(struct end *e)
{
    const ssize_t n = recv(e->fd, e->buffer + e->len, BUFFER_BYTES - e->len, 0);

    if (n > 0)
        e->len += (size_t)n;
    else if (n == 0 || (errno != EAGAIN && errno != EINTR))
        e->at_eof = true;
}

/* What a closed end can't take is dropped: its last words may still have to be passed on. */
static void forward(struct end *from, struct end *to)
{
    ssize_t n;

    if (from->len == 0 || to->fd < 0)
        return;
    n = send(to->fd, from->buffer + from->sent, from->len - from->sent, MSG_NOSIGNAL);
    if (n >= 0)
        from->sent += (size_t)n;
    else if (errno != EAGAIN && errno != EINTR)
        from->at_eof = true;
    if (from->sent == from->len || from->at_eof)
        from->sent = from->len = 0;
}

static uint32_t events_of(const struct end *e, const struct end *other)
{
    const bool reads = !e->at_eof && (e->len == 0 || e->of->caller == PFS_PG_CALLER_UNKNOWN);

    return (reads ? EPOLLIN : 0U) | (other->len ? EPOLLOUT : 0U);
}

/* Do what can be done after an event. False: the connection is over. */
static bool advance(struct pfs_pg_proxy *p, struct connection *c)
{
    if (c->caller == PFS_PG_CALLER_UNKNOWN) {
        c->caller = pfs_pg_caller_of(c->client.buffer, c->client.len);
        p->clients += c->caller == PFS_PG_CALLER_CLIENT;
        p->arrivals += c->caller == PFS_PG_CALLER_CLIENT;
    }
    if (c->server.fd < 0) {
        if (c->client.at_eof || c->caller == PFS_PG_CALLER_STRANGER ||
            (c->caller == PFS_PG_CALLER_CANCEL && !p->port))
            return false;
        if (c->caller != PFS_PG_CALLER_UNKNOWN && p->port && !dial(&c->server, p->port))
            return false;
    }
    forward(&c->client, &c->server);
    forward(&c->server, &c->client);
    if (c->client.at_eof)
        (void)shutdown(c->server.fd, SHUT_WR);
    return !c->server.at_eof && watch(p, &c->client, events_of(&c->client, &c->server)) &&
           watch(p, &c->server, events_of(&c->server, &c->client));
}

/* --- all of them ------------------------------------------------------------------------------ */

/* Without room for a connection, the listener rests until the next sweep. */
static void take_connection(struct pfs_pg_proxy *p)
{
    struct connection *c = p->connections < CONNECTIONS_MAX ? malloc(sizeof(*c)) : NULL;
    const int fd = c ? accept4(p->listener.fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC) : -1;

    if (!c || fd < 0) {
        if (!c || (errno != EAGAIN && errno != ECONNABORTED && errno != EINTR))
            (void)watch(p, &p->listener, 0);
        free(c);
        return;
    }
    tune(fd);
    c->caller = PFS_PG_CALLER_UNKNOWN;
    c->deadline_ns = pfs_mono_ns() + GREETING_S * PFS_NS_PER_S;
    c->closed = false;
    c->client = (struct end){.of = c, .fd = fd, .buffer = c->buffers[0]};
    c->server = (struct end){.of = c, .fd = -1, .buffer = c->buffers[1]};
    LIST_INSERT_HEAD(&p->open, c, link);
    p->connections++;
    receive(&c->client);
    if (!advance(p, c))
        close_connection(p, c);
}

/* Connect the clients that wait, and drop callers that don't finish their first packet. */
static void sweep(struct pfs_pg_proxy *p)
{
    const uint64_t now = pfs_mono_ns();

    for (struct connection *c = LIST_FIRST(&p->open), *next; c; c = next) {
        next = LIST_NEXT(c, link);
        if (c->server.fd >= 0)
            continue;
        if (c->caller == PFS_PG_CALLER_UNKNOWN)
            receive(&c->client);
        if (!advance(p, c) || (c->caller == PFS_PG_CALLER_UNKNOWN && now > c->deadline_ns))
            close_connection(p, c);
    }
    (void)watch(p, &p->listener, EPOLLIN);
    p->sweep_ns = now + PFS_NS_PER_S;
}

static void free_closed(struct pfs_pg_proxy *p)
{
    for (struct connection *c = LIST_FIRST(&p->closed), *next; c; c = next) {
        next = LIST_NEXT(c, link);
        free(c);
    }
    LIST_INIT(&p->closed);
}

void pfs_pg_proxy_step(struct pfs_pg_proxy *p, unsigned port, int timeout_ms)
{
    struct epoll_event events[EVENTS_MAX];
    int n;

    if (port != p->port || pfs_mono_ns() >= p->sweep_ns) {
        p->port = port;
        sweep(p);
    }
    n = epoll_wait(p->epoll, events, EVENTS_MAX, timeout_ms);
    for (int i = 0; i < n; i++) {
        struct end *e = events[i].data.ptr;

        if (e == &p->listener) {
            take_connection(p);
        } else if (!e->of->closed) {
            if (e->watched & EPOLLIN && events[i].events != EPOLLOUT)
                receive(e);
            if (!advance(p, e->of))
                close_connection(p, e->of);
        }
    }
    free_closed(p);
}

bool pfs_pg_proxy_has_callers(const struct pfs_pg_proxy *p)
{
    return p->connections > 0;
}

unsigned pfs_pg_proxy_clients(const struct pfs_pg_proxy *p)
{
    return p->clients;
}

unsigned long pfs_pg_proxy_arrivals(const struct pfs_pg_proxy *p)
{
    return p->arrivals;
}

void pfs_pg_proxy_drop_clients(struct pfs_pg_proxy *p)
{
    for (struct connection *c = LIST_FIRST(&p->open), *next; c; c = next) {
        next = LIST_NEXT(c, link);
        if (c->caller == PFS_PG_CALLER_CLIENT)
            close_connection(p, c);
    }
}

int pfs_pg_proxy_create(int listener, struct pfs_pg_proxy **out)
{
    struct pfs_pg_proxy *p = *out = calloc(1, sizeof(*p));
    int err;

    if (!p)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    p->listener.fd = listener;
    p->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (p->epoll >= 0 && fcntl(listener, F_SETFL, O_NONBLOCK) == 0 &&
        watch(p, &p->listener, EPOLLIN))
        return 0;
    err = pfs_fail_errno(errno, "waiting for connections");
    pfs_pg_proxy_destroy(p);
    *out = NULL;
    return err;
}

void pfs_pg_proxy_destroy(struct pfs_pg_proxy *p)
{
    if (!p)
        return;
    while (!LIST_EMPTY(&p->open))
        close_connection(p, LIST_FIRST(&p->open));
    free_closed(p);
    if (p->epoll >= 0)
        close(p->epoll);
    free(p);
}
