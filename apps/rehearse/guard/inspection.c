#include "apps/rehearse/guard/inspection.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/clock.h"
#include "pg/wire/startup.h"

#define FOREVER    (-1)
#define PROMPT_MS  250          /* how long connect() is held for the real connection's result */
#define SILENCE_MS 1000         /* after this, a suspect server may be the first to speak */
#define ACCEPT_MS  130000       /* the kernel repeats a connection attempt for about this long */
#define FLUSH_NS   PFS_NS_PER_S /* for what the command has sent when the guard stops */

#define BUFFER_BYTES (64 << 10) /* more than pfs_pg_caller_of() needs to decide */

/* The bytes from `sent` to `len` wait to be sent. */
struct direction {
    size_t sent, len;
    bool has_ended;
    unsigned char bytes[BUFFER_BYTES];
};

struct relay {
    const struct pfs_inspection *in;
    int client, server; /* -1: not connected */
    /* While the caller is unknown, `up` keeps all that the client has sent. */
    enum pfs_pg_caller caller;
    struct direction up, down;
};

/* --- connecting ------------------------------------------------------------------------------- */

/* Returns whether fd is ready. False: the time is over, or the guard stops. */
static bool await(const struct relay *r, int fd, short events, int timeout_ms)
{
    struct pollfd fds[] = {{fd, events, 0}, {r->in->stop, POLLIN, 0}};

    return TEMP_FAILURE_RETRY(poll(fds, 2, timeout_ms)) > 0 && fds[0].revents;
}

/* Begin or continue to connect to the real address. Returns 0 or an errno, which is EINPROGRESS if
 * there is no result yet. */
static int connect_server(struct relay *r, int timeout_ms)
{
    const struct sockaddr *address = (const struct sockaddr *)&r->in->call.address;
    int errnum = 0;
    socklen_t len = sizeof(errnum);

    if (r->server < 0) {
        r->server = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (r->server < 0)
            return errno;
        if (connect(r->server, address, sizeof(r->in->call.address)) && errno != EINPROGRESS)
            return errno;
    }
    if (!await(r, r->server, POLLOUT, timeout_ms))
        return EINPROGRESS;
    return getsockopt(r->server, SOL_SOCKET, SO_ERROR, &errnum, &len) == 0 ? errnum : errno;
}

/* Returns a listener on a free port of 127.0.0.1, or -1 with errno. */
static int listen_on_loopback(unsigned *port)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(at);
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0 || bind(fd, (struct sockaddr *)&at, len) || listen(fd, 1) ||
        getsockname(fd, (struct sockaddr *)&at, &len)) {
        pfs_close_quietly(fd);
        return -1;
    }
    *port = ntohs(at.sin_port);
    return fd;
}

/* A listener that drops all packets keeps a connection attempt pending: the kernel repeats it. */
static void set_dropping(int listener, bool drops)
{
    struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
    const struct sock_fprog filter = {.len = 1, .filter = &drop};

    setsockopt(listener, SOL_SOCKET, drops ? SO_ATTACH_FILTER : SO_DETACH_FILTER, &filter,
               sizeof(filter));
}

/* Begin to connect the command's socket to a port of ours, without waiting for the result. */
static int divert(int socket, unsigned port, unsigned *client_port)
{
    const int flags = fcntl(socket, F_GETFL);

    (void)fcntl(socket, F_SETFL, flags | O_NONBLOCK);
    const int errnum = pfs_connect_filter_divert(socket, port, client_port);

    (void)fcntl(socket, F_SETFL, flags);
    return errnum;
}

/* Answer the command's connect(), and close its socket. `errnum` is the real connection's result
 * so far. Returns the listener to which the command is now connecting, or -1. */
static int answer_call(const struct pfs_inspection *in, int errnum)
{
    const bool is_blocking = !(fcntl(in->socket, F_GETFL) & O_NONBLOCK);
    unsigned port = 0, client_port = 0;
    int listener = -1;
    bool is_answered;

    if (errnum == 0 || errnum == EINPROGRESS) {
        listener = listen_on_loopback(&port);
        if (listener >= 0)
            set_dropping(listener, errnum == EINPROGRESS);
        errnum = listener < 0 ? errno : divert(in->socket, port, &client_port);
    }
    close(in->socket);
    /* On a socket that is connecting already, the kernel ignores the call's address and just waits.
     * Unlike a wait for our answer, that one ends at a signal. */
    if (is_blocking && errnum == EINPROGRESS)
        is_answered = pfs_connect_filter_answer(in->notifications, &in->call, true);
    else
        is_answered = pfs_connect_filter_finish(in->notifications, &in->call, errnum);
    if (is_answered && client_port)
        return listener;
    pfs_close_quietly(listener);
    return -1;
}

/* The command must see a connection fail or stay pending as the real one does, since programs then
 * try a host's next address. Returns whether the command is connected. */
static bool connect_client(struct relay *r)
{
    int errnum = r->in->is_suspect ? 0 : connect_server(r, PROMPT_MS);
    const int listener = answer_call(r->in, errnum);

    if (listener < 0)
        return false;
    if (errnum == EINPROGRESS && (errnum = connect_server(r, FOREVER)) == 0)
        set_dropping(listener, false);
    if (errnum == 0 && await(r, listener, POLLIN, ACCEPT_MS))
        r->client = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    close(listener); /* which refuses an attempt that is still pending */
    return r->client >= 0;
}

