/* The event loop of the gateway's Postgres port. A connection goes through these stages, each with
 * a deadline but the last:
 *
 *     GREETING   TLS is negotiated, and the first packet read
 *     WAITING    for its server to start, and for its source's turn
 *     LOGIN      the server has the packet; the port follows its answers
 *     SESSION    the server has asked for a password and accepted it; bytes are only passed on
 *
 * Concurrent logins are limited per source address, so a connection may have to wait its turn
 * (port_prelogin.h). Only sessions on replicas are still parsed after the login, so that they can
 * be closed safely (port_session.h).
 * A request to cancel goes from GREETING to CANCEL, where it waits for the server to hang up.
 *
 * A server gets nothing but the startup packet until it has asked for a password. So even a server
 * that trusts everybody runs no statement of a client that hasn't logged in. */
#include "apps/gateway/port.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/un.h>
#include <unistd.h>

#include "apps/gateway/port_prelogin.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/thread.h"
#include "pg/wire/login_progress.h"
#include "pg/wire/message_build.h"
#include "pg/wire/relay.h"
#include "pg/wire/startup.h"

#define SESSIONS_MAX 10000
#define POLL_MS      3
#define SWEEP_MS     1000
#define IDLE_MS      10000

enum stage { GREETING, WAITING, LOGIN, SESSION, CANCEL };

struct client {
    struct pfs_pg_link link;
    struct pfs_guest guest; /* in all stages but SESSION */
    enum stage stage;
    uint64_t since_ns, deadline_ns; /* of its stage */
    bool has_error;                 /* from its server */
    bool counts;                    /* against its source, unless it logs in */
    bool asked_tls, asked_gssapi;   /* each may be asked for once */
    size_t packet_len;
    void *route;
    struct pfs_login login;
    struct pfs_port_session session;
};

enum { SESSIONS, GUESTS, LOGINS, CANCELS, REFUSALS, DROPPED, METRICS };

static const struct pfs_metric metrics[METRICS] = {
    [SESSIONS] = {"sessions", PFS_GAUGE, .help = "clients that are logged in"},
    [GUESTS] = {"guests", PFS_GAUGE, .help = "connections that haven't logged in yet"},
    [LOGINS] = {"logins", PFS_COUNTER, .help = "clients that have logged in"},
    [CANCELS] = {"cancels", PFS_COUNTER, .help = "requests to cancel that were passed on"},
    [REFUSALS] = {"refusals", PFS_COUNTER, .help = "errors that the gateway itself has sent"},
    [DROPPED] = {"dropped", PFS_COUNTER,
                 .help = "connections that were closed before a login, for lack of time or room"},
};

struct pfs_port {
    struct pfs_port_config config;
    struct pfs_pg_relay relay;
    struct pfs_guests guests;
    unsigned waiting;
    uint64_t quiet_until_ns; /* a flood must not fill the log */
    unsigned unlogged;
    pthread_t thread;
    atomic_bool stopping;
    _Atomic uint64_t values[METRICS];
};

static struct client *client_of(struct pfs_guest *guest)
{
    return (struct client *)(void *)((char *)guest - offsetof(struct client, guest));
}

static void enter(struct pfs_port *p, struct client *c, enum stage stage, unsigned seconds)
{
    p->waiting -= c->stage == WAITING;
    p->waiting += stage == WAITING;
    c->stage = stage;
    c->since_ns = pfs_mono_ns();
    c->deadline_ns = c->since_ns + seconds * PFS_NS_PER_S;
}

static void log_refusal(struct pfs_port *p, const struct client *c, const char *text)
{
    const uint64_t now_ns = pfs_mono_ns();

    if (now_ns < p->quiet_until_ns) {
        p->unlogged++;
        return;
    }
    pfs_log_warn("port", "refused a connection from %s: %s%s", pfs_guest_address(&c->guest).s, text,
                 p->unlogged ? pfs_path(" (and %u others since the last such line)", p->unlogged).s
                             : "");
    p->unlogged = 0;
    p->quiet_until_ns = now_ns + PFS_NS_PER_S;
}

