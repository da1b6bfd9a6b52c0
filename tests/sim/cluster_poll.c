/* Descriptors, poll, epoll and eventfd. Sockets and eventfds never block, and epoll is triggered by
 * levels: the product uses no others. */
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "tests/sim/cluster_fds.h"

struct os_fds *os_fds;

/* --- descriptors ------------------------------------------------------------------------------ */

struct os_fd *os_fd_add(unsigned machine, enum os_fd_kind kind)
{
    unsigned i = 0;

    while (i < OS_FDS && os_fds->at[i].kind != FD_FREE)
        i++;
    if (i == OS_FDS)
        os_fail("limit: there are more than %d sockets", OS_FDS);
    if (i >= os_fds->n)
        os_fds->n = i + 1;
    os_fds->at[i] =
        (struct os_fd){.kind = kind, .machine = machine, .due_ns = NEVER, .timeout_ns = NEVER};
    return &os_fds->at[i];
}

struct os_fd *os_fd_find(int fd)
{
    struct os_fd *f;

    if (fd < OS_FD_FIRST || fd >= OS_FD_FIRST + OS_FDS)
        return NULL;
    f = &os_fds->at[fd - OS_FD_FIRST];
    if (f->kind == FD_FREE || f->machine != os_self->machine)
        os_fail("crash: thread %s uses a descriptor that is closed", os_self->name);
    return f;
}

static uint64_t bit_of(const struct os_fd *f)
{
    return f ? UINT64_C(1) << (f - os_fds->at) % 64 : 0;
}

void os_fd_changed(const struct os_fd *f)
{
    const uint64_t bits = bit_of(f) | bit_of(f->epoll);

    for (struct os_thread *t = os->threads, *end = t + os->n_threads; t < end; t++)
        if (t->fds & bits && t->machine == f->machine)
            t->wake_ns = 0;
}

void os_fd_close(struct os_fd *f)
{
    for (struct os_fd *o = os_fds->at; o < os_fds->at + os_fds->n; o++) {
        if (o->epoll == f)
            o->epoll = NULL;
        if (o->listener == f)
            os_fd_close(o);
    }
    os_socket_leave(f, f->listener || f->taken < f->arrived);
    *f = (struct os_fd){.due_ns = NEVER, .timeout_ns = NEVER};
}

void os_close_all(unsigned machine)
{
    for (struct os_fd *f = os_fds->at; f < os_fds->at + os_fds->n; f++)
        if (f->kind != FD_FREE && f->machine == machine)
            os_fd_close(f);
}

WRAP(int, close, int fd)
{
    struct os_fd *f = os_fd_find(fd);

    if (!f)
        return REAL(close)(fd);
    os_fd_close(f);
    os_step();
    return 0;
}

/* --- eventfd ---------------------------------------------------------------------------------- */

WRAP(int, eventfd, unsigned count, int flags)
{
    struct os_fd *f = os_fd_add(os_self->machine, FD_EVENT);

    (void)flags;
    f->count = count;
    return os_fd_number(f);
}

WRAP(ssize_t, read, int fd, void *buf, size_t len)
{
    struct os_fd *f = os_fd_find(fd);

    if (!f)
        return REAL(read)(fd, buf, len);
    os_step();
    if (f->count == 0)
        return os_refuse(EAGAIN);
    memcpy(buf, &f->count, sizeof(f->count));
    f->count = 0;
    return sizeof(f->count);
}

WRAP(ssize_t, write, int fd, const void *buf, size_t len)
{
    struct os_fd *f = os_fd_find(fd);

    if (!f)
        return os_self && fd > STDERR_FILENO ? os_disk_write(fd, buf, len)
                                             : REAL(write)(fd, buf, len);
    f->count++;
    os_fd_changed(f);
    os_step();
    return (ssize_t)len;
}

WRAP(int, eventfd_read, int fd, uint64_t *value)
{
    return __wrap_read(fd, value, sizeof(*value)) < 0 ? -1 : 0;
}

WRAP(int, eventfd_write, int fd, uint64_t value)
{
    return __wrap_write(fd, &value, sizeof(value)) < 0 ? -1 : 0;
}

/* --- poll and epoll --------------------------------------------------------------------------- */

/* Which of the events it has; their bits are the same for poll and epoll. */
static unsigned events_of(const struct os_fd *f, unsigned wanted)
{
    unsigned events = f->count > 0 || f->taken < f->arrived ? POLLIN : 0;

    if (f->at_end)
        events |= POLLIN | POLLRDHUP;
    if (f->error)
        events |= POLLIN | POLLOUT | POLLERR | POLLHUP;
    if (f->kind == FD_CONNECTED && (!f->peer || f->peer->sent - f->peer->taken < OS_WINDOW_BYTES))
        events |= POLLOUT;
    return events & (wanted | POLLERR | POLLHUP);
}

static uint64_t deadline(int timeout_ms)
{
    return timeout_ms < 0 ? NEVER : os->now_ns + (uint64_t)timeout_ms * MS;
}

static void wait_for(uint64_t fds, uint64_t until_ns)
{
    os_self->fds = fds;
    os_wait(NULL, until_ns);
    os_self->fds = 0;
}

WRAP(int, poll, struct pollfd *fds, nfds_t n, int timeout_ms)
{
    const uint64_t until_ns = deadline(timeout_ms);

    if (!os_self)
        return REAL(poll)(fds, n, timeout_ms);
    os_step();
    for (;;) {
        uint64_t bits = 0;
        int ready = 0;

        for (nfds_t i = 0; i < n; i++) {
            const struct os_fd *f = os_fd_find(fds[i].fd);

            if (!f && fds[i].fd >= 0)
                os_fail("limit: thread %s polls what isn't simulated", os_self->name);
            fds[i].revents = (short)(f ? events_of(f, (unsigned short)fds[i].events) : 0);
            ready += fds[i].revents != 0;
            bits |= bit_of(f);
        }
        if (ready || os->now_ns >= until_ns)
            return ready;
        wait_for(bits, until_ns);
    }
}

WRAP(int, epoll_create1, int flags)
{
    (void)flags;
    return os_fd_number(os_fd_add(os_self->machine, FD_EPOLL));
}

WRAP(int, epoll_ctl, int epoll_fd, int op, int fd, struct epoll_event *event)
{
    struct os_fd *epoll = os_fd_find(epoll_fd), *f = os_fd_find(fd);

    if (!epoll || !f)
        return os_refuse(EBADF);
    if (op == EPOLL_CTL_ADD ? f->epoll != NULL : f->epoll != epoll)
        return os_refuse(op == EPOLL_CTL_ADD ? EEXIST : ENOENT);
    f->epoll = op == EPOLL_CTL_DEL ? NULL : epoll;
    if (f->epoll) {
        f->watched = *event;
        os_fd_changed(f);
    }
    return 0;
}

WRAP(int, epoll_wait, int epoll_fd, struct epoll_event *out, int max, int timeout_ms)
{
    const struct os_fd *epoll = os_fd_find(epoll_fd);
    const uint64_t until_ns = deadline(timeout_ms);

    os_step();
    for (;;) {
        int n = 0;

        for (const struct os_fd *f = os_fds->at, *end = f + os_fds->n; f < end && n < max; f++) {
            const unsigned events = f->epoll == epoll ? events_of(f, f->watched.events) : 0;

            if (events) { /* in any order */
                const uint64_t place = os_below((uint64_t)n + 1);

                out[n++] = out[place];
                out[place] = (struct epoll_event){events, f->watched.data};
            }
        }
        if (n || os->now_ns >= until_ns)
            return n;
        wait_for(bit_of(epoll), until_ns);
    }
}
