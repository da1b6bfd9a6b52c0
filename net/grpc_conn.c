#include "net/grpc_conn.h"

#include <assert.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/percent_code.h"
#include "base/textfile.h"

#define PREFIX_BYTES 5
#define WHY_MAX      2048 /* encoded; some clients accept only 8 KiB of headers */
#define CONTENT_TYPE "application/grpc"

struct pfs_grpc_stream {
    LIST_ENTRY(pfs_grpc_stream) link;
    struct pfs_grpc_conn *conn;
    int32_t id;
    enum { HEADERS, BODY, RUNNING, ANSWERED } state;

    char path[128];
    bool is_post, is_grpc, bad_timeout;
    uint64_t timeout_ns;
    void *method, *tag;
    struct pfs_buf request, reply;
    size_t sent; /* of the reply and its prefix */
};

struct pfs_grpc_conn {
    struct pfs_grpc_site *site;
    void *peer;
    nghttp2_session *session;
    LIST_HEAD(stream_list, pfs_grpc_stream) streams;
    bool blocked, broken;
};

/* --- answers ---------------------------------------------------------------------------------- */

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
                        strlen(value), NGHTTP2_NV_FLAG_NONE};
}

/* Spaces are encoded, too, since a header's value may not begin or end with one. */
static bool is_plain_in_message(unsigned char c)
{
    return c > ' ' && c <= '~' && c != '%';
}

static ssize_t read_reply(nghttp2_session *session, int32_t id, uint8_t *out, size_t capacity,
                          uint32_t *flags, nghttp2_data_source *source, void *ctx)
{
    struct pfs_grpc_stream *s = source->ptr;
    const size_t len = s->reply.len;
    const uint8_t prefix[PREFIX_BYTES] = {0, len >> 24, len >> 16, len >> 8, len};
    const nghttp2_nv status = header("grpc-status", "0");
    size_t n = 0;

    (void)ctx;
    while (n < capacity && s->sent < PREFIX_BYTES)
        out[n++] = prefix[s->sent++];
    if (n < capacity && len > 0) {
        const size_t at = s->sent - PREFIX_BYTES, more = pfs_min64(capacity - n, len - at);

        memcpy(out + n, s->reply.data + at, more);
        s->sent += more;
        n += more;
    }
    if (s->sent < PREFIX_BYTES + len)
        return (ssize_t)n;
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    return nghttp2_submit_trailer(session, id, &status, 1) ? NGHTTP2_ERR_CALLBACK_FAILURE
                                                           : (ssize_t)n;
}

static void respond(struct pfs_grpc_stream *s, const char *http_status, enum pfs_grpc_code code,
                    const char *why)
{
    const nghttp2_data_provider body = {.source.ptr = s, .read_callback = read_reply};
    char number[12], encoded[WHY_MAX];
    nghttp2_nv headers[4] = {header(":status", http_status), header("content-type", CONTENT_TYPE)};

    assert(s->state != ANSWERED);
    s->state = ANSWERED;
    if (code) {
        snprintf(number, sizeof(number), "%d", (int)code);
        (void)pfs_percent_encode(why, is_plain_in_message, encoded, sizeof(encoded));
        headers[2] = header("grpc-status", number);
        headers[3] = header("grpc-message", encoded);
    }
    if (nghttp2_submit_response(s->conn->session, s->id, headers, code ? 4 : 2,
                                code ? NULL : &body))
        s->conn->broken = true;
}

void pfs_grpc_stream_answer(struct pfs_grpc_stream *s, enum pfs_grpc_code code, const char *why,
                            struct pfs_buf *reply)
{
    if (code == PFS_GRPC_OK) {
        s->reply = *reply;
        pfs_buf_init(reply, reply->max);
    }
    respond(s, "200", code, why);
}

static void refuse(struct pfs_grpc_stream *s, int code)
{
    respond(s, "200", code, pfs_err_message());
}

/* --- requests --------------------------------------------------------------------------------- */

