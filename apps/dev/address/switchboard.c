/* The event loop, background jobs and routing of the switchboard, the Postgres proxy of `pagefs
 * dev`. switchboard_impl.h has the stages of a connection. */
#include "apps/dev/address/switchboard.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/dev/address/switchboard_impl.h"
#include "base/clock.h"
#include "base/thread.h"
#include "pg/process/server.h"

#define CONNECTIONS_MAX 1000

/* An error can't interrupt a server's message. */
bool pfs_dev_conn_refuse(struct pfs_dev_conn *c, const char *sqlstate, const char *text)
{
    const bool lacks_database =
        strcmp(sqlstate, PFS_SQLSTATE_UNKNOWN_DATABASE) == 0 && !c->has_own_route;

    if (pfs_pg_framer_at_boundary(&c->conversation.server))
        pfs_pg_send_fatal_with_hint(&c->link.client, sqlstate, text, PFS_PG_REFUSAL_MAX,
                                    lacks_database ? c->board->config.no_database_hint : NULL);
    return false;
}

/* --- the server ------------------------------------------------------------------------------- */

bool pfs_switchboard_route_holds(struct pfs_switchboard *b)
{
    b->in_doubt = b->in_doubt || !b->config.is_current(b->config.ctx);
    if (b->in_doubt) /* the owner's answer is out of date */
        b->failure = NULL;
    return !b->in_doubt;
}

/* False: the route's server is gone, is shutting down, or has lost its mount. */
static bool is_up(const struct pfs_switchboard_route *route, struct pfs_pg_server *server)
{
    if (!route->pid)
        return false;
    pfs_pg_server_inspect(route->data.s, server);
    return server->pid == route->pid && server->ready;
}

bool pfs_dev_conn_server_is_up(const struct pfs_dev_conn *c)
{
    struct pfs_pg_server server;

    return is_up(&c->route, &server);
}

struct sockaddr_un pfs_switchboard_socket_of(const struct pfs_pg_server *server)
{
    struct sockaddr_un socket = {.sun_family = AF_UNIX};

    snprintf(socket.sun_path, sizeof(socket.sun_path), "%.90s/.s.PGSQL.%u", server->sockets,
             server->port & UINT16_MAX);
    return socket;
}

bool pfs_dev_conn_find_server(struct pfs_dev_conn *c)
{
    struct pfs_switchboard *b = c->board;
    struct pfs_pg_server server;

    if (c->has_own_route && !c->has_retried) /* a retry waits for the owner's new rules */
        return true;
    c->needs_route = true;
    if (!pfs_switchboard_route_holds(b) || !b->route.takes_logins || !is_up(&b->route, &server))
        return false;
    c->needs_route = false;
    if (c->has_own_route)
        return true;
    c->route = b->route;
    c->socket = pfs_switchboard_socket_of(&server);
    return true;
}

/* --- jobs ------------------------------------------------------------------------------------- */

static void *run_job(void *conn)
{
    struct pfs_dev_conn *c = conn;

    c->job_has_succeeded = c->job->run(c);
    c->job_is_done = true;
    c->board->needs_visit = true;
    pfs_poller_wake(&c->board->relay.poller);
    return NULL;
}

bool pfs_dev_conn_start(struct pfs_dev_conn *c, const struct pfs_dev_conn_job *job, int fd)
{
    assert(!c->job && c->link.server.fd < 0);
    pfs_backend_init(&c->backend, fd, job->timeout_s);
    c->job = job;
    c->job_is_done = false;
    if (pfs_thread_start(&c->thread, "dev-session", run_job, c) == 0)
        return true;
    c->job = NULL;
    pfs_backend_release(&c->backend);
    return pfs_dev_conn_refuse(c, PFS_SQLSTATE_TOO_MANY_CONNECTIONS, pfs_err_message());
}

static bool finish_job(struct pfs_dev_conn *c)
{
    pthread_join(c->thread, NULL);
    const bool goes_on = c->job->finish(c, c->job_has_succeeded);

    c->job = NULL;
    pfs_backend_release(&c->backend);
    c->board->needs_visit = true; /* others may have waited for this one */
    return goes_on;
}

/* --- one connection --------------------------------------------------------------------------- */

static bool step_caller(struct pfs_dev_conn *c)
{
    switch (c->stage) {
    case PFS_DEV_CONN_ATTACHED:
        return pfs_dev_conn_step_attached(c);
    case PFS_DEV_CONN_DETACHED:
    case PFS_DEV_CONN_LOST:
        return pfs_dev_conn_step_detached(c);
    default:
        return pfs_dev_conn_step_login(c);
    }
}

static bool on_event(void *ctx, struct pfs_pg_link *link)
{
    const struct pfs_switchboard *b = ctx;
    struct pfs_dev_conn *c = (struct pfs_dev_conn *)link;

    /* A job's result may call for a new answer from the owner, so it waits out the present one. */
    if (c->job && c->job_is_done && !b->failure && !finish_job(c))
        return false;
    while (!c->job) {
        const enum pfs_dev_conn_stage before = c->stage;

        if (!step_caller(c))
            return false;
        if (c->stage == before)
            break;
    }
    return true;
}

