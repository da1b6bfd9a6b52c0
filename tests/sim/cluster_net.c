/* TCP. Bytes arrive late and in any pieces, and a sender waits for a full window. A partition holds
 * them back, and after half a minute each end gives up by itself, as net/address.c has it. */
#include <arpa/inet.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "tests/sim/cluster_fds.h"

#define GIVE_UP_NS (30 * SEC)

void os_net_begin(void)
{
    os_fds = os_share(sizeof(*os_fds));
    os->net_due_ns = NEVER;
}

/* --- on the way ------------------------------------------------------------------------------- */

static bool is_parted(const struct os_fd *s)
{
    return os->blocked[s->machine][s->other] || os->blocked[s->other][s->machine];
}

static void set_timer(uint64_t *timer, uint64_t ns)
{
    *timer = os->now_ns + ns;
    os->net_due_ns = pfs_min64(os->net_due_ns, *timer);
}

/* Send off whatever waits to come to this end, unless something is under way. */
static void launch(struct os_fd *s)
{
    const uint64_t slow_ns = os->machines[s->machine].slow_ns + os->machines[s->other].slow_ns;

    if (s->due_ns != NEVER || s->error || s->at_end || (s->peer && s->arrived == s->sent))
        return;
    s->flying = s->sent;
    if (s->sent - s->arrived > 1 && os_one_in(16))
        s->flying -= os_below(s->sent - s->arrived);
    set_timer(&s->due_ns, os_span(os->latency_ns, 4 * os->latency_ns) + os_below(slow_ns + 1));
}

void os_socket_leave(struct os_fd *s, bool resets)
{
    struct os_fd *peer = s->peer;

    if (!peer)
        return;
    s->peer = peer->peer = NULL;
    peer->resets = resets;
    launch(peer);
    os_fd_changed(peer);
}

static void fail(struct os_fd *s, int errnum)
{
    s->error = errnum;
    s->due_ns = s->timeout_ns = NEVER;
    os_socket_leave(s, true);
    os_fd_changed(s);
}

static void answer_dial(struct os_fd *s)
{
    struct os_fd *l = os_fds->at, *const end = l + os_fds->n, *peer;

    while (l < end &&
           (l->kind != FD_LISTENING || l->machine != s->other || l->port != s->other_port))
        l++;
    if (l == end) {
        fail(s, ECONNREFUSED);
        return;
    }
    s->kind = FD_CONNECTED;
    s->peer = peer = os_fd_add(s->other, FD_CONNECTED);
    peer->peer = s;
    peer->port = l->port;
    peer->other = s->machine;
    peer->other_port = s->port;
    peer->listener = l;
    l->count++;
    os_fd_changed(l);
}

static void deliver(struct os_fd *s)
{
    s->due_ns = NEVER;
    if (s->kind == FD_DIALING ? is_parted(s) : os->blocked[s->other][s->machine])
        return; /* until os_net_changed() */
    if (s->kind == FD_DIALING)
        answer_dial(s);
    else if (s->arrived < s->sent)
        s->arrived = s->flying;
    else if (!s->peer && s->resets)
        fail(s, ECONNRESET);
    else
        s->at_end = !s->peer;
    launch(s);
    os_fd_changed(s);
}

void os_net_run(void)
{
    os->net_due_ns = NEVER;
    for (struct os_fd *s = os_fds->at; s < os_fds->at + os_fds->n; s++) {
        if (s->timeout_ns <= os->now_ns)
            fail(s, ETIMEDOUT);
        else if (s->due_ns <= os->now_ns)
            deliver(s);
        if (s->due_ns < os->net_due_ns)
            os->net_due_ns = s->due_ns;
        if (s->timeout_ns < os->net_due_ns)
            os->net_due_ns = s->timeout_ns;
    }
}

static void watch_partition(struct os_fd *s)
{
    if (!is_parted(s))
        s->timeout_ns = NEVER;
    else if (s->timeout_ns == NEVER)
        set_timer(&s->timeout_ns, GIVE_UP_NS + os_below(GIVE_UP_NS / 2));
}

void os_net_changed(void)
{
    for (struct os_fd *s = os_fds->at; s < os_fds->at + os_fds->n; s++) {
        if (s->kind < FD_DIALING || s->error)
            continue;
        if (s->timeout_ns != NEVER && !is_parted(s)) { /* it is sent again, sooner or later */
            launch(s);
            if (s->due_ns != NEVER)
                set_timer(&s->due_ns, os_span(MS, SEC));
        }
        watch_partition(s);
    }
}

void os_net_cut(unsigned machine, bool all)
{
    const unsigned first = (unsigned)os_below(os_fds->n + 1);

    for (unsigned i = 0; i < os_fds->n; i++) {
        struct os_fd *s = &os_fds->at[(first + i) % os_fds->n];

        if (s->machine != machine || !s->peer)
            continue;
        s->peer->sent = s->peer->flying = s->peer->arrived;
        fail(s, ECONNRESET);
        if (!all)
            return;
    }
}

/* --- making connections ----------------------------------------------------------------------- */

WRAP(int, socket, int family, int type, int protocol)
{
    (void)protocol;
    if (family != AF_INET || !(type & SOCK_NONBLOCK))
        os_fail("limit: thread %s makes a kind of socket that isn't simulated", os_self->name);
    return os_fd_number(os_fd_add(os_self->machine, FD_SOCKET));
}