/* Up to eight digits and a unit. */
static bool parse_timeout(const char *text, uint64_t *ns)
{
    static const char units[] = "numSMH";
    static const uint64_t unit_ns[] = {
        1, 1000, 1000000, PFS_NS_PER_S, 60 * PFS_NS_PER_S, 3600 * PFS_NS_PER_S};
    const size_t digits = strspn(text, "0123456789");
    const char *unit = text[digits] ? strchr(units, text[digits]) : NULL;

    if (digits < 1 || digits > 8 || !unit || text[digits + 1])
        return false;
    if (__builtin_mul_overflow(strtoull(text, NULL, 10), unit_ns[unit - units], ns))
        *ns = UINT64_MAX;
    return true;
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct pfs_grpc_conn *conn = ctx;
    struct pfs_grpc_stream *s;

    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    if (conn->site->n_streams >= PFS_GRPC_CALLS_MAX || !(s = calloc(1, sizeof(*s))))
        return nghttp2_submit_rst_stream(session, 0, frame->hd.stream_id, NGHTTP2_REFUSED_STREAM)
                   ? NGHTTP2_ERR_CALLBACK_FAILURE
                   : 0;
    s->conn = conn;
    s->id = frame->hd.stream_id;
    s->timeout_ns = UINT64_MAX;
    pfs_buf_init(&s->request, PREFIX_BYTES + PFS_GRPC_REQUEST_MAX);
    LIST_INSERT_HEAD(&conn->streams, s, link);
    conn->site->n_streams++;
    return nghttp2_session_set_stream_user_data(session, s->id, s) ? NGHTTP2_ERR_CALLBACK_FAILURE
                                                                   : 0;
}

/* nghttp2 ends names and values with a '\0'. */
static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *raw_name,
                     size_t name_len, const uint8_t *raw_value, size_t len, uint8_t flags,
                     void *ctx)
{
    struct pfs_grpc_stream *s = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    const char *name = (const char *)raw_name, *value = (const char *)raw_value;

    (void)flags;
    (void)ctx;
    if (!s || s->state != HEADERS || strlen(name) != name_len || strlen(value) != len)
        return 0;
    if (strcmp(name, ":path") == 0)
        snprintf(s->path, sizeof(s->path), "%s", value);
    else if (strcmp(name, ":method") == 0)
        s->is_post = strcmp(value, "POST") == 0;
    else if (strcmp(name, "content-type") == 0)
        s->is_grpc = strncmp(value, CONTENT_TYPE, strlen(CONTENT_TYPE)) == 0;
    else if (strcmp(name, "grpc-timeout") == 0)
        s->bad_timeout = !parse_timeout(value, &s->timeout_ns);
    return 0;
}

/* This doesn't wait for the body: the client of an unknown streaming method may never end it. */
static void end_headers(struct pfs_grpc_stream *s)
{
    const struct pfs_grpc_site *site = s->conn->site;

    s->state = BODY;
    if (!s->is_post || !s->is_grpc)
        respond(s, s->is_post ? "415" : "405", PFS_GRPC_INTERNAL, "this server speaks only gRPC");
    else if (s->bad_timeout)
        refuse(s, pfs_grpc_fail(PFS_GRPC_INTERNAL, "grpc-timeout is malformed"));
    else if (!(s->method = site->find(site->ctx, s->path)))
        refuse(s, pfs_grpc_fail(PFS_GRPC_UNIMPLEMENTED, "%s isn't served here", s->path));
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t len, void *ctx)
{
    struct pfs_grpc_stream *s = nghttp2_session_get_stream_user_data(session, id);

    (void)flags;
    (void)ctx;
    if (s && s->state == BODY && pfs_buf_add(&s->request, data, len))
        refuse(s, pfs_grpc_fail(PFS_GRPC_RESOURCE_EXHAUSTED, "a request may have %d KiB at most",
                                PFS_GRPC_REQUEST_MAX >> 10));
    return 0;
}

static void end_body(struct pfs_grpc_stream *s)
{
    const struct pfs_grpc_site *site = s->conn->site;
    const uint8_t *p = s->request.data;
    const size_t len = s->request.len - PREFIX_BYTES;

    if (s->request.len < PREFIX_BYTES ||
        ((size_t)p[1] << 24 | (size_t)p[2] << 16 | (size_t)p[3] << 8 | p[4]) != len) {
        refuse(s, pfs_grpc_fail(PFS_GRPC_INTERNAL, "a request must be one whole message"));
    } else if (p[0]) {
        refuse(s, pfs_grpc_fail(PFS_GRPC_UNIMPLEMENTED, "a request must not be compressed"));
    } else {
        s->state = RUNNING;
        s->tag = site->begin(site->ctx, &(struct pfs_grpc_request){s, s->method, s->timeout_ns,
                                                                   p + PREFIX_BYTES, len});
        assert(s->state == (s->tag ? RUNNING : ANSWERED));
    }
    pfs_textfile_wipe(&s->request);
}

static bool is_last(const nghttp2_frame *frame)
{
    return (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
           (frame->hd.flags & NGHTTP2_FLAG_END_STREAM);
}

static int on_frame_received(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct pfs_grpc_stream *s = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

    (void)ctx;
    if (s && s->state == HEADERS && frame->hd.type == NGHTTP2_HEADERS)
        end_headers(s);
    if (s && s->state == BODY && is_last(frame))
        end_body(s);
    return 0;
}

/* After an early answer, the client needn't send the rest of its request. */
static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    const int32_t id = frame->hd.stream_id;

    (void)ctx;
    if (is_last(frame) && nghttp2_session_get_stream_remote_close(session, id) == 0 &&
        nghttp2_submit_rst_stream(session, 0, id, NGHTTP2_NO_ERROR))
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    return 0;
}

