#include "fs/serve/pageserver.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/idle_sockets.h"
#include "base/log.h"
#include "base/priority.h"
#include "base/thread.h"
#include "consensus/link/conn.h"
#include "fs/serve/answers.h"
#include "fs/serve/catalog_push.h"
#include "fs/serve/kept_states.h"
#include "fs/volume/volume_dir.h"
#include "net/address.h"

#define CONNECTIONS_MAX 1024 /* besides those that haven't greeted */
#define UPKEEP_MS       5000
#define PINNED_MS       100  /* a state stays pinned for further reads; a delete waits for that */
#define DRAIN_MS        5000 /* at the end, for clients to ask and to take their answers */
#define LISTEN_ON_MS    1000 /* pause in accepting connections when there are no file descriptors */

struct pfs_pageserver {
    struct pfs_pageserver_config config; /* without the strings, which aren't copied */
    struct pfs_tls *tls;
    struct pfs_greeting own;
    bool own_user; /* other users have no rights */
    char address[128];
    int listen_fd, stop_fd;
    pthread_t thread;
    struct pfs_idle_sockets idle; /* connections that haven't greeted */
    struct pfs_kept_states *kept;
    struct pfs_catalog_push *push; /* NULL: it stands by */
    struct pfs_room_grants *grants;
    _Atomic uint64_t calls, refused_calls, bytes_out;

    pthread_mutex_t mu;
    pthread_cond_t none;
    unsigned n_connections; /* guarded by mu */
};

/* --- one connection --------------------------------------------------------------------------- */

struct client {
    struct pfs_pageserver *server;
    struct pfs_conn *conn;
    struct pfs_answerer answerer;
    struct pfs_idle_socket socket;
    bool has_greeted, has_called;
    uint64_t drain_until_ms; /* monotonic; 0: the pageserver isn't ending */
};

/* A request may search for minutes. If it is interrupted meanwhile, it must change nothing. */
static bool has_hung_up(void *conn)
{
    struct pollfd fd = {.fd = pfs_conn_fd(conn), .events = POLLRDHUP};

    return poll(&fd, 1, 0) > 0;
}

static void serve_call(struct client *c, const struct pfs_segment_id *whose,
                       const struct pfs_message *m)
{
    struct pfs_message reply = {
        .type = PFS_MSG_ANSWER, .from = {.id = 1}, .to = {.id = 1}, .term = m->term};

    pfs_priority_urgent();
    c->answerer.ending = c->drain_until_ms != 0;
    if (pfs_answerer_call(&c->answerer, whose->branch, m->data, m->data_len))
        c->server->refused_calls++;
    reply.data = c->answerer.answer.data;
    reply.data_len = (uint32_t)c->answerer.answer.len;
    c->server->calls++;
    c->has_called = true;
    c->server->bytes_out += reply.data_len;
    pfs_conn_send(c->conn, whose, &reply);
}

/* A change is sent only once, on a new connection. If that were closed without an answer, the mount
 * couldn't know whether the change was made. Other calls are simply repeated elsewhere. */
static bool is_drained(const struct client *c)
{
    const bool will_call = !c->has_called && pfs_conn_state(c->conn) == PFS_CONN_OPEN;

    return c->drain_until_ms &&
           ((!will_call && pfs_conn_queued(c->conn) == 0) || pfs_mono_ms() >= c->drain_until_ms);
}

/* When the connection's thread must wake up even if nothing arrives. */
static uint64_t due_ms(const struct client *c)
{
    const uint64_t ms =
        pfs_min64(pfs_conn_due_ms(c->conn),
                  c->answerer.store ? c->answerer.pinned_ms + PINNED_MS : UINT64_MAX);

    return c->drain_until_ms ? pfs_min64(ms, c->drain_until_ms) : ms;
}

static void serve_calls(struct client *c)
{
    struct pollfd fds[2] = {{.fd = c->server->stop_fd, .events = POLLIN},
                            {.fd = pfs_conn_fd(c->conn)}};
    struct pfs_segment_id whose;
    struct pfs_message m;

    while (pfs_conn_state(c->conn) != PFS_CONN_CLOSED && !is_drained(c) && !c->answerer.watches) {
        fds[1].events = (short)pfs_conn_events(c->conn);
        (void)poll(fds, 2, pfs_timeout_ms(pfs_mono_ms(), due_ms(c)));
        if (fds[0].revents) {
            c->drain_until_ms = pfs_mono_ms() + DRAIN_MS;
            fds[0].fd = -1;
        }
        if (pfs_mono_ms() - c->answerer.pinned_ms >= PINNED_MS)
            pfs_answerer_unpin(&c->answerer);
        pfs_conn_step(c->conn, pfs_mono_ms());
        if (!c->has_greeted && pfs_conn_state(c->conn) == PFS_CONN_OPEN) {
            c->has_greeted = true;
            if (!pfs_idle_remove(&c->server->idle, &c->socket))
                break;
        }
        while (pfs_conn_next(c->conn, &whose, &m))
            if (m.type == PFS_MSG_CALL)
                serve_call(c, &whose, &m);
    }
    if (c->answerer.watches) {
        pfs_catalog_push_take(c->server->push, c->conn);
        c->conn = NULL;
    } else {
        pfs_log_debug("pageserver", "connection from %s has ended: %s", pfs_conn_peer(c->conn),
                      pfs_conn_why(c->conn));
    }
}

