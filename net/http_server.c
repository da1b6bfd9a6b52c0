#include "net/http_server.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/idle_sockets.h"
#include "net/address.h"

#define CLIENTS_MAX 64u
/* A body that is too long is still read, up to this size: closing a socket with unread bytes resets
 * the connection, and the client might not see why it was refused. */
#define DRAIN_MAX  (UINT64_C(16) << 20)
#define PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"

struct pfs_http_server {
    struct MHD_Daemon *daemon;
    struct pfs_http_site site;
    struct pfs_idle_sockets idle;
    char address[96];
};

struct connection {
    struct pfs_idle_socket socket;
    struct pfs_http_keys *keys;
    struct pfs_buf body;
    uint64_t body_bytes; /* more than body.len if it is too long */
};

static int fd_of(struct MHD_Connection *c)
{
    return MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

static struct connection *connection_of(struct MHD_Connection *c)
{
    return MHD_get_connection_info(c, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

/* Called by the thread that accepts: before a connection's thread starts, and before its socket is
 * closed. */
static void on_connection(void *ctx, struct MHD_Connection *c, void **state,
                          enum MHD_ConnectionNotificationCode what)
{
    struct pfs_http_server *s = ctx;
    struct connection *conn = *state;

    if (what == MHD_CONNECTION_NOTIFY_STARTED && (*state = conn = calloc(1, sizeof(*conn)))) {
        if (s->site.tls)
            conn->keys = pfs_http_tls_attach(
                s->site.tls,
                MHD_get_connection_info(c, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session);
        pfs_idle_add(&s->idle, &conn->socket, fd_of(c));
    } else if (conn) {
        (void)pfs_idle_remove(&s->idle, &conn->socket);
        pfs_http_keys_put(conn->keys);
        pfs_buf_release(&conn->body);
        free(conn);
    }
}

const struct pfs_buf *pfs_http_body(struct MHD_Connection *c)
{
    const struct connection *conn = connection_of(c);

    return conn->body_bytes == conn->body.len ? &conn->body : NULL;
}

const char *pfs_http_header(struct MHD_Connection *c, const char *name)
{
    const char *value = MHD_lookup_connection_value(c, MHD_HEADER_KIND, name);

    return value ? value : "";
}

/* Returns whether the body is to be read. */
static bool begin_body(struct pfs_http_server *s, struct MHD_Connection *c, struct connection *conn)
{
    const uint64_t announced = strtoull(pfs_http_header(c, "Content-Length"), NULL, 10);

    pfs_buf_init(&conn->body, s->site.body_max(s->site.ctx, c));
    conn->body_bytes = announced > DRAIN_MAX ? announced : 0;
    return conn->body_bytes == 0;
}

static enum MHD_Result add_to_body(struct connection *conn, const char *piece, size_t *len)
{
    if (conn->body_bytes == conn->body.len)
        (void)!pfs_buf_add(&conn->body, piece, *len);
    conn->body_bytes += *len;
    *len = 0;
    return conn->body_bytes > DRAIN_MAX ? MHD_NO : MHD_YES;
}

/* Called when the headers have arrived, for each piece of the body, and at its end. */
static enum MHD_Result on_request(void *ctx, struct MHD_Connection *c, const char *url,
                                  const char *method, const char *version, const char *piece,
                                  size_t *piece_len, void **state)
{
    struct pfs_http_server *s = ctx;
    struct connection *conn = connection_of(c);
    const bool begins = !*state;
    enum MHD_Result result;

    (void)version;
    if (!conn)
        return MHD_NO;
    *state = conn;
    if (begins && s->site.body_max && begin_body(s, c, conn))
        return MHD_YES;
    if (!begins && *piece_len > 0)
        return add_to_body(conn, piece, piece_len);
    if (!pfs_idle_remove(&s->idle, &conn->socket))
        return MHD_NO;
    result = s->site.answer(s->site.ctx, c, method, url);
    pfs_buf_release(&conn->body);
    if (!s->site.is_trusted || !s->site.is_trusted(s->site.ctx, c))
        pfs_idle_add(&s->idle, &conn->socket, fd_of(c));
    return result;
}

/* The daemon wants a certificate or a function that finds one, but each connection gets its own. */
static int no_certificate(void)
{
    return -1;
}

static struct MHD_Daemon *start_daemon(struct pfs_http_server *s, int fd)
{
    const unsigned clients = s->site.clients_max ? s->site.clients_max : CLIENTS_MAX;

    return MHD_start_daemon(
        MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ITC |
            (s->site.tls ? MHD_USE_TLS : 0),
        0, NULL, NULL, on_request, s, MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_NOTIFY_CONNECTION,
        on_connection, s, MHD_OPTION_CONNECTION_LIMIT, clients + pfs_idle_slots(&s->idle),
        MHD_OPTION_CONNECTION_TIMEOUT, s->site.timeout_s, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)PFS_HTTP_HEADER_MAX, s->site.tls ? MHD_OPTION_HTTPS_PRIORITIES : MHD_OPTION_END,
        PRIORITIES, MHD_OPTION_HTTPS_CERT_CALLBACK, no_certificate, MHD_OPTION_END);
}

int pfs_http_server_start(const char *address, const struct pfs_http_site *site,
                          struct pfs_http_server **out)
{
    struct pfs_http_server *s = calloc(1, sizeof(*s));
    int fd = -1, err = s ? pfs_address_listen(address, &fd) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (err) {
        free(s);
        return err;
    }
    s->site = *site;
    pfs_idle_init(&s->idle);
    pfs_address_print(fd, false, s->address, sizeof(s->address));
    s->daemon = start_daemon(s, fd);
    if (!s->daemon) {
        close(fd);
        pfs_idle_release(&s->idle);
        free(s);
        return pfs_fail(PFS_EIO, "%s: the HTTP server failed to start", address);
    }
    *out = s;
    return 0;
}

void pfs_http_server_stop(struct pfs_http_server *s)
{
    MHD_stop_daemon(s->daemon);
    pfs_idle_release(&s->idle);
    free(s);
}

const char *pfs_http_server_address(const struct pfs_http_server *s)
{
    return s->address;
}