/* Returns false, which closes the connection. */
static bool refuse(struct pfs_port *p, struct client *c, const char *sqlstate, const char *text)
{
    p->values[REFUSALS]++;
    /* Scanners cause these all day, and an unknown user's name may be a misplaced password. */
    if (strcmp(sqlstate, PFS_SQLSTATE_PROTOCOL_VIOLATION) == 0 ||
        strcmp(sqlstate, PFS_SQLSTATE_INVALID_PASSWORD) == 0)
        pfs_log_debug("port", "refused a connection: %s", text);
    else
        log_refusal(p, c, text);
    pfs_conn_buf_free(&c->link.server.queue);
    if (!c->link.tls.ssl || SSL_is_init_finished(c->link.tls.ssl))
        pfs_pg_send_fatal(&c->link.client, sqlstate, text, PFS_PG_REFUSAL_MAX);
    return false;
}

static bool refuse_route(struct pfs_port *p, struct client *c, int err)
{
    if (err == PFS_EAGAIN)
        return refuse(p, c, PFS_SQLSTATE_TOO_MANY_CONNECTIONS, pfs_err_message());
    return refuse(p, c, PFS_SQLSTATE_CANNOT_CONNECT_NOW, pfs_err_message());
}

/* Whoever could put a symbolic link in the socket's place would have the gateway talk to any socket
 * of the machine, with root's rights. */
static bool dial(struct client *c, const struct pfs_path *socket)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    const int fd = open(socket->s, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    bool done;
    int errnum;

    if (fd < 0)
        return false;
    snprintf(to.sun_path, sizeof(to.sun_path), "/proc/self/fd/%d", fd);
    done = pfs_pg_link_dial(&c->link, &to, sizeof(to));
    errnum = errno;
    close(fd);
    errno = errnum;
    return done;
}

/* --- the stages ------------------------------------------------------------------------------- */

static void begin_at_server(struct pfs_port *p, struct client *c)
{
    enter(p, c, LOGIN, PFS_GUEST_LOGIN_S);
    if (p->config.servers->session_end)
        c->session.end = p->config.servers->session_end(c->route);
    pfs_session_begin(&c->session, &c->link.server);
}

static bool wait_for_server(struct pfs_port *p, struct client *c)
{
    struct pfs_path socket;
    const int ready = p->config.servers->poll(c->route, &socket);

    if (ready < 0)
        return refuse_route(p, c, ready);
    if (!ready || !pfs_guest_take_turn(&c->guest))
        return true;
    if (dial(c, &socket))
        begin_at_server(p, c);
    else if (errno != EAGAIN && errno != ENOENT && errno != ECONNREFUSED)
        return refuse_route(p, c, pfs_fail_errno(errno, "the gateway can't reach the server"));
    return true;
}

static bool begin_login(struct pfs_port *p, struct client *c, const struct pfs_startup *s)
{
    const char *user = s->user;
    struct pfs_conn_buf *in = &c->link.server.queue;
    int err;

    if (!c->link.tls.ssl && !c->guest.local)
        return refuse(p, c, PFS_SQLSTATE_INVALID_AUTHORIZATION,
                      "the gateway requires TLS: connect with sslmode=require");
    if (p->values[SESSIONS] >= p->config.sessions_max)
        return refuse(p, c, PFS_SQLSTATE_TOO_MANY_CONNECTIONS,
                      "sorry, the gateway has too many clients already");
    err = p->config.servers->route(p->config.ctx, user, pfs_session_min_lsn(*s).s, &c->route);
    if (err)
        c->route = NULL;
    if (err == PFS_ENOENT) {
        (void)pfs_fail(err, "password authentication failed for user \"%.63s\"", user);
        return refuse(p, c, PFS_SQLSTATE_INVALID_PASSWORD, pfs_err_message());
    }
    if (err)
        return refuse_route(p, c, err);
    c->packet_len = pfs_startup_strip_user(in->data + in->begin, user);
    in->end = in->begin + c->packet_len;
    enter(p, c, WAITING, PFS_GUEST_WAITING_S);
    c->deadline_ns += p->config.queue_ns;
    return wait_for_server(p, c);
}

