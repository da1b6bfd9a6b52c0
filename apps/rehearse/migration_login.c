/* Authenticates one of the migration's connections at the rehearsal's proxy port, and then logs in
 * to the copy through libpq. Other users of this machine can reach our port, so it has a password
 * of its own. */
#include <assert.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdlib.h>

#include "apps/rehearse/rehearsal_impl.h"
#include "base/clock.h"
#include "pg/sql/sql_raw.h"
#include "pg/wire/message_build.h"
#include "pg/wire/message_decode.h"
#include "pg/wire/optional_tls.h"

#define SILENCE_MAX_S 30

/* The parameters that a server reports: see "Asynchronous Operations" in Postgres' manual. */
static const char *const reported[] = {"application_name",
                                       "client_encoding",
                                       "DateStyle",
                                       "default_transaction_read_only",
                                       "in_hot_standby",
                                       "integer_datetimes",
                                       "IntervalStyle",
                                       "is_superuser",
                                       "scram_iterations",
                                       "search_path",
                                       "server_encoding",
                                       "server_version",
                                       "session_authorization",
                                       "standard_conforming_strings",
                                       "TimeZone",
                                       NULL};

/* Wait for more bytes from the client. False: give up on it. */
static bool receive_more(struct pfs_migration_client *c)
{
    const uint64_t deadline_ns = pfs_mono_ns() + SILENCE_MAX_S * PFS_NS_PER_S;
    struct pfs_pg_end *client = &c->link.client;

    /* Without the password, nobody can make us keep much: neither answers nor requests. */
    if (!pfs_pg_end_flush(client) || pfs_conn_buf_len(&client->inbox) > PFS_STARTUP_MAX)
        return false;
    while (!pfs_pg_link_transfer(&c->link, true)) {
        if (client->at_eof || atomic_load(&c->r->is_ending) || pfs_mono_ns() > deadline_ns)
            return false;
        (void)pfs_pg_link_wait(&c->link, true, PFS_REHEARSAL_WAIT_MS);
    }
    return true;
}

static bool refuse(struct pfs_migration_client *c, const char *sqlstate, const char *why)
{
    pfs_pg_send_fatal(&c->link.client, sqlstate, why, strlen(why));
    return false;
}

/* --- the first packet ------------------------------------------------------------------------- */

/* Any part of the password will do as a key: all clients know it. */
static uint32_t cancel_key(const struct pfs_rehearsal *r)
{
    return (uint32_t)strtoul(pfs_path("%.8s", r->password.s).s, NULL, 16);
}

static void cancel_statement(struct pfs_rehearsal *r, const struct pfs_startup *request)
{
    struct pfs_migration_client *c;

    if (request->key != cancel_key(r))
        return;
    pthread_mutex_lock(&r->mu);
    LIST_FOREACH(c, &r->clients, entry) {
        if (c->server && pfs_pg_sql_pid(c->server) == request->pid)
            pfs_pg_sql_cancel(c->server);
    }
    pthread_mutex_unlock(&r->mu);
}

/* False: the client doesn't want to log in. */
static bool receive_startup_message(struct pfs_migration_client *c, struct pfs_startup *out)
{
    while (receive_more(c)) {
        *out = pfs_pg_link_read_startup(&c->link, c->r->tls, &c->link.client.inbox);
        if (out->kind == PFS_STARTUP_CANCEL_REQUEST)
            cancel_statement(c->r, out);
        if (out->kind == PFS_STARTUP_INVALID && out->why)
            return refuse(c, out->sqlstate, out->why);
        if (out->kind != PFS_STARTUP_PARTIAL)
            return out->kind == PFS_STARTUP_MESSAGE;
    }
    return false;
}

/* The connection string that asks the copy for the same. libpq has keywords for a few parameters;
 * any other, such as TimeZone=UTC, becomes options='-c TimeZone=UTC'. */
static struct pfs_path conninfo_for(const struct pfs_rehearsal *r, struct pfs_startup startup)
{
    struct pfs_path conninfo = r->conninfo, options = {""};
    const char *name, *value;