static void free_client(struct client *c)
{
    (void)pfs_idle_remove(&c->server->idle, &c->socket);
    pfs_conn_free(c->conn);
    free(c);
}

static void leave(struct pfs_pageserver *s)
{
    pthread_mutex_lock(&s->mu);
    if (--s->n_connections == 0)
        pthread_cond_signal(&s->none);
    pthread_mutex_unlock(&s->mu);
}

static void *serve_client(void *arg)
{
    struct client *c = arg;
    struct pfs_pageserver *s = c->server;

    pfs_answerer_init(&c->answerer, &s->config, s->kept, s->grants, pfs_conn_rights(c->conn));
    pfs_cancel_if(has_hung_up, c->conn);
    serve_calls(c);
    pfs_cancel_if(NULL, NULL);
    pfs_answerer_release(&c->answerer);
    free_client(c);
    leave(s);
    return NULL;
}

/* --- all connections -------------------------------------------------------------------------- */

static bool enter(struct pfs_pageserver *s)
{
    bool room;

    pthread_mutex_lock(&s->mu);
    room = s->n_connections < CONNECTIONS_MAX + pfs_idle_room(&s->idle);
    s->n_connections += room;
    pthread_mutex_unlock(&s->mu);
    return room;
}

static int begin_client(struct pfs_pageserver *s, int fd)
{
    struct client *c = calloc(1, sizeof(*c));
    int err = c ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err) {
        c->server = s;
        err = pfs_conn_accept(fd, s->tls, &s->own, &c->conn);
    }
    if (err) {
        close(fd);
        free(c);
        return err;
    }
    if (s->own_user)
        pfs_conn_own_user(c->conn);
    pfs_idle_add(&s->idle, &c->socket, fd);
    err = pfs_thread_start(NULL, "page-client", serve_client, c);
    if (err)
        free_client(c);
    return err;
}

/* Whether there are states that may expire, or certificates that may be renewed. Only connections
 * add states, so these are counted first. */
static bool needs_upkeep(struct pfs_pageserver *s)
{
    bool connected;

    pthread_mutex_lock(&s->mu);
    connected = s->n_connections > 0;
    pthread_mutex_unlock(&s->mu);
    return s->tls || connected || pfs_kept_states_count(s->kept) > 0;
}

static void *accept_clients(void *arg)
{
    struct pfs_pageserver *s = arg;
    struct pollfd fds[2] = {{.fd = s->stop_fd, .events = POLLIN},
                            {.fd = s->listen_fd, .events = POLLIN}};

    for (;;) {
        int fd;

        (void)poll(fds, 2, needs_upkeep(s) ? UPKEEP_MS : -1);
        if (fds[0].revents)
            return NULL;
        pfs_kept_states_expire(s->kept);
        pfs_tls_refresh(s->tls);
        fd = accept4(s->listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0 && !enter(s)) {
            close(fd);
        } else if (fd >= 0 && begin_client(s, fd)) {
            pfs_log_warn("pageserver", "refused a connection: %s", pfs_err_message());
            leave(s);
        } else if (fd < 0 && errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
            pfs_log_warn("pageserver", "not accepting connections for now: %s", strerror(errno));
            (void)poll(fds, 1, LISTEN_ON_MS);
        }
    }
}

/* --- the object ------------------------------------------------------------------------------- */

static int check_rights(const struct pfs_pageserver_config *config)
{
    const int files = !!config->ca_file + !!config->cert_file + !!config->key_file;

    if (files != 0 && files != 3)
        return pfs_fail(PFS_EINVAL, "ca, cert and key go together: all three are needed for TLS");
    if (files == 0 && !config->insecure && !pfs_address_is_loopback(config->listen))
        return pfs_fail(PFS_EINVAL,
                        "%s can be reached from other machines: it needs certificates (ca, cert, "
                        "key), or 'insecure'",
                        config->listen);
    return 0;
}