/* Before Postgres 17, clients send this without TLS. The server checks the key; nobody answers. */
static bool begin_cancel(struct pfs_port *p, struct client *c, pid_t pid)
{
    struct pfs_path socket;

    if (pid <= 0 || !p->config.servers->find_backend(p->config.ctx, pid, &socket) ||
        !dial(c, &socket))
        return false;
    p->values[CANCELS]++;
    enter(p, c, CANCEL, PFS_GUEST_LOGIN_S);
    return true;
}

static bool answer_request(struct pfs_port *p, struct client *c, bool *asked,
                           enum pfs_pg_encryption_answer answer)
{
    if (*asked || c->link.tls.ssl)
        return refuse(p, c, PFS_SQLSTATE_PROTOCOL_VIOLATION, "encryption was already negotiated");
    *asked = true;
    pfs_conn_buf_free(&c->link.server.queue);
    pfs_pg_send_encryption_answer(&c->link.client, answer);
    return true;
}

static bool greet(struct pfs_port *p, struct client *c)
{
    struct pfs_pg_link *link = &c->link;
    const struct pfs_conn_buf *in = &link->server.queue;
    struct pfs_startup s;

    if (pfs_conn_buf_len(in) == 0)
        return true;
    if (!c->counts && pfs_guest_is_barred(&c->guest, pfs_mono_ns()))
        return refuse(p, c, PFS_SQLSTATE_TOO_MANY_CONNECTIONS,
                      "too many connections from your address have failed: try again later");
    c->counts = true;
    /* As in Postgres: without ALPN, this may be a client that was sent here to speak HTTPS. */
    if (link->tls.ssl && !c->asked_tls && !pfs_tls_has_protocol(&link->tls))
        return refuse(p, c, PFS_SQLSTATE_PROTOCOL_VIOLATION,
                      "direct TLS needs the ALPN protocol \"postgresql\"");
    s = pfs_startup_decode(in->data + in->begin, pfs_conn_buf_len(in));
    switch (s.kind) {
    case PFS_STARTUP_PARTIAL:
        return true;
    case PFS_STARTUP_DIRECT_TLS:
        if (link->tls.ssl || c->asked_gssapi)
            return refuse(p, c, PFS_SQLSTATE_PROTOCOL_VIOLATION,
                          "invalid length of startup packet");
        return pfs_pg_relay_start_tls(&p->relay, link, p->config.tls);
    case PFS_STARTUP_SSL_REQUEST:
        return answer_request(p, c, &c->asked_tls, PFS_PG_TLS_ACCEPTED) &&
               pfs_pg_relay_start_tls(&p->relay, link, p->config.tls);
    case PFS_STARTUP_GSSENC_REQUEST:
        return answer_request(p, c, &c->asked_gssapi, PFS_PG_ENCRYPTION_DECLINED);
    case PFS_STARTUP_CANCEL_REQUEST:
        return begin_cancel(p, c, s.pid);
    case PFS_STARTUP_MESSAGE:
        return begin_login(p, c, &s);
    default:
        return refuse(p, c, s.sqlstate, s.why);
    }
}

/* The last result must have left in full, since closing drops what is still queued. */
static bool keep_session(struct client *c)
{
    if (!pfs_session_is_over(&c->session, &c->link.server) || !pfs_pg_end_flush(&c->link.client))
        return true;
    pfs_pg_send_fatal(&c->link.client, PFS_SQLSTATE_ADMIN_SHUTDOWN,
                      "terminating connection because its replica is being replaced: connect again",
                      PFS_PG_REFUSAL_MAX);
    return false;
}

static bool on_event(void *ctx, struct pfs_pg_link *link)
{
    struct pfs_port *p = ctx;
    struct client *c = (struct client *)link;
    const size_t sent = pfs_conn_buf_len(&link->server.queue);

    if (c->stage == GREETING)
        return greet(p, c);
    if (c->stage == SESSION && !keep_session(c))
        return false;
    if (c->session.end != PFS_SESSION_STAYS)
        pfs_session_follow_client(&c->session, &link->server);
    if (c->stage == SESSION)
        return true;
    if (c->login.stage == PFS_LOGIN_BEGUN && sent != (c->stage == WAITING ? c->packet_len : 0))
        return refuse(p, c, PFS_SQLSTATE_PROTOCOL_VIOLATION,
                      "received data before the first packet was answered");
    if (c->stage == LOGIN && link->server.at_eof && !link->client.at_eof && !c->has_error)
        return refuse(p, c, PFS_SQLSTATE_CANNOT_CONNECT_NOW,
                      "the database's server hung up during the login: try again");
    return c->stage != WAITING || link->client.at_eof || wait_for_server(p, c);
}

