#include "fs/serve/listener.h"

#include <errno.h>
#include <poll.h>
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
#include "fs/serve/pageserver_impl.h"
#include "net/address.h"

#define CONNECTIONS_MAX 8192 /* of many volumes, besides those that haven't greeted */
#define UPKEEP_MS       5000
#define PINNED_MS       100   /* a state stays pinned for further reads; a delete waits for that */
#define DRAIN_MS        5000  /* at the end, for clients to ask and to take their answers */
#define LISTEN_ON_MS    1000  /* pause in accepting connections if there are no file descriptors */
#define STRAY_MS        30000 /* a connection that has found no volume ends if it is this silent */

struct pfs_listener {
    struct pfs_listener_config config; /* without the strings, which aren't copied */
    struct pfs_tls *tls;
    struct pfs_greeting own;
    bool own_user; /* other users have no rights */
    bool has_many, runs;
    char address[128];
    int listen_fd, stop_fd;
    pthread_t thread;
    struct pfs_idle_sockets idle; /* connections that haven't greeted */

    pthread_mutex_t mu;
    pthread_cond_t none;
    unsigned n_connections; /* guarded by mu */
};

/* --- one connection --------------------------------------------------------------------------- */

struct client {
    struct pfs_listener *listener;
    struct pfs_conn *conn;
    struct pfs_pageserver *server; /* that it has entered; NULL: none yet, */
    struct pfs_answerer answerer;  /* and then only this one's buffer is used */
    struct pfs_idle_socket socket;
    bool has_greeted, has_called;
    uint64_t stray_ms;       /* monotonic: when it ends without a server; UINT64_MAX: never */
    uint64_t drain_until_ms; /* monotonic; 0: nothing is ending */
};

static bool names_volume(const uint8_t uuid[16])
{
    static const uint8_t none[16];

    return memcmp(uuid, none, sizeof(none)) != 0;
}

/* A request may search for minutes. If it is interrupted meanwhile, it must change nothing. */
static bool has_hung_up(void *conn)
{
    struct pollfd fd = {.fd = pfs_conn_fd(conn), .events = POLLRDHUP};

    return poll(&fd, 1, 0) > 0;
}

static int answer_for_prefix(struct client *c, const struct pfs_call *call)
{
    const struct pfs_listener_config *config = &c->listener->config;
    char *text = NULL;
    int err;

    if (call->kind != PFS_CALL_REQUEST || call->text_len == 0)
        return pfs_fail(PFS_EINVAL, "this pageserver has many volumes, so name one: "
                                    "pagefs://HOST:PORT/NAME; `pagefs volume list` shows them");
    err = config->request(config->ctx, pfs_conn_rights(c->conn), call->text, call->text_len, &text);
    if (!err)
        err = pfs_answerer_text(&c->answerer, text);
    free(text);
    return err;
}

/* Enter the pageserver of the connection's volume, or else answer the call. */
static int find_server(struct client *c, uint32_t branch, const struct pfs_message *m)
{
    const struct pfs_listener *l = c->listener;
    const uint8_t *uuid = pfs_conn_greeting(c->conn)->uuid;
    struct pfs_pageserver *s;
    struct pfs_call call;
    int err = pfs_call_decode(m->data, m->data_len, &call);

    if (err)
        return err;
    if (c->drain_until_ms)
        return pfs_fail(PFS_EAGAIN, "it is ending");
    if (l->has_many && !names_volume(uuid))
        return answer_for_prefix(c, &call);
    err = l->config.find(l->config.ctx, uuid, branch, &call, &s);
    if (err)
        return err;
    pfs_buf_release(&c->answerer.answer);
    pfs_answerer_init(&c->answerer, &s->config, s->kept, s->grants, pfs_conn_rights(c->conn));
    c->server = s;
    return 0;
}

static void leave_server(struct client *c)
{
    pfs_answerer_release(&c->answerer);
    pfs_answerer_init(&c->answerer, NULL, NULL, NULL, NULL);
    if (c->server)
        pfs_pageserver_leave(c->server);
    c->server = NULL;
}

static bool needs_other_server(const struct client *c, const struct pfs_message *m)
{
    struct pfs_call call;

    if (!c->server || !c->listener->has_many || !c->server->config.has)
        return false;
    return pfs_call_decode(m->data, m->data_len, &call) == 0 && !pfs_call_reads(call.kind);
}

static void renew_stray(struct client *c)
{
    c->stray_ms = c->listener->has_many && !c->server ? pfs_mono_ms() + STRAY_MS : UINT64_MAX;
}

