/* The server's side of one gRPC connection: HTTP/2 by nghttp2, and gRPC's framing on top. It knows
 * no sockets, threads or clocks. Threads: one at a time for all connections that share a
 * `pfs_grpc_site`.
 *
 * A request is a POST to the method's path. Its body, like that of a reply, is
 *
 *     0  1  whether the message is compressed; we accept only 0
 *     1  4  the message's length, big-endian
 *     5     the message
 *
 * The result is in the trailers grpc-status and grpc-message. */
#ifndef PFS_NET_GRPC_CONN_H
#define PFS_NET_GRPC_CONN_H

#include <sys/types.h>

#include "base/buf.h"
#include "net/grpc.h"

#define PFS_GRPC_REQUEST_MAX (256 << 10) /* bytes of a message; more is RESOURCE_EXHAUSTED */
#define PFS_GRPC_REPLY_MAX   (16 << 20)
#define PFS_GRPC_STREAMS_MAX 128 /* open on one connection; clients wait for their turn */
#define PFS_GRPC_CALLS_MAX   512 /* open on all connections; more are UNAVAILABLE */

struct pfs_grpc_conn;
struct pfs_grpc_stream;

struct pfs_grpc_request {
    struct pfs_grpc_stream *stream;
    void *method;        /* what find() returned */
    uint64_t timeout_ns; /* UINT64_MAX: none */
    const uint8_t *message;
    size_t len;
};

/* The callbacks and state that a server provides to all its connections. */
struct pfs_grpc_site {
    /* Write to the peer. Returns the number of bytes taken, which may be 0, or -1 if it is gone. */
    ssize_t (*send)(void *peer, const uint8_t *data, size_t len);
    /* The method at a path, or NULL. */
    void *(*find)(void *ctx, const char *path);
    /* Called when a whole request has arrived; `request` is borrowed. Either respond at once and
     * return NULL, or return a *tag*, any pointer that identifies the call, and respond later. */
    void *(*begin)(void *ctx, const struct pfs_grpc_request *request);
    /* Called when the stream of this tag has closed before the response. The stream must not be
     * used any more. */
    void (*abandon)(void *tag);
    void *ctx;
    unsigned n_streams; /* open streams; the connections update this count */
};

/* Create a connection. `site` is borrowed, and `peer` is passed to site->send. Errors:
 * PFS_ENOMEM. */
int pfs_grpc_conn_create(struct pfs_grpc_site *site, void *peer,
                         struct pfs_grpc_conn **out) PFS_MUST_USE;
/* Free the connection, and call site->abandon for each call that has no response yet. */
void pfs_grpc_conn_destroy(struct pfs_grpc_conn *conn);

/* Take bytes from the peer. Returns false if the connection has to be closed. */
bool pfs_grpc_conn_receive(struct pfs_grpc_conn *conn, const uint8_t *data, size_t len);
/* Send pending output. Returns false if the connection has to be closed. */
bool pfs_grpc_conn_send(struct pfs_grpc_conn *conn);
/* Whether the last pfs_grpc_conn_send() left output that the peer didn't accept. */
bool pfs_grpc_conn_is_blocked(const struct pfs_grpc_conn *conn);
/* Tell the peer that no further calls are accepted. */
void pfs_grpc_conn_go_away(struct pfs_grpc_conn *conn);

/* Answer a stream, which must not be used afterwards. With PFS_GRPC_OK this takes the contents of
 * `reply`, an encoded message; with another code it sends `why`, and reply may be NULL. */
void pfs_grpc_stream_answer(struct pfs_grpc_stream *stream, enum pfs_grpc_code code,
                            const char *why, struct pfs_buf *reply);

#endif