static bool on_server_data(void *ctx, struct pfs_pg_link *link, const unsigned char *bytes,
                           size_t len)
{
    struct pfs_port *p = ctx;
    struct client *c = (struct client *)link;

    if (c->session.end != PFS_SESSION_STAYS)
        pfs_session_follow_server(&c->session, bytes, len);
    if (c->stage == SESSION)
        return pfs_pg_end_put(&link->client, bytes, len);
    if (c->stage != LOGIN)
        return false;
    c->has_error |= bytes[0] == PFS_BE_ERROR_RESPONSE;
    pfs_login_follow(&c->login, bytes, len);
    if (c->login.stage == PFS_LOGIN_UNASKED)
        return refuse(p, c, PFS_SQLSTATE_INVALID_AUTHORIZATION,
                      "the server asks for no password, which the gateway doesn't allow: its "
                      "pg_hba.conf was changed");
    if (c->login.stage == PFS_LOGIN_ADMITTED) {
        pfs_guest_succeed(&c->guest, pfs_mono_ns() - c->since_ns);
        pfs_guests_remove(&p->guests, &c->guest, false, 0);
        enter(p, c, SESSION, 0);
        link->settled = c->session.end == PFS_SESSION_STAYS;
        p->values[SESSIONS]++;
        p->values[LOGINS]++;
        p->config.servers->logged_in(c->route);
    }
    return pfs_pg_end_put(&link->client, bytes, len);
}

static void drop(struct pfs_port *p, struct client *c, const char *sqlstate, const char *why)
{
    p->values[DROPPED]++;
    if (c->stage != CANCEL) /* which never gets an answer */
        (void)refuse(p, c, sqlstate, why);
    pfs_pg_relay_close(&p->relay, &c->link);
}

static bool on_accept(void *ctx, struct pfs_pg_link *link, const struct sockaddr_storage *from)
{
    struct pfs_port *p = ctx;
    struct client *c = (struct client *)link;
    struct pfs_guest *evicted = pfs_guests_add(&p->guests, &c->guest, from, pfs_mono_ns());

    enter(p, c, GREETING, PFS_GUEST_GREETING_S);
    if (evicted)
        drop(p, client_of(evicted), PFS_SQLSTATE_TOO_MANY_CONNECTIONS,
             "too many connections from your address are waiting");
    return true;
}

static void on_close(void *ctx, struct pfs_pg_link *link)
{
    struct pfs_port *p = ctx;
    struct client *c = (struct client *)link;

    p->waiting -= c->stage == WAITING;
    if (c->stage == SESSION)
        p->values[SESSIONS]--;
    else
        pfs_guests_remove(&p->guests, &c->guest, c->counts, pfs_mono_ns());
    if (c->route)
        p->config.servers->release(c->route);
}

/* --- the thread ------------------------------------------------------------------------------- */

static void time_out(struct pfs_port *p, struct client *c)
{
    if (c->stage != WAITING)
        drop(p, c, PFS_SQLSTATE_CONNECTION_REJECTED,
             "the login wasn't completed within a minute: is the client's machine overloaded?");
    else if (!pfs_guest_has_turn(&c->guest))
        drop(p, c, PFS_SQLSTATE_CANNOT_CONNECT_NOW,
             "earlier logins from your address are still under way: try again");
    else
        drop(p, c, PFS_SQLSTATE_CANNOT_CONNECT_NOW, "the database is still starting up: try again");
}

static void sweep(struct pfs_port *p, uint64_t now_ns)
{
    for (struct pfs_guest *g = TAILQ_FIRST(&p->guests.all), *next; g; g = next) {
        struct client *c = client_of(g);

        next = TAILQ_NEXT(g, entry);
        if (now_ns > c->deadline_ns)
            time_out(p, c);
        else if (c->stage == WAITING && pfs_guest_has_turn(g))
            pfs_pg_relay_visit(&p->relay, &c->link);
    }
}

