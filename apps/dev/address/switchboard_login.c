/* Handles a switchboard connection until its client has authenticated. Also handles requests to
 * cancel a statement. */
#include <openssl/crypto.h>
#include <stdio.h>

#include "apps/dev/address/client_worktree.h"
#include "apps/dev/address/switchboard_impl.h"
#include "base/clock.h"
#include "net/address.h"
#include "pg/wire/optional_tls.h"

#define CANCEL_HEADER_BYTES 8 /* the length and the code; the body of BackendKeyData follows */

static const struct pfs_dev_conn *find_by_key(const struct pfs_switchboard *b, const void *key,
                                              size_t len)
{
    const struct pfs_pg_link *link;

    LIST_FOREACH(link, &b->relay.open, entry) {
        const struct pfs_dev_conn *c = (const struct pfs_dev_conn *)link;

        if (c->client_key.end == len && CRYPTO_memcmp(c->client_key.data, key, len) == 0)
            return c;
    }
    return NULL;
}

/* It goes to the server that the session is on now, with that server's key. */
static bool forward_cancel(struct pfs_dev_conn *c)
{
    struct pfs_conn_buf *request = &c->link.server.queue;
    unsigned char *header = request->data + request->begin;
    const struct pfs_dev_conn *target = find_by_key(
        c->board, header + CANCEL_HEADER_BYTES, pfs_conn_buf_len(request) - CANCEL_HEADER_BYTES);

    if (!target || target->link.server.fd < 0)
        return false;
    c->stage = PFS_DEV_CONN_CANCEL;
    pfs_pg_put32(header, (uint32_t)(CANCEL_HEADER_BYTES + target->server_key.end));
    request->end = request->begin + CANCEL_HEADER_BYTES;
    if (!pfs_conn_buf_put(request, target->server_key.data, target->server_key.end))
        return false;
    return pfs_pg_link_dial(&c->link, &target->socket, sizeof(target->socket));
}

/* Whether a client that has sent its StartupMessage is without the TLS that it needs. */
static bool lacks_tls(const struct pfs_dev_conn *c)
{
    char peer[96];

    if (c->link.tls.ssl || c->board->config.insecure || c->is_on_unix_socket)
        return false;
    pfs_address_print(c->link.client.fd, true, peer, sizeof(peer));
    return !pfs_address_is_loopback(peer);
}

static bool take_startup(struct pfs_dev_conn *c, struct pfs_startup s)
{
    const char *name, *value;

    if (lacks_tls(c))
        return pfs_dev_conn_refuse(
            c, PFS_SQLSTATE_INVALID_AUTHORIZATION,
            "pagefs dev: clients from beyond loopback need TLS. Connect with "
            "sslmode=require, or run `pagefs dev up --insecure`");
    /* A longer name would be cut by the server, and then be another role's. */
    if (strlen(s.user) >= sizeof(c->password.role))
        return pfs_dev_conn_refuse(c, PFS_SQLSTATE_INVALID_AUTHORIZATION,
                                   "the role's name is too long");
    strcpy(c->password.role, s.user);
    while (pfs_startup_next_parameter(&s, &name, &value))
        c->is_replication |= strcmp(name, "replication") == 0;
    c->startup = c->link.server.queue;
    c->link.server.queue = (struct pfs_conn_buf){0};
    c->stage = PFS_DEV_CONN_LOOKUP;
    return true;
}

static bool greet(struct pfs_dev_conn *c)
{
    const struct pfs_startup s =
        pfs_pg_link_read_startup(&c->link, c->board->tls, &c->link.server.queue);

    switch (s.kind) {
    case PFS_STARTUP_PARTIAL:
        return true;
    case PFS_STARTUP_CANCEL_REQUEST:
        return forward_cancel(c);
    case PFS_STARTUP_MESSAGE:
        return take_startup(c, s);
    case PFS_STARTUP_INVALID:
        return pfs_dev_conn_refuse(c, s.sqlstate, s.why);
    default:
        return false;
    }
}

/* If the role's own password can't be read, the derived one still works. */
static void read_password(struct pfs_dev_conn *c, const struct sockaddr_un *server,
                          const char *superuser)
{
    if (!pfs_password_look_up(&c->password, &c->backend, server, superuser))
        strcpy(c->error, c->backend.error);
}