/* --- relaying --------------------------------------------------------------------------------- */

static bool is_pending(const struct direction *d)
{
    return d->sent < d->len;
}

static bool wants_bytes(const struct direction *d)
{
    return !d->has_ended && !is_pending(d);
}

/* These functions return false if the connection has to be reset. */

static bool receive(struct direction *d, int from, bool keeps_sent_bytes)
{
    if (!wants_bytes(d))
        return true;
    if (!keeps_sent_bytes)
        d->sent = d->len = 0;
    if (d->len == sizeof(d->bytes))
        return false;
    const ssize_t n = recv(from, d->bytes + d->len, sizeof(d->bytes) - d->len, 0);

    d->len += n > 0 ? (size_t)n : 0;
    d->has_ended = n == 0;
    return n >= 0 || errno == EAGAIN;
}

/* Kafka's request for metadata has the same header as a StartupMessage. But a number follows it,
 * whose first byte is 0, instead of a parameter's name. */
static enum pfs_pg_caller identify_caller(const struct direction *up)
{
    enum { VERSION_AT = 4, PARAMETERS_AT = 8 };
    const enum pfs_pg_caller caller = pfs_pg_caller_of(up->bytes, up->len);

    if (caller != PFS_PG_CALLER_CLIENT || up->bytes[0] != 0 || up->bytes[VERSION_AT] != 0)
        return caller;
    if (up->len <= PARAMETERS_AT)
        return PFS_PG_CALLER_UNKNOWN;
    return up->bytes[PARAMETERS_AT] ? PFS_PG_CALLER_CLIENT : PFS_PG_CALLER_STRANGER;
}

static bool speaks_postgres(const struct relay *r)
{
    return r->caller == PFS_PG_CALLER_CLIENT || r->caller == PFS_PG_CALLER_CANCEL;
}

/* Bytes that decide nothing yet are passed on, since the client may wait for an answer to them. A
 * Postgres server does nothing with an incomplete packet. */
static bool receive_from_client(struct relay *r)
{
    const bool is_unknown = r->caller == PFS_PG_CALLER_UNKNOWN;

    if (!receive(&r->up, r->client, is_unknown))
        return false;
    if (is_unknown && is_pending(&r->up))
        r->caller = identify_caller(&r->up);
    return !speaks_postgres(r);
}

static bool forward(struct direction *d, int to)
{
    if (d->has_ended)
        shutdown(to, SHUT_WR);
    if (!is_pending(d))
        return true;
    const ssize_t n = send(to, d->bytes + d->sent, d->len - d->sent, MSG_NOSIGNAL);

    d->sent += n > 0 ? (size_t)n : 0;
    return n >= 0 || errno == EAGAIN;
}

static bool connect_suspect(struct relay *r)
{
    if (await(r, r->client, POLLIN, SILENCE_MS) && (!receive_from_client(r) || r->up.has_ended))
        return false;
    return connect_server(r, FOREVER) == 0;
}

/* poll() always reports a hangup, so a socket from which nothing is expected is left out. */
static struct pollfd interest_in(int fd, const struct direction *from, const struct direction *to)
{
    const short events = (short)((wants_bytes(from) ? POLLIN : 0) | (is_pending(to) ? POLLOUT : 0));

    return (struct pollfd){events ? fd : -1, events, 0};
}

/* A command may exit right after its last write. */
static bool flush_upstream(struct relay *r)
{
    const uint64_t deadline_ns = pfs_mono_ns() + FLUSH_NS;

    while (pfs_mono_ns() < deadline_ns && receive_from_client(r)) {
        if (!is_pending(&r->up))
            return true;
        (void)poll(&(struct pollfd){r->server, POLLOUT, 0}, 1, PROMPT_MS);
        if (!forward(&r->up, r->server))
            break;
    }
    return false;
}

static bool relay_bytes(struct relay *r)
{
    const int on = 1;

    setsockopt(r->client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(r->server, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    while (!r->up.has_ended || !r->down.has_ended) {
        struct pollfd fds[] = {interest_in(r->client, &r->up, &r->down),
                               interest_in(r->server, &r->down, &r->up),
                               {r->in->stop, POLLIN, 0}};

        if (TEMP_FAILURE_RETRY(poll(fds, 3, FOREVER)) < 0 || fds[2].revents)
            return flush_upstream(r);
        /* Answers go first, since a server that refuses a request may answer and then close. */
        if (!receive(&r->down, r->server, false) || !forward(&r->down, r->client))
            return false;
        if (!receive_from_client(r) || !forward(&r->up, r->server))
            return false;
    }
    return true;
}

/* --- the whole -------------------------------------------------------------------------------- */

static void close_socket(int fd, bool resets)
{
    const struct linger at_once = {.l_onoff = 1};

    if (fd >= 0 && resets)
        setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
    pfs_close_quietly(fd);
}

void pfs_inspection_run(const struct pfs_inspection *in)
{
    struct relay *r = calloc(1, sizeof(*r));

    if (!r) {
        (void)answer_call(in, ENOMEM);
        return;
    }
    r->in = in;
    r->client = r->server = -1;
    const bool has_ended_well =
        connect_client(r) && (!in->is_suspect || connect_suspect(r)) && relay_bytes(r);

    if (speaks_postgres(r))
        in->on_postgres(in->ctx);
    close_socket(r->client, !has_ended_well);
    close_socket(r->server, false);
    free(r);
}