static int start(struct pfs_pageserver *s, const struct pfs_pageserver_config *config)
{
    const struct pfs_volume_info *info = pfs_volume_dir_info(pfs_volume_get_dir(config->volume));
    int err = check_rights(config);

    s->own = (struct pfs_greeting){.role = PFS_ROLE_PAGESERVER, .want = PFS_WANT_CALLS};
    memcpy(s->own.uuid, info->uuid, 16);
    s->own_user = !config->ca_file && !config->insecure;
    if (!err && config->ca_file)
        err = pfs_tls_load(config->ca_file, config->cert_file, config->key_file, &s->tls);
    if (!err)
        err = pfs_address_listen(config->listen, &s->listen_fd);
    if (err)
        return err;
    pfs_address_print(s->listen_fd, false, s->address, sizeof(s->address));
    s->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (s->stop_fd < 0)
        return pfs_fail_errno(errno, "eventfd");
    if (!config->has && (err = pfs_catalog_push_start(&s->config, &s->push)))
        return err;
    err = pfs_room_grants_create(config->volume, &s->grants);
    return err ? err : pfs_kept_states_create(config->volume, &s->kept);
}

static void release(struct pfs_pageserver *s)
{
    pfs_catalog_push_stop(s->push);
    pfs_kept_states_destroy(s->kept);
    pfs_room_grants_destroy(s->grants);
    if (s->listen_fd >= 0)
        close(s->listen_fd);
    if (s->stop_fd >= 0)
        close(s->stop_fd);
    pfs_tls_free(s->tls);
    pfs_idle_release(&s->idle);
    pthread_mutex_destroy(&s->mu);
    pthread_cond_destroy(&s->none);
    free(s);
}

int pfs_pageserver_start(const struct pfs_pageserver_config *config, struct pfs_pageserver **out)
{
    struct pfs_pageserver *s = calloc(1, sizeof(*s));
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&s->mu, NULL);
    pthread_cond_init(&s->none, NULL);
    pfs_idle_init(&s->idle);
    s->config = *config;
    s->listen_fd = s->stop_fd = -1;
    err = start(s, config);
    if (!err)
        err = pfs_thread_start(&s->thread, "page-listener", accept_clients, s);
    if (err) {
        release(s);
        return err;
    }
    pfs_log_info("pageserver", "serves the volume at %s", s->address);
    *out = s;
    return 0;
}

void pfs_pageserver_stop(struct pfs_pageserver *s)
{
    const uint64_t one = 1;

    if (!s)
        return;
    if (write(s->stop_fd, &one, sizeof(one)) != sizeof(one))
        pfs_log_error("pageserver", "eventfd: %s", strerror(errno));
    pthread_join(s->thread, NULL);
    close(s->listen_fd); /* new clients turn to another pageserver at once */
    s->listen_fd = -1;
    pthread_mutex_lock(&s->mu);
    while (s->n_connections > 0)
        pthread_cond_wait(&s->none, &s->mu);
    pthread_mutex_unlock(&s->mu);
    release(s);
}

const char *pfs_pageserver_address(const struct pfs_pageserver *s)
{
    return s->address;
}

#define STAT(field) PFS_METRIC_AT(struct pfs_pageserver_stats, field)

const struct pfs_metric pfs_serving_metrics[] = {
    {"connections", PFS_GAUGE, PFS_UNIT_NONE, "connections of mounts", STAT(connections)},
    {"kept_states", PFS_GAUGE, PFS_UNIT_NONE, "states that are kept for mounts", STAT(kept_states)},
    {"calls", PFS_COUNTER, PFS_UNIT_NONE, "calls of mounts", STAT(calls)},
    {"refused_calls", PFS_COUNTER, PFS_UNIT_NONE, "calls answered with an error",
     STAT(refused_calls)},
    {"sent_bytes", PFS_COUNTER, PFS_UNIT_BYTES, "size of the answers", STAT(bytes_out)},
    {0},
};

void pfs_pageserver_stats(struct pfs_pageserver *s, struct pfs_pageserver_stats *out)
{
    *out = (struct pfs_pageserver_stats){.calls = s->calls,
                                         .refused_calls = s->refused_calls,
                                         .bytes_out = s->bytes_out,
                                         .kept_states = pfs_kept_states_count(s->kept)};
    pthread_mutex_lock(&s->mu);
    out->connections = s->n_connections + pfs_catalog_push_count(s->push);
    pthread_mutex_unlock(&s->mu);
}

json_t *pfs_pageserver_holders(struct pfs_pageserver *s)
{
    return pfs_kept_states_holders(s->kept);
}