static bool on_server_data(void *ctx, struct pfs_pg_link *link, const unsigned char *bytes,
                           size_t len)
{
    (void)ctx;
    return pfs_dev_conn_relay((struct pfs_dev_conn *)link, bytes, len);
}

static bool on_accept(void *ctx, struct pfs_pg_link *link, const struct sockaddr_storage *from)
{
    struct pfs_dev_conn *c = (struct pfs_dev_conn *)link;

    c->board = ctx;
    c->is_on_unix_socket = from->ss_family == AF_UNIX;
    c->is_trusted = c->board->config.trusts_all || c->is_on_unix_socket;
    c->deadline_ns = pfs_mono_ns() + PFS_DEV_CONN_LOGIN_S * PFS_NS_PER_S;
    return true;
}

static void on_close(void *ctx, struct pfs_pg_link *link)
{
    struct pfs_dev_conn *c = (struct pfs_dev_conn *)link;

    (void)ctx;
    if (c->job) {
        c->backend.is_abandoned = true;
        pthread_join(c->thread, NULL);
        pfs_backend_release(&c->backend);
    }
    pfs_session_state_release(&c->state);
    pfs_conn_buf_free(&c->startup);
    pfs_conn_buf_free(&c->client_key);
    pfs_conn_buf_free(&c->server_key);
}

/* --- all of them ------------------------------------------------------------------------------ */

static void visit_all(struct pfs_switchboard *b)
{
    for (struct pfs_pg_link *link = LIST_FIRST(&b->relay.open), *next; link; link = next) {
        next = LIST_NEXT(link, entry);
        pfs_pg_relay_visit(&b->relay, link);
    }
}

void pfs_switchboard_doubt(struct pfs_switchboard *b)
{
    b->in_doubt = true;
}

static void end_doubt(struct pfs_switchboard *b, const char *failure)
{
    b->in_doubt = false;
    b->failure = failure;
    visit_all(b);
    b->failure = NULL;
}

/* If a server that has just been woken is of no use, asking again wouldn't help. */
void pfs_switchboard_route(struct pfs_switchboard *b, const struct pfs_switchboard_route *route)
{
    if (route->pid != b->route.pid || route->takes_logins)
        b->route = *route;
    b->route.data = route->data; /* its branch may have been renamed */
    end_doubt(b, route->takes_logins ? "pagefs dev: the server takes no connection now: try again"
                                     : NULL);
}

void pfs_switchboard_fail(struct pfs_switchboard *b, const char *why)
{
    b->route = (struct pfs_switchboard_route){0};
    end_doubt(b, why);
}

bool pfs_switchboard_evict(struct pfs_switchboard *b, pid_t server)
{
    const struct pfs_pg_link *link;

    if (b->route.pid == server) {
        b->route = (struct pfs_switchboard_route){0};
        visit_all(b);
    }
    LIST_FOREACH(link, &b->relay.open, entry) {
        const struct pfs_dev_conn *c = (const struct pfs_dev_conn *)link;

        if (c->route.pid == server && !c->has_own_route &&
            (c->job || c->stage == PFS_DEV_CONN_ATTACHED))
            return false;
    }
    return true;
}

struct pfs_switchboard_state pfs_switchboard_state(const struct pfs_switchboard *b)
{
    struct pfs_switchboard_state state = {.in_doubt = b->in_doubt};
    const struct pfs_pg_link *link;

    LIST_FOREACH(link, &b->relay.open, entry) {
        const struct pfs_dev_conn *c = (const struct pfs_dev_conn *)link;

        state.sessions += c->job || c->stage == PFS_DEV_CONN_ATTACHED;
        state.waiting += c->needs_route;
    }
    return state;
}

void pfs_switchboard_step(struct pfs_switchboard *b, int timeout_ms)
{
    pfs_pg_relay_step(&b->relay, b->needs_visit ? 0 : timeout_ms);
    if (atomic_exchange(&b->needs_visit, false) || pfs_mono_ns() >= b->sweep_ns) {
        visit_all(b);
        b->sweep_ns = pfs_mono_ns() + PFS_NS_PER_S; /* for the deadlines */
    }
}

int pfs_switchboard_create(const struct pfs_switchboard_config *config,
                           struct pfs_switchboard **out)
{
    static const struct pfs_pg_relay_owner owner = {
        .link_bytes = sizeof(struct pfs_dev_conn),
        .on_accept = on_accept,
        .on_event = on_event,
        .on_server_data = on_server_data,
        .on_close = on_close,
    };
    struct pfs_switchboard *b = calloc(1, sizeof(*b));
    int err;

    *out = NULL;
    if (!b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    b->config = *config;
    b->in_doubt = true;
    err = pfs_tls_create_self_signed(&b->tls);
    if (!err)
        err = pfs_pg_relay_init(&b->relay, config->listener, CONNECTIONS_MAX, &owner, b);
    if (err) {
        pfs_tls_free(b->tls);
        free(b);
        return err;
    }
    if (config->second_listener >= 0)
        err = pfs_pg_relay_add_listener(&b->relay, config->second_listener);
    if (err)
        pfs_switchboard_destroy(b);
    else
        *out = b;
    return err;
}

void pfs_switchboard_destroy(struct pfs_switchboard *b)
{
    if (!b)
        return;
    pfs_pg_relay_release(&b->relay);
    pfs_tls_free(b->tls);
    free(b);
}