static void drop_stream(struct pfs_grpc_stream *s)
{
    if (s->state == RUNNING)
        s->conn->site->abandon(s->tag);
    s->conn->site->n_streams--;
    LIST_REMOVE(s, link);
    pfs_textfile_wipe(&s->request);
    pfs_buf_release(&s->reply);
    free(s);
}

static int on_stream_closed(nghttp2_session *session, int32_t id, uint32_t error, void *ctx)
{
    struct pfs_grpc_stream *s = nghttp2_session_get_stream_user_data(session, id);

    (void)error;
    (void)ctx;
    if (s) {
        (void)nghttp2_session_set_stream_user_data(session, id, NULL);
        drop_stream(s);
    }
    return 0;
}

/* --- the connection --------------------------------------------------------------------------- */

static ssize_t on_send(nghttp2_session *session, const uint8_t *data, size_t len, int flags,
                       void *ctx)
{
    struct pfs_grpc_conn *conn = ctx;
    const ssize_t n = conn->site->send(conn->peer, data, len);

    (void)session;
    (void)flags;
    conn->blocked = n == 0;
    return n < 0 ? NGHTTP2_ERR_CALLBACK_FAILURE : n == 0 ? NGHTTP2_ERR_WOULDBLOCK : n;
}

static bool open_session(struct pfs_grpc_conn *conn)
{
    const nghttp2_settings_entry streams = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
                                            PFS_GRPC_STREAMS_MAX};
    nghttp2_session_callbacks *calls = NULL;
    nghttp2_option *options = NULL;
    bool good = nghttp2_session_callbacks_new(&calls) == 0 && nghttp2_option_new(&options) == 0;

    if (good) {
        nghttp2_session_callbacks_set_send_callback(calls, on_send);
        nghttp2_session_callbacks_set_on_begin_headers_callback(calls, on_begin_headers);
        nghttp2_session_callbacks_set_on_header_callback(calls, on_header);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_data);
        nghttp2_session_callbacks_set_on_frame_recv_callback(calls, on_frame_received);
        nghttp2_session_callbacks_set_on_frame_send_callback(calls, on_frame_sent);
        nghttp2_session_callbacks_set_on_stream_close_callback(calls, on_stream_closed);
        /* Many clients send the socket's path as :authority, which HTTP's rules forbid. */
        nghttp2_option_set_no_http_messaging(options, 1);
        nghttp2_option_set_no_closed_streams(options, 1);
        good = nghttp2_session_server_new2(&conn->session, calls, conn, options) == 0;
    }
    nghttp2_option_del(options);
    nghttp2_session_callbacks_del(calls);
    return good && nghttp2_submit_settings(conn->session, 0, &streams, 1) == 0;
}

int pfs_grpc_conn_create(struct pfs_grpc_site *site, void *peer, struct pfs_grpc_conn **out)
{
    struct pfs_grpc_conn *conn = calloc(1, sizeof(*conn));

    if (!conn)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    conn->site = site;
    conn->peer = peer;
    if (!open_session(conn)) {
        pfs_grpc_conn_destroy(conn);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *out = conn;
    return 0;
}

void pfs_grpc_conn_destroy(struct pfs_grpc_conn *conn)
{
    nghttp2_session_del(conn->session);
    for (struct pfs_grpc_stream *s = LIST_FIRST(&conn->streams), *next; s; s = next) {
        next = LIST_NEXT(s, link);
        drop_stream(s);
    }
    free(conn);
}

bool pfs_grpc_conn_receive(struct pfs_grpc_conn *conn, const uint8_t *data, size_t len)
{
    return nghttp2_session_mem_recv(conn->session, data, len) >= 0;
}

bool pfs_grpc_conn_send(struct pfs_grpc_conn *conn)
{
    conn->blocked = false;
    return !conn->broken && nghttp2_session_send(conn->session) == 0 &&
           (nghttp2_session_want_read(conn->session) || nghttp2_session_want_write(conn->session));
}

bool pfs_grpc_conn_is_blocked(const struct pfs_grpc_conn *conn)
{
    return conn->blocked;
}

void pfs_grpc_conn_go_away(struct pfs_grpc_conn *conn)
{
    const int32_t last = nghttp2_session_get_last_proc_stream_id(conn->session);

    if (nghttp2_submit_goaway(conn->session, 0, last, NGHTTP2_NO_ERROR, NULL, 0))
        conn->broken = true;
}