static void serve_call(struct client *c, const struct pfs_segment_id *whose,
                       const struct pfs_message *m)
{
    struct pfs_message reply = {
        .type = PFS_MSG_ANSWER, .from = {.id = 1}, .to = {.id = 1}, .term = m->term};
    struct pfs_buf *answer = &c->answerer.answer;
    int err;

    if (needs_other_server(c, m))
        leave_server(c);
    err = c->server ? 0 : find_server(c, whose->branch, m);
    if (c->server) {
        pfs_priority_urgent();
        c->answerer.ending = c->drain_until_ms != 0;
        if (pfs_answerer_call(&c->answerer, whose->branch, m->data, m->data_len))
            c->server->refused_calls++;
        c->server->calls++;
        c->server->bytes_out += answer->len;
    } else if (err && pfs_answer_fail(answer, err)) {
        answer->len = 0;
    }
    reply.data = answer->data;
    reply.data_len = (uint32_t)answer->len;
    c->has_called = true;
    renew_stray(c);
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

    return pfs_min64(ms, c->drain_until_ms ? c->drain_until_ms : c->stray_ms);
}

/* Wait for the connection, or until the listener or the pageserver is stopped. */
static void await_event(struct client *c)
{
    struct pollfd fds[3] = {{.fd = pfs_conn_fd(c->conn), .events = (short)pfs_conn_events(c->conn)},
                            {.fd = c->listener->stop_fd, .events = POLLIN},
                            {.fd = c->server ? c->server->stop_fd : -1, .events = POLLIN}};

    (void)poll(fds, c->drain_until_ms ? 1 : 3, pfs_timeout_ms(pfs_mono_ms(), due_ms(c)));
    if (fds[1].revents || fds[2].revents ||
        (!c->drain_until_ms && c->stray_ms != UINT64_MAX && pfs_mono_ms() >= c->stray_ms))
        c->drain_until_ms = pfs_mono_ms() + DRAIN_MS;
}