/* A run's copy has a generated password for the role of its URL, so the original's password counts.
 * Only a role that has none there, such as one that the run has created, uses the copy's. */
static bool look_up(struct pfs_dev_conn *c)
{
    const struct pfs_switchboard_config *config = &c->board->config;

    c->origin = pfs_client_origin(c->link.client.fd, &config->scope);
    if (*c->origin.data.s)
        pfs_pg_server_inspect(c->origin.data.s, &c->own_server);
    if (c->is_trusted)
        return true;
    read_password(c, &c->socket, c->route.superuser);
    if (c->own_server.ready && !*c->password.own.s) {
        const struct sockaddr_un copy = pfs_switchboard_socket_of(&c->own_server);

        read_password(c, &copy, *c->origin.superuser ? c->origin.superuser : c->route.superuser);
    }
    pfs_backend_release(&c->backend); /* it takes one of the server's connections */
    return pfs_password_derive(&c->password, config->secret);
}

static bool ask_for_password(struct pfs_dev_conn *c, bool has_succeeded)
{
    if (!has_succeeded)
        return false;
    if (*c->origin.refusal.s)
        return pfs_dev_conn_refuse(c, PFS_SQLSTATE_CONNECTION_REJECTED, c->origin.refusal.s);
    if (*c->origin.data.s) {
        if (!c->own_server.ready)
            return pfs_dev_conn_refuse(c, PFS_SQLSTATE_CANNOT_CONNECT_NOW,
                                       "pagefs dev: the copy that this program uses isn't running");
        c->route = (struct pfs_switchboard_route){.pid = c->own_server.pid, .data = c->origin.data};
        c->socket = pfs_switchboard_socket_of(&c->own_server);
        c->has_own_route = true;
    }
    if (c->is_trusted) {
        c->stage = PFS_DEV_CONN_DETACHED;
        return true;
    }
    c->stage = PFS_DEV_CONN_PASSWORD;
    c->deadline_ns = pfs_mono_ns() + PFS_DEV_CONN_LOGIN_S * PFS_NS_PER_S;
    pfs_password_ask(&c->password, &c->link.client);
    return true;
}

static bool begin_lookup(struct pfs_dev_conn *c)
{
    static const struct pfs_dev_conn_job job = {look_up, ask_for_password, PFS_DEV_CONN_LOGIN_S};

    if (pfs_dev_conn_find_server(c))
        return pfs_dev_conn_start(c, &job, -1);
    if (c->board->failure)
        return pfs_dev_conn_refuse(c, PFS_SQLSTATE_CANNOT_CONNECT_NOW, c->board->failure);
    return true;
}

static bool check_password(struct pfs_dev_conn *c)
{
    switch (pfs_password_take(&c->password, &c->link.server.queue, &c->link.client)) {
    case PFS_PASSWORD_PENDING:
        return true;
    case PFS_PASSWORD_RIGHT:
        *c->error = '\0';
        c->stage = PFS_DEV_CONN_DETACHED;
        return true;
    case PFS_PASSWORD_WRONG:
        if (*c->error) /* it may be right after all */
            return pfs_dev_conn_refuse(c, PFS_SQLSTATE_CANNOT_CONNECT_NOW, c->error);
        return pfs_dev_conn_refuse(
            c, PFS_SQLSTATE_INVALID_PASSWORD,
            pfs_path("password authentication failed for user \"%s\": `pagefs dev up "
                     "--role` prints the URL for a role, and applies a changed pagefs.conf",
                     c->password.role)
                .s);
    default:
        return pfs_dev_conn_refuse(c, PFS_SQLSTATE_PROTOCOL_VIOLATION,
                                   "malformed password message");
    }
}

bool pfs_dev_conn_step_login(struct pfs_dev_conn *c)
{
    if (c->stage == PFS_DEV_CONN_LOOKUP) /* a server may take any time to start */
        return begin_lookup(c);
    if (pfs_mono_ns() > c->deadline_ns)
        return false;
    if (c->stage == PFS_DEV_CONN_GREETING)
        return greet(c);
    return c->stage == PFS_DEV_CONN_CANCEL || check_password(c);
}
