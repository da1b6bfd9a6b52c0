#include "net/grpc_server.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/metrics.h"
#include "base/thread.h"
#include "net/grpc_call.h"

#define ACCEPT_PAUSE_MS 100 /* after the system had no descriptor or memory for a client */

struct client {
    int fd; /* -1: the slot is free */
    struct pfs_grpc_conn *conn;
};

struct pfs_grpc_server {
    struct sockaddr_un address;
    struct stat socket_file;
    pthread_t thread;
    atomic_uint_least64_t stop_by_ms; /* 0: it is running */
    struct pfs_grpc_calls calls;

    /* These belong to the server's thread. */
    int listen_fd;
    uint64_t accept_from_ms;
    bool stopping;
    struct pfs_grpc_site site;
    struct client clients[PFS_GRPC_CONNECTIONS_MAX];

    unsigned n_routes;
    struct pfs_grpc_route routes[];
};

/* --- what connections ask for ----------------------------------------------------------------- */

static ssize_t send_to(void *peer, const uint8_t *data, size_t len)
{
    const struct client *client = peer;
    const ssize_t n = send(client->fd, data, len, MSG_NOSIGNAL);

    return n < 0 && errno == EAGAIN ? 0 : n;
}

static void *find(void *ctx, const char *path)
{
    struct pfs_grpc_server *s = ctx;

    for (unsigned i = 0; i < s->n_routes; i++)
        if (strcmp(s->routes[i].method->path, path) == 0)
            return &s->routes[i];
    return NULL;
}

static void *begin(void *ctx, const struct pfs_grpc_request *request)
{
    struct pfs_grpc_server *s = ctx;

    if (!s->stopping)
        return pfs_grpc_call_begin(&s->calls, request);
    pfs_grpc_stream_answer(request->stream, PFS_GRPC_UNAVAILABLE, "the server is stopping", NULL);
    return NULL;
}

static void abandon(void *tag)
{
    struct pfs_grpc_call *call = tag;

    call->stream = NULL;
    pfs_grpc_call_cancel(call, PFS_GRPC_CANCELLED);
}

/* --- the socket ------------------------------------------------------------------------------- */

static int remove_stale_socket(const struct sockaddr_un *address)
{
    const char *path = address->sun_path;
    struct stat st;
    int fd, errnum;

    if (lstat(path, &st) != 0)
        return 0;
    if (!S_ISSOCK(st.st_mode))
        return pfs_fail(PFS_EEXIST, "%s exists, but isn't a socket", path);
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return pfs_fail_errno(errno, "creating a socket");
    errnum = connect(fd, (const struct sockaddr *)address, sizeof(*address)) == 0 ? 0 : errno;
    close(fd);
    if (errnum == 0 || errnum == EAGAIN)
        return pfs_fail(PFS_EBUSY, "another process is listening at %s", path);
    if (errnum != ECONNREFUSED)
        return pfs_fail_errno(errnum, "%s", path);
    return unlink(path) == 0 ? 0 : pfs_fail_errno(errno, "removing %s", path);
}

static int open_socket(struct pfs_grpc_server *s, const char *path)
{
    int err;

    if (strlen(path) >= sizeof(s->address.sun_path))
        return pfs_fail(PFS_ENAMETOOLONG, "%s: a socket path can have at most %zu bytes", path,
                        sizeof(s->address.sun_path) - 1);
    s->address.sun_family = AF_UNIX;
    memcpy(s->address.sun_path, path, strlen(path));
    if ((err = remove_stale_socket(&s->address)))
        return err;
    s->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    /* Nobody can connect before listen(), and by then the mode is right. */
    if (s->listen_fd < 0 ||
        bind(s->listen_fd, (struct sockaddr *)&s->address, sizeof(s->address)) != 0 ||
        lstat(path, &s->socket_file) != 0 || chmod(path, 0660) != 0 ||
        listen(s->listen_fd, SOMAXCONN) != 0)
        return pfs_fail_errno(errno, "listening at %s", path);
    return 0;
}

