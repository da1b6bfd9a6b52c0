/* Any bytes from a client of the gRPC server, after HTTP/2's preface. The first byte says in how
 * large pieces they arrive and replies are taken. A request that decodes is sent back, at once or
 * after the next request; in the end each was answered or abandoned, and only once. */
#include <assert.h>
#include <nghttp2/nghttp2.h>
#include <string.h>

#include "apps/csi/csi_driver.h"
#include "base/bytes.h"
#include "net/grpc_conn.h"
#include "net/grpc_message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct server {
    size_t space_left; /* what the client takes before it blocks */
    struct pfs_grpc_stream *waiting;
    struct pfs_buf reply; /* for that stream */
};

static ssize_t take(void *peer, const uint8_t *data, size_t len)
{
    struct server *s = peer;

    (void)data;
    len = pfs_min64(len, s->space_left);
    s->space_left -= len;
    return (ssize_t)len;
}

static void *find(void *ctx, const char *path)
{
    (void)ctx;
    if (strstr(path, "Create"))
        return (void *)&csi__v1__create_volume_request__descriptor;
    return strstr(path, "Node") ? (void *)&csi__v1__node_publish_volume_request__descriptor : NULL;
}

static void answer(struct server *s)
{
    if (s->waiting)
        pfs_grpc_stream_answer(s->waiting, PFS_GRPC_OK, "", &s->reply);
    s->waiting = NULL;
}

static void *begin(void *ctx, const struct pfs_grpc_request *request)
{
    struct server *s = ctx;
    ProtobufCMessage *message;
    size_t len;

    assert(request->len <= PFS_GRPC_REQUEST_MAX);
    answer(s);
    if (pfs_grpc_message_decode(request->method, request->message, request->len, &message)) {
        pfs_grpc_stream_answer(request->stream, PFS_GRPC_INVALID_ARGUMENT, pfs_err_message(), NULL);
        return NULL;
    }
    len = protobuf_c_message_get_packed_size(message);
    if (len > 0)
        protobuf_c_message_pack(message, pfs_buf_extend(&s->reply, len));
    pfs_grpc_message_free(message);
    s->waiting = request->stream;
    return s;
}

static void abandon(void *tag)
{
    struct server *s = tag;

    assert(s->waiting);
    s->waiting = NULL;
    s->reply.len = 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct server s = {0};
    struct pfs_grpc_site site = {take, find, begin, abandon, .ctx = &s};
    const size_t piece = size ? 1u + data[0] : 1;
    struct pfs_grpc_conn *conn;
    bool open;

    pfs_buf_init(&s.reply, PFS_GRPC_REPLY_MAX);
    if (pfs_grpc_conn_create(&site, &s, &conn))
        return 0;
    open = pfs_grpc_conn_receive(conn, (const uint8_t *)NGHTTP2_CLIENT_MAGIC,
                                 NGHTTP2_CLIENT_MAGIC_LEN);
    for (size_t at = 1; open && at < size; at += piece) {
        s.space_left = piece;
        open = pfs_grpc_conn_receive(conn, data + at, pfs_min64(piece, size - at)) &&
               pfs_grpc_conn_send(conn);
        assert(site.n_streams <= PFS_GRPC_STREAMS_MAX);
    }
    if (open && piece % 2) {
        answer(&s);
        pfs_grpc_conn_go_away(conn);
        s.space_left = SIZE_MAX;
        (void)pfs_grpc_conn_send(conn);
    }
    pfs_grpc_conn_destroy(conn);
    assert(!s.waiting && site.n_streams == 0);
    pfs_buf_release(&s.reply);
    return 0;
}