static void sweep_sessions(struct pfs_port *p)
{
    for (struct pfs_pg_link *link = LIST_FIRST(&p->relay.open), *next; link; link = next) {
        struct client *c = (struct client *)link;

        next = LIST_NEXT(link, entry);
        if (c->stage != SESSION || link->settled)
            continue;
        c->session.end = p->config.servers->session_end(c->route);
        if (pfs_session_is_over(&c->session, &link->server))
            pfs_pg_relay_visit(&p->relay, link);
    }
}

static void *run(void *arg)
{
    struct pfs_port *p = arg;
    uint64_t swept_ms = 0, sessions_ms = 0, refreshed_ms = 0;

    while (!p->stopping) {
        const unsigned pause_ms = p->waiting ? POLL_MS : p->relay.links ? SWEEP_MS : IDLE_MS;
        const uint64_t now_ms = pfs_mono_ms();

        if (now_ms - swept_ms >= pause_ms) {
            sweep(p, pfs_mono_ns());
            swept_ms = now_ms;
        }
        if (now_ms - sessions_ms >= SWEEP_MS) {
            sweep_sessions(p);
            sessions_ms = now_ms;
        }
        if (now_ms - refreshed_ms >= IDLE_MS) {
            pfs_tls_refresh(p->config.tls);
            refreshed_ms = now_ms;
        }
        if (p->values[GUESTS] != p->guests.n)
            p->values[GUESTS] = p->guests.n;
        pfs_pg_relay_step(&p->relay, (int)pause_ms);
    }
    return NULL;
}

/* A connection takes two descriptors; a quarter of them is left to the rest of the program. */
static unsigned links_allowed(void)
{
    struct rlimit files = {.rlim_cur = 1024};

    (void)getrlimit(RLIMIT_NOFILE, &files);
    return (unsigned)pfs_max64(pfs_min64(files.rlim_cur, 1 << 20) * 3 / 8, 8);
}

int pfs_port_start(const struct pfs_port_config *config, struct pfs_port **out)
{
    static const struct pfs_pg_relay_owner owner = {
        .link_bytes = sizeof(struct client),
        .on_accept = on_accept,
        .on_event = on_event,
        .on_server_data = on_server_data,
        .on_close = on_close,
    };
    const unsigned links = links_allowed();
    const unsigned guests = (unsigned)pfs_min64(links / 4, PFS_GUESTS_MAX);
    struct pfs_port *p = calloc(1, sizeof(*p));
    int err;

    assert(config->tls);
    if (!p)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    p->config = *config;
    p->config.sessions_max = (unsigned)pfs_min64(
        config->sessions_max ? config->sessions_max : SESSIONS_MAX, links - 2 * guests);
    pfs_guests_init(&p->guests, guests);
    /* Guests that came before sessions_max was reached may still log in. So there is capacity for
     * the next guest, which gets an answer. */
    err = pfs_pg_relay_init(&p->relay, config->listener, links + 1, &owner, p);
    if (!err && (err = pfs_thread_start(&p->thread, "pg-port", run, p)))
        pfs_pg_relay_release(&p->relay);
    if (err)
        free(p);
    else
        *out = p;
    return err;
}

void pfs_port_stop(struct pfs_port *p)
{
    if (!p)
        return;
    p->stopping = true;
    pfs_poller_wake(&p->relay.poller);
    pthread_join(p->thread, NULL);
    while (p->guests.n)
        drop(p, client_of(TAILQ_FIRST(&p->guests.all)), PFS_SQLSTATE_CANNOT_CONNECT_NOW,
             "the gateway is stopping");
    pfs_pg_relay_release(&p->relay);
    free(p);
}

void pfs_port_print_metrics(struct pfs_port *p, FILE *f)
{
    for (int i = 0; i < METRICS; i++) {
        pfs_metric_head(f, "pagefs_gateway_port_", &metrics[i]);
        pfs_metric_sample(f, "pagefs_gateway_port_", &metrics[i], p->values[i], NULL);
    }
}