WRAP(int, bind, int fd, const struct sockaddr_in *at, socklen_t len)
{
    (void)len;
    os_fd_find(fd)->port = ntohs(at->sin_port);
    return 0;
}

WRAP(int, listen, int fd, int backlog)
{
    (void)backlog;
    os_fd_find(fd)->kind = FD_LISTENING;
    return 0;
}

WRAP(int, connect, int fd, const struct sockaddr_in *to, socklen_t len)
{
    struct os_fd *s = os_fd_find(fd);

    (void)len;
    os_step();
    s->kind = FD_DIALING;
    s->port = 40000 + (unsigned)(fd - OS_FD_FIRST);
    s->other = (ntohl(to->sin_addr.s_addr) & 0xff) % OS_MACHINES;
    s->other_port = ntohs(to->sin_port);
    watch_partition(s);
    launch(s);
    return os_refuse(EINPROGRESS);
}

WRAP(int, accept4, int fd, struct sockaddr *from, socklen_t *len, int flags)
{
    struct os_fd *l = os_fd_find(fd), *s = os_fds->at;

    (void)from, (void)len, (void)flags;
    os_step();
    if (l->count == 0)
        return os_refuse(EAGAIN);
    while (s->listener != l)
        s++;
    s->listener = NULL;
    l->count--;
    return os_fd_number(s);
}

WRAP(int, shutdown, int fd, int how)
{
    struct os_fd *s = os_fd_find(fd);

    (void)how;
    os_socket_leave(s, false);
    s->at_end = true;
    os_fd_changed(s);
    return 0;
}

/* --- bytes ------------------------------------------------------------------------------------ */

WRAP(ssize_t, sendmsg, int fd, const struct msghdr *msg, int flags)
{
    struct os_fd *s = os_fd_find(fd), *to;
    size_t total = 0;

    (void)flags;
    os_step();
    if (s->error || s->at_end)
        return os_refuse(s->error ? s->error : EPIPE);
    if (s->kind != FD_CONNECTED)
        return os_refuse(EAGAIN);
    to = s->peer;
    for (size_t i = 0; i < msg->msg_iovlen; i++) {
        const char *from = msg->msg_iov[i].iov_base;
        size_t left = msg->msg_iov[i].iov_len;

        total += to ? 0 : left; /* this end doesn't know yet that nobody listens */
        while (to && left > 0 && to->sent - to->taken < OS_WINDOW_BYTES) {
            const size_t at = to->sent % OS_WINDOW_BYTES;
            const size_t n = pfs_min64(left, OS_WINDOW_BYTES - pfs_max64(at, to->sent - to->taken));

            memcpy(os_fds->windows[to - os_fds->at] + at, from, n);
            os_hash(pfs_checksum(from, n));
            to->sent += n;
            from += n, left -= n, total += n;
        }
    }
    if (to)
        launch(to);
    os->machines[s->other].got_bytes += total;
    return total ? (ssize_t)total : os_refuse(EAGAIN);
}

WRAP(ssize_t, recv, int fd, void *buf, size_t max, int flags)
{
    struct os_fd *s = os_fd_find(fd);
    const unsigned char *window = os_fds->windows[s - os_fds->at];
    size_t at, n, first;

    os_step();
    at = s->taken % OS_WINDOW_BYTES;
    n = pfs_min64(max, s->arrived - s->taken);
    if (n == 0)
        return s->error ? os_refuse(s->error) : s->at_end ? 0 : os_refuse(EAGAIN);
    first = pfs_min64(n, OS_WINDOW_BYTES - at);
    memcpy(buf, window + at, first);
    memcpy((char *)buf + first, window, n - first);
    if (s->peer && s->sent - s->taken == OS_WINDOW_BYTES)
        os_fd_changed(s->peer);
    s->taken += flags & MSG_PEEK ? 0 : n;
    return (ssize_t)n;
}

/* --- what a socket tells ---------------------------------------------------------------------- */

WRAP(int, setsockopt, int fd, int level, int name, const void *value, socklen_t len)
{
    (void)fd, (void)level, (void)name, (void)value, (void)len;
    return 0;
}

WRAP(int, getsockopt, int fd, int level, int name, int *value, socklen_t *len)
{
    (void)len;
    if (level != SOL_SOCKET || name != SO_ERROR)
        return os_refuse(ENOPROTOOPT);
    *value = os_fd_find(fd)->error;
    return 0;
}

static int address(unsigned machine, unsigned port, struct sockaddr_in *out, socklen_t *len)
{
    *out = (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr.s_addr = htonl(0x7f000000 | machine)};
    *len = sizeof(*out);
    return 0;
}

WRAP(int, getsockname, int fd, struct sockaddr_in *out, socklen_t *len)
{
    return address(os_self->machine, os_fd_find(fd)->port, out, len);
}

WRAP(int, getpeername, int fd, struct sockaddr_in *out, socklen_t *len)
{
    return address(os_fd_find(fd)->other, os_fd_find(fd)->other_port, out, len);
}

/* It would ask the real kernel, in /proc/net/tcp. */
WRAP(int, pfs_local_user, int fd, uid_t *out)
{
    (void)fd;
    *out = geteuid();
    return 0;
}