/* The path may belong to a successor by now. */
static void close_socket(struct pfs_grpc_server *s)
{
    struct stat st;

    if (s->listen_fd < 0)
        return;
    if (lstat(s->address.sun_path, &st) == 0 && st.st_dev == s->socket_file.st_dev &&
        st.st_ino == s->socket_file.st_ino)
        unlink(s->address.sun_path);
    close(s->listen_fd);
    s->listen_fd = -1;
}

/* --- the server's thread ---------------------------------------------------------------------- */

static void accept_client(struct pfs_grpc_server *s, struct client *slot)
{
    slot->fd = accept4(s->listen_fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (slot->fd < 0 && errno != EAGAIN && errno != ECONNABORTED)
        s->accept_from_ms = pfs_mono_ms() + ACCEPT_PAUSE_MS;
    if (slot->fd >= 0 && pfs_grpc_conn_create(&s->site, slot, &slot->conn)) {
        close(slot->fd);
        slot->fd = -1;
    }
}

static void drop_client(struct client *c)
{
    pfs_grpc_conn_destroy(c->conn);
    close(c->fd);
    c->fd = -1;
}

static void read_client(struct client *c)
{
    uint8_t data[16384];
    const ssize_t n = recv(c->fd, data, sizeof(data), 0);

    if (n > 0 ? !pfs_grpc_conn_receive(c->conn, data, (size_t)n) : n == 0 || errno != EAGAIN)
        drop_client(c);
}

/* Send what is due, wait until something happens, and handle that. */
static void exchange(struct pfs_grpc_server *s, uint64_t until_ms)
{
    struct pollfd fds[2 + PFS_GRPC_CONNECTIONS_MAX] = {{s->calls.wake_fd, POLLIN, 0},
                                                       {-1, POLLIN, 0}};
    struct client *polled[PFS_GRPC_CONNECTIONS_MAX], *free_slot = NULL;
    const uint64_t now_ms = pfs_mono_ms();
    unsigned n = 0;
    eventfd_t wakes;

    for (struct client *c = s->clients; c < s->clients + PFS_GRPC_CONNECTIONS_MAX; c++) {
        if (c->fd >= 0 && !pfs_grpc_conn_send(c->conn))
            drop_client(c);
        if (c->fd < 0) {
            free_slot = c;
            continue;
        }
        fds[2 + n] = (struct pollfd){c->fd, POLLIN, 0};
        if (pfs_grpc_conn_is_blocked(c->conn))
            fds[2 + n].events |= POLLOUT;
        polled[n++] = c;
    }
    if (now_ms < s->accept_from_ms)
        until_ms = pfs_min64(until_ms, s->accept_from_ms);
    else if (free_slot)
        fds[1].fd = s->listen_fd;
    if (poll(fds, 2 + n, pfs_timeout_ms(now_ms, until_ms)) <= 0)
        return;
    if (fds[0].revents)
        (void)eventfd_read(s->calls.wake_fd, &wakes);
    if (fds[1].revents)
        accept_client(s, free_slot);
    for (unsigned i = 0; i < n; i++)
        if (fds[2 + i].revents & ~POLLOUT)
            read_client(polled[i]);
}

static void begin_to_stop(struct pfs_grpc_server *s)
{
    s->stopping = true;
    close_socket(s);
    for (struct client *c = s->clients; c < s->clients + PFS_GRPC_CONNECTIONS_MAX; c++)
        if (c->fd >= 0)
            pfs_grpc_conn_go_away(c->conn);
    for (struct pfs_grpc_call *c = LIST_FIRST(&s->calls.list); c; c = LIST_NEXT(c, link))
        pfs_grpc_call_cancel(c, PFS_GRPC_UNAVAILABLE);
}

static void *serve(void *arg)
{
    struct pfs_grpc_server *s = arg;

    for (;;) {
        const uint64_t stop_by_ms = s->stop_by_ms;
        const uint64_t until_ms = pfs_grpc_calls_process(&s->calls) / 1000000 + 1;

        if (stop_by_ms && !s->stopping)
            begin_to_stop(s);
        if (stop_by_ms && (s->calls.n == 0 || pfs_mono_ms() >= stop_by_ms))
            break;
        exchange(s, stop_by_ms ? pfs_min64(until_ms, stop_by_ms) : until_ms);
    }
    exchange(s, 0); /* the last answers */
    for (struct client *c = s->clients; c < s->clients + PFS_GRPC_CONNECTIONS_MAX; c++)
        if (c->fd >= 0)
            drop_client(c);
    return NULL;
}

/* --- starting and stopping -------------------------------------------------------------------- */

static struct pfs_grpc_server *make_server(const struct pfs_grpc_service *services, unsigned n)
{
    struct pfs_grpc_server *s;
    size_t n_routes = 0;

    for (unsigned i = 0; i < n; i++)
        for (const struct pfs_grpc_method *m = services[i].methods; m->path; m++)
            n_routes++;
    if (!(s = calloc(1, sizeof(*s) + n_routes * sizeof(s->routes[0]))))
        return NULL;
    for (unsigned i = 0; i < n; i++)
        for (const struct pfs_grpc_method *m = services[i].methods; m->path; m++) {
            s->routes[s->n_routes].method = m;
            s->routes[s->n_routes++].ctx = services[i].ctx;
        }
    for (unsigned i = 0; i < PFS_GRPC_CONNECTIONS_MAX; i++)
        s->clients[i].fd = -1;
    s->site = (struct pfs_grpc_site){send_to, find, begin, abandon, .ctx = s};
    s->listen_fd = -1;
    pthread_mutex_init(&s->calls.mu, NULL);
    return s;
}

static void free_server(struct pfs_grpc_server *s)
{
    close_socket(s);
    if (s->calls.wake_fd >= 0)
        close(s->calls.wake_fd);
    pthread_mutex_destroy(&s->calls.mu);
    free(s);
}

int pfs_grpc_server_start(const char *path, const struct pfs_grpc_service *services, unsigned n,
                          struct pfs_grpc_server **out)
{
    struct pfs_grpc_server *s = make_server(services, n);
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->calls.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    err =
        s->calls.wake_fd < 0 ? pfs_fail_errno(errno, "creating an eventfd") : open_socket(s, path);
    if (!err)
        err = pfs_thread_start(&s->thread, "grpc-server", serve, s);
    if (err)
        free_server(s);
    else
        *out = s;
    return err;
}

bool pfs_grpc_server_stop(struct pfs_grpc_server *s, unsigned patience_ms)
{
    s->stop_by_ms = pfs_mono_ms() + patience_ms;
    (void)eventfd_write(s->calls.wake_fd, 1);
    pthread_join(s->thread, NULL);
    if (s->calls.n > 0)
        return false;
    free_server(s);
    return true;
}

void pfs_grpc_server_metrics(struct pfs_grpc_server *s, const char *prefix, FILE *f)
{
    static const struct pfs_metric calls = {
        "calls", PFS_COUNTER, .help = "calls that have ended, by method and gRPC code"};
    static const struct pfs_metric took = {"call_seconds", PFS_COUNTER,
                                           .help = "the time that these calls took, by method"};
    static const struct pfs_metric running = {"calls_running", PFS_GAUGE,
                                              .help = "calls whose handler hasn't returned yet"};
    const struct pfs_grpc_route *const end = s->routes + s->n_routes;

    pfs_metric_head(f, prefix, &calls);
    for (const struct pfs_grpc_route *r = s->routes; r < end; r++)
        for (int code = 0; code < PFS_GRPC_CODES; code++)
            if (code == PFS_GRPC_OK || r->calls[code])
                pfs_metric_sample(f, prefix, &calls, r->calls[code], "method=\"%s\",code=\"%s\"",
                                  strrchr(r->method->path, '/') + 1, pfs_grpc_code_name(code));
    pfs_metric_head(f, prefix, &took);
    for (const struct pfs_grpc_route *r = s->routes; r < end; r++)
        fprintf(f, "%s%s_total{method=\"%s\"} %.6f\n", prefix, took.name,
                strrchr(r->method->path, '/') + 1, (double)r->took_ns / 1e9);
    pfs_metric_head(f, prefix, &running);
    pfs_metric_sample(f, prefix, &running, s->calls.n, NULL);
}