static void serve_calls(struct client *c)
{
    struct pfs_segment_id whose;
    struct pfs_message m;

    while (pfs_conn_state(c->conn) != PFS_CONN_CLOSED && !is_drained(c) && !c->answerer.watches) {
        await_event(c);
        if (pfs_mono_ms() - c->answerer.pinned_ms >= PINNED_MS)
            pfs_answerer_unpin(&c->answerer);
        pfs_conn_step(c->conn, pfs_mono_ms());
        if (!c->has_greeted && pfs_conn_state(c->conn) == PFS_CONN_OPEN) {
            c->has_greeted = true;
            if (!pfs_idle_remove(&c->listener->idle, &c->socket))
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
    (void)pfs_idle_remove(&c->listener->idle, &c->socket);
    pfs_conn_free(c->conn);
    free(c);
}

static void leave(struct pfs_listener *l)
{
    pthread_mutex_lock(&l->mu);
    if (--l->n_connections == 0)
        pthread_cond_signal(&l->none);
    pthread_mutex_unlock(&l->mu);
}

static void *serve_client(void *arg)
{
    struct client *c = arg;
    struct pfs_listener *l = c->listener;

    pfs_answerer_init(&c->answerer, NULL, NULL, NULL, NULL);
    renew_stray(c);
    pfs_cancel_if(has_hung_up, c->conn);
    serve_calls(c);
    pfs_cancel_if(NULL, NULL);
    leave_server(c);
    free_client(c);
    leave(l);
    return NULL;
}

/* --- all connections -------------------------------------------------------------------------- */

static bool enter(struct pfs_listener *l)
{
    const unsigned most = l->has_many ? CONNECTIONS_MAX : PFS_VOLUME_CONNECTIONS_MAX;
    bool has_capacity;

    pthread_mutex_lock(&l->mu);
    has_capacity = l->n_connections < most + pfs_idle_slots(&l->idle);
    l->n_connections += has_capacity;
    pthread_mutex_unlock(&l->mu);
    return has_capacity;
}

static int begin_client(struct pfs_listener *l, int fd)
{
    struct client *c = calloc(1, sizeof(*c));
    int err = c ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err) {
        c->listener = l;
        err = pfs_conn_accept(fd, l->tls, &l->own, &c->conn);
    }
    if (err) {
        close(fd);
        free(c);
        return err;
    }
    if (l->own_user)
        pfs_conn_own_user(c->conn);
    pfs_idle_add(&l->idle, &c->socket, fd);
    err = pfs_thread_start(NULL, "page-client", serve_client, c);
    if (err)
        free_client(c);
    return err;
}

/* Returns whether it is needed again: for the pageserver, or for certificates that may be renewed.
 * Only connections make work for the pageserver, so these are counted first. */
static bool keep_up(struct pfs_listener *l)
{
    bool again;

    pthread_mutex_lock(&l->mu);
    again = l->n_connections > 0;
    pthread_mutex_unlock(&l->mu);
    return (l->config.upkeep && (l->config.upkeep(l->config.ctx) || again)) || l->tls;
}

static void *accept_clients(void *arg)
{
    struct pfs_listener *l = arg;
    struct pollfd fds[2] = {{.fd = l->stop_fd, .events = POLLIN},
                            {.fd = l->listen_fd, .events = POLLIN}};

    for (;;) {
        int fd;

        (void)poll(fds, 2, keep_up(l) ? UPKEEP_MS : -1);
        if (fds[0].revents)
            return NULL;
        pfs_tls_refresh(l->tls);
        fd = accept4(l->listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0 && !enter(l)) {
            close(fd);
        } else if (fd >= 0 && begin_client(l, fd)) {
            pfs_log_warn("pageserver", "refused a connection: %s", pfs_err_message());
            leave(l);
        } else if (fd < 0 && errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
            pfs_log_warn("pageserver", "not accepting connections for now: %s", strerror(errno));
            (void)poll(fds, 1, LISTEN_ON_MS);
        }
    }
}

/* --- the object ------------------------------------------------------------------------------- */

static int check_rights(const struct pfs_listener_config *config)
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

static int open_port(struct pfs_listener *l, const struct pfs_listener_config *config)
{
    int err = check_rights(config);

    l->own = (struct pfs_greeting){.role = PFS_ROLE_PAGESERVER, .want = PFS_WANT_CALLS};
    memcpy(l->own.uuid, config->uuid, 16);
    l->has_many = !names_volume(config->uuid);
    l->own_user = !config->ca_file && !config->insecure;
    if (!err && config->ca_file)
        err = pfs_tls_load(config->ca_file, config->cert_file, config->key_file, &l->tls);
    if (!err)
        err = pfs_address_listen(config->listen, &l->listen_fd);
    if (err)
        return err;
    pfs_address_print(l->listen_fd, false, l->address, sizeof(l->address));
    l->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    return l->stop_fd < 0 ? pfs_fail_errno(errno, "eventfd") : 0;
}

int pfs_listener_create(const struct pfs_listener_config *config, struct pfs_listener **out)
{
    struct pfs_listener *l = calloc(1, sizeof(*l));
    int err;

    if (!l)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&l->mu, NULL);
    pthread_cond_init(&l->none, NULL);
    pfs_idle_init(&l->idle);
    l->config = *config;
    l->listen_fd = l->stop_fd = -1;
    err = open_port(l, config);
    if (err)
        pfs_listener_destroy(l);
    else
        *out = l;
    return err;
}

int pfs_listener_start(struct pfs_listener *l)
{
    const int err = pfs_thread_start(&l->thread, "page-listener", accept_clients, l);

    l->runs = !err;
    return err;
}

void pfs_listener_stop(struct pfs_listener *l)
{
    const uint64_t one = 1;

    if (!l || !l->runs)
        return;
    l->runs = false;
    if (write(l->stop_fd, &one, sizeof(one)) != sizeof(one))
        pfs_log_error("pageserver", "eventfd: %s", strerror(errno));
    pthread_join(l->thread, NULL);
    close(l->listen_fd); /* new clients turn to another pageserver at once */
    l->listen_fd = -1;
    pthread_mutex_lock(&l->mu);
    while (l->n_connections > 0)
        pthread_cond_wait(&l->none, &l->mu);
    pthread_mutex_unlock(&l->mu);
}

void pfs_listener_destroy(struct pfs_listener *l)
{
    if (!l)
        return;
    pfs_listener_stop(l);
    if (l->listen_fd >= 0)
        close(l->listen_fd);
    if (l->stop_fd >= 0)
        close(l->stop_fd);
    pfs_tls_free(l->tls);
    pfs_idle_release(&l->idle);
    pthread_mutex_destroy(&l->mu);
    pthread_cond_destroy(&l->none);
    free(l);
}

const char *pfs_listener_address(const struct pfs_listener *l)
{
    return l->address;
}