    while (pfs_startup_next_parameter(&startup, &name, &value)) {
        if (strcmp(name, "database") == 0)
            pfs_pg_conninfo_add(&conninfo, "dbname", value);
        else if (!strcmp(name, "user") || !strcmp(name, "application_name") ||
                 !strcmp(name, "client_encoding"))
            pfs_pg_conninfo_add(&conninfo, name, value);
        else if (strcmp(name, "options") == 0) /* in front, since parameters override them */
            options = pfs_path("%s %s", value, options.s);
        else
            options = pfs_path("%s -c %s=%s", options.s, name, pfs_escaped(value, ' ').s);
    }
    if (r->config->lock_timeout_ms) /* in front, since the client's own setting overrides it */
        options = pfs_path("-c lock_timeout=%" PRIu64 " %s", r->config->lock_timeout_ms, options.s);
    pfs_pg_conninfo_add(&conninfo, "options", options.s);
    return conninfo;
}

/* --- the login -------------------------------------------------------------------------------- */

void pfs_rehearsal_admit(struct pfs_rehearsal *r, unsigned client_port)
{
    r->is_admitted[client_port & UINT16_MAX] = true;
}

static unsigned port_of_client(const struct pfs_migration_client *c)
{
    struct sockaddr_in peer = {0};
    socklen_t len = sizeof(peer);

    (void)getpeername(c->link.client.fd, (struct sockaddr *)&peer, &len);
    /* Another user could connect from the same port of another loopback address. */
    return peer.sin_addr.s_addr == htonl(INADDR_LOOPBACK) ? ntohs(peer.sin_port) : 0;
}

static bool check_password(struct pfs_migration_client *c)
{
    struct pfs_pg_message m;

    pfs_pg_send_authentication(&c->link.client, PFS_AUTHENTICATION_CLEARTEXT_PASSWORD, "");
    while (!pfs_pg_end_take(&c->link.client, &m))
        if (!receive_more(c))
            return false;
    if (pfs_pg_message_has_password(&m, c->r->password.s))
        return true;
    return refuse(c, PFS_SQLSTATE_INVALID_PASSWORD,
                  "a rehearsal's password is in DATABASE_URL and PGPASSWORD");
}

static ssize_t receive_from_server(void *session, void *buf, size_t size)
{
    return pfs_pg_raw_receive(session, buf, size);
}

static ssize_t send_to_server(void *session, const void *bytes, size_t len)
{
    return pfs_pg_raw_send(session, bytes, len);
}

static void attach_server(struct pfs_migration_client *c, struct pfs_pg_session *server)
{
    const bool is_elsewhere = strcmp(pfs_pg_sql_database(server), c->r->database.s) != 0;

    assert(!c->server);
    c->link.server.fd = pfs_pg_sql_socket(server);
    c->link.server.transport =
        (struct pfs_pg_transport){receive_from_server, send_to_server, server};
    pthread_mutex_lock(&c->r->mu);
    c->server = server;
    if (is_elsewhere)
        c->r->facts.other_connections++;
    else
        c->r->facts.connections++;
    c->number = ++c->r->n_clients;
    pthread_mutex_unlock(&c->r->mu);
}

/* libpq has consumed the server's greeting, so repeat that for the client. */
static void greet(struct pfs_migration_client *c)
{
    struct pfs_pg_end *client = &c->link.client;

    pfs_pg_send_authentication(client, PFS_AUTHENTICATION_OK, "");
    for (const char *const *name = reported; *name; name++) {
        const char *value = pfs_pg_sql_reported(c->server, *name);

        if (value)
            pfs_pg_send_parameter_status(client, *name, value);
    }
    pfs_pg_send_backend_key_data(client, pfs_pg_sql_pid(c->server), cancel_key(c->r));
}

bool pfs_migration_log_in(struct pfs_migration_client *c)
{
    struct pfs_pg_session *server;
    struct pfs_startup startup;
    const unsigned port = port_of_client(c);
    const bool wants_login = receive_startup_message(c, &startup);
    const bool is_admitted = atomic_exchange(&c->r->is_admitted[port], false);

    if (!wants_login)
        return false;
    const struct pfs_path conninfo = conninfo_for(c->r, startup);

    pfs_pg_negotiate_protocol(&c->link.client, &startup);
    pfs_conn_buf_free(&c->link.client.inbox);
    if (!is_admitted && !check_password(c))
        return false;
    if (pfs_pg_sql_open_plain(conninfo.s, &server))
        return refuse(c, PFS_SQLSTATE_CONNECTION_REJECTED, pfs_err_message());
    attach_server(c, server);
    greet(c);
    return true;
}
