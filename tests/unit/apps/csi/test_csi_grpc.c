/* The gRPC server, against nghttp2's client. Requests and replies are a Pair, whose key tells the
 * one handler what to do. */
#include <nghttp2/nghttp2.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "apps/csi/csi_driver.h"
#include "base/cancel.h"
#include "base/log.h"
#include "net/grpc_conn.h"
#include "net/grpc_message.h"
#include "net/grpc_server.h"

#define NAP_US 50000

static struct sockaddr_un address = {.sun_family = AF_UNIX};
static struct pfs_grpc_server *server;
static atomic_int n_waiting, n_canceled;
static atomic_bool released;

/* --- the server ------------------------------------------------------------------------------- */

/* It notices that it was canceled, but a stubborn one stays until it is released. */
static int wait_for_release(bool stubborn)
{
    int err = 0;

    n_waiting++;
    while (!released && !(err = pfs_cancel_sleep(NAP_US * 1000)))
        continue;
    n_canceled += err != 0;
    while (stubborn && !released)
        usleep(NAP_US);
    n_waiting--;
    return err;
}

static int handle(void *ctx, struct pfs_grpc_call *call, const void *message)
{
    const Csi__V1__Pair *request = message;
    Csi__V1__Pair reply = CSI__V1__PAIR__INIT;
    const size_t len = strtoul(request->value, NULL, 10);
    int err;

    (void)ctx;
    if (strcmp(request->key, "fail") == 0)
        return pfs_fail(PFS_ENOENT, "%s", request->value);
    if (strcmp(request->key, "long") != 0) {
        if (*request->value && (err = pfs_grpc_guard(call, "volume %s", request->value)))
            return err;
        return *request->key ? wait_for_release(strcmp(request->key, "stubborn") == 0) : 0;
    }
    reply.value = calloc(1, len + 1);
    for (size_t i = 0; i < len; i++)
        reply.value[i] = (char)('a' + i % 23);
    err = pfs_grpc_reply(call, &reply.base);
    free(reply.value);
    return err;
}

static const struct pfs_grpc_method methods[] = {
    {"/test/Do", &csi__v1__pair__descriptor, .run = handle}, {0}};
static const struct pfs_grpc_service service = {methods, NULL};

static int start(void **state)
{
    (void)state;
    n_canceled = 0;
    released = false;
    return pfs_grpc_server_start(address.sun_path, &service, 1, &server);
}

static int stop(void **state)
{
    (void)state;
    released = true;
    return !server || pfs_grpc_server_stop(server, 60000) ? 0 : -1;
}

static void await(const atomic_int *count, int n)
{
    while (*count != n)
        usleep(1000);
}

/* --- the client ------------------------------------------------------------------------------- */

struct client {
    int fd, pongs;
    nghttp2_session *session;
};

struct call {
    const char *path, *authority, *timeout; /* or NULL */
    struct pfs_buf body, reply;
    size_t sent;
    int32_t id;
    int code;
    uint32_t reset;
    bool ended;
    char why[4096];
};

static ssize_t on_send(nghttp2_session *s, const uint8_t *data, size_t len, int flags, void *ctx)
{
    (void)s, (void)flags;
    (void)send(((struct client *)ctx)->fd, data, len, MSG_NOSIGNAL);
    return (ssize_t)len;
}

static int on_header(nghttp2_session *s, const nghttp2_frame *frame, const uint8_t *name, size_t n,
                     const uint8_t *value, size_t len, uint8_t flags, void *ctx)
{
    struct call *call = nghttp2_session_get_stream_user_data(s, frame->hd.stream_id);

    (void)n, (void)len, (void)flags, (void)ctx;
    if (strcmp((const char *)name, "grpc-status") == 0)
        call->code = atoi((const char *)value);
    if (strcmp((const char *)name, "grpc-message") == 0)
        snprintf(call->why, sizeof(call->why), "%s", value);
    return 0;
}

static int on_data(nghttp2_session *s, uint8_t flags, int32_t id, const uint8_t *data, size_t len,
                   void *ctx)
{
    (void)flags, (void)ctx;
    return pfs_buf_add(&((struct call *)nghttp2_session_get_stream_user_data(s, id))->reply, data,
                       len);
}

static int on_frame(nghttp2_session *s, const nghttp2_frame *frame, void *ctx)
{
    (void)s;
    ((struct client *)ctx)->pongs += frame->hd.type == NGHTTP2_PING;
    return 0;
}

static int on_close(nghttp2_session *s, int32_t id, uint32_t error, void *ctx)
{
    struct call *call = nghttp2_session_get_stream_user_data(s, id);

    (void)ctx;
    call->ended = true;
    call->reset = error;
    return 0;
}

static void dial(struct client *c)
{
    nghttp2_session_callbacks *calls;

    *c = (struct client){.fd = socket(AF_UNIX, SOCK_STREAM, 0)};
    assert_int_equal(connect(c->fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(nghttp2_session_callbacks_new(&calls), 0);
    nghttp2_session_callbacks_set_send_callback(calls, on_send);
    nghttp2_session_callbacks_set_on_header_callback(calls, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(calls, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(calls, on_close);
    assert_int_equal(nghttp2_session_client_new(&c->session, calls, c), 0);
    nghttp2_session_callbacks_del(calls);
    assert_int_equal(nghttp2_submit_settings(c->session, 0, NULL, 0), 0);
}

static void hang_up(struct client *c)
{
    nghttp2_session_del(c->session);
    close(c->fd);
}

static void exchange(struct client *c)
{
    uint8_t data[65536];
    ssize_t n;

    assert_int_equal(nghttp2_session_send(c->session), 0);
    n = recv(c->fd, data, sizeof(data), 0);
    assert_true(n > 0);
    assert_int_equal(nghttp2_session_mem_recv(c->session, data, (size_t)n), n);
}

static ssize_t read_body(nghttp2_session *s, int32_t id, uint8_t *out, size_t capacity,
                         uint32_t *flags, nghttp2_data_source *source, void *ctx)
{
    struct call *call = source->ptr;
    const size_t left = call->body.len - call->sent, n = capacity < left ? capacity : left;

    (void)s, (void)id, (void)ctx;
    memcpy(out, call->body.data + call->sent, n);
    call->sent += n;
    *flags = n == left ? NGHTTP2_DATA_FLAG_EOF : 0;
    return (ssize_t)n;
}

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

static void encode(struct call *call, const char *key, const char *value)
{
    Csi__V1__Pair pair = CSI__V1__PAIR__INIT;
    uint8_t *p;
    size_t len;

    pair.key = (char *)key;
    pair.value = (char *)value;
    len = csi__v1__pair__get_packed_size(&pair);
    pfs_buf_init(&call->body, SIZE_MAX / 2);
    pfs_buf_init(&call->reply, SIZE_MAX / 2);
    p = pfs_buf_extend(&call->body, 5 + len);
    memcpy(p, (uint8_t[]){0, len >> 24, len >> 16, len >> 8, len}, 5);
    csi__v1__pair__pack(&pair, p + 5);
}

static void submit(struct client *c, struct call *call)
{
    const nghttp2_nv headers[] = {header(":method", "POST"),
                                  header(":scheme", "http"),
                                  header(":path", call->path ? call->path : "/test/Do"),
                                  header(":authority", call->authority ? call->authority : "x"),
                                  header("content-type", "application/grpc"),
                                  header("grpc-timeout", call->timeout ? call->timeout : "9H")};

    call->code = -1;
    call->id = nghttp2_submit_request(c->session, NULL, headers, 6,
                                      &(nghttp2_data_provider){{.ptr = call}, read_body}, call);
    assert_int_equal(nghttp2_session_send(c->session), 0);
}

static void begin(struct client *c, struct call *call, const char *key, const char *value)
{
    encode(call, key, value);
    submit(c, call);
}

static void forget(struct call *call)
{
    pfs_buf_release(&call->body);
    pfs_buf_release(&call->reply);
}

static int finish(struct client *c, struct call *call)
{
    while (!call->ended)
        exchange(c);
    forget(call);
    return call->code;
}

/* On a connection of its own. */
static int ask(struct call *call, const char *key, const char *value)
{
    struct client c;

    dial(&c);
    begin(&c, call, key, value);
    finish(&c, call);
    hang_up(&c);
    return call->code;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_csi_grpc__accepts_any_authority(void **state)
{
    static const char *const names[] = {"localhost", "/var/lib/csi.sock", "%2Frun%2Fcsi.sock", ""};

    (void)state;
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
        assert_int_equal(ask(&(struct call){.authority = names[i]}, "", ""), PFS_GRPC_OK);
}

static void test_csi_grpc__errors_have_a_code_and_a_message(void **state)
{
    struct call call = {0};

    (void)state;
    assert_int_equal(ask(&call, "fail", " 5% of caf\xc3\xa9 "), PFS_GRPC_NOT_FOUND);
    assert_string_equal(call.why, "%205%25%20of%20caf%C3%A9%20");
    assert_int_equal(ask(&(struct call){.path = "/test/Not"}, "", ""), PFS_GRPC_UNIMPLEMENTED);
    assert_int_equal(ask(&(struct call){.timeout = "5"}, "", ""), PFS_GRPC_INTERNAL);
    assert_int_equal(ask(&(struct call){.timeout = "99999999H"}, "", ""), PFS_GRPC_OK);
}

static void test_csi_grpc__refuses_bad_messages_and_goes_on(void **state)
{
    static const struct {
        size_t at;
        uint8_t byte;
        int code;
    } cases[] = {{0, 1, PFS_GRPC_UNIMPLEMENTED},     /* compressed */
                 {4, 99, PFS_GRPC_INTERNAL},         /* longer than what follows */
                 {6, 99, PFS_GRPC_INVALID_ARGUMENT}, /* so is the string */
                 {8, 0, PFS_GRPC_INVALID_ARGUMENT},  /* a NUL in it */
                 {8, 'x', PFS_GRPC_OK}};
    char *huge = calloc(2, PFS_GRPC_REQUEST_MAX);
    struct call call = {0};
    struct client c;

    (void)state;
    dial(&c);
    begin(&c, &call, "", memset(huge, 'x', 2 * PFS_GRPC_REQUEST_MAX - 1));
    assert_int_equal(finish(&c, &call), PFS_GRPC_RESOURCE_EXHAUSTED);
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        call = (struct call){0};
        encode(&call, "", "abc");
        call.body.data[cases[i].at] = cases[i].byte;
        submit(&c, &call);
        assert_int_equal(finish(&c, &call), cases[i].code);
    }
    hang_up(&c);
    free(huge);
}

static void test_csi_grpc__finds_a_nul_in_a_map(void **state)
{
    const ProtobufCMessageDescriptor *type = &csi__v1__node_publish_volume_request__descriptor;
    uint8_t bytes[] = {8 << 3 | 2, 5, 1 << 3 | 2, 3, 'a', 'b', 'c'};
    ProtobufCMessage *message;

    (void)state;
    assert_int_equal(pfs_grpc_message_decode(type, bytes, sizeof(bytes), &message), 0);
    pfs_grpc_message_free(message);
    bytes[5] = 0;
    assert_int_equal(pfs_grpc_message_decode(type, bytes, sizeof(bytes), &message), PFS_EINVAL);
}

/* First HTTP/2's window is the limit, then the socket's buffer. */
static void test_csi_grpc__an_unread_reply_holds_up_nobody(void **state)
{
    const nghttp2_settings_entry wide = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 1 << 30};

    (void)state;
    for (int round = 0; round < 2; round++) {
        struct call call = {0};
        Csi__V1__Pair *reply;
        struct client c;
        size_t i = 0;

        dial(&c);
        if (round == 1) {
            assert_int_equal(nghttp2_submit_settings(c.session, 0, &wide, 1), 0);
            assert_int_equal(nghttp2_session_set_local_window_size(c.session, 0, 0, 1 << 30), 0);
        }
        begin(&c, &call, "long", "2000000");
        while (call.reply.len == 0)
            exchange(&c);
        assert_int_equal(ask(&(struct call){0}, "", ""), PFS_GRPC_OK);
        while (!call.ended)
            exchange(&c);
        reply = csi__v1__pair__unpack(NULL, call.reply.len - 5, call.reply.data + 5);
        while (reply->value[i] == (char)('a' + i % 23))
            i++;
        assert_int_equal(i, 2000000);
        assert_int_equal(finish(&c, &call), PFS_GRPC_OK);
        csi__v1__pair__free_unpacked(reply, NULL);
        hang_up(&c);
    }
}

static void test_csi_grpc__a_slow_call_holds_up_only_its_volume(void **state)
{
    struct call slow = {0}, same = {0}, other = {0};
    struct client c;

    (void)state;
    dial(&c);
    begin(&c, &slow, "wait", "a");
    await(&n_waiting, 1);
    begin(&c, &same, "", "a");
    begin(&c, &other, "", "b");
    assert_int_equal(finish(&c, &same), PFS_GRPC_ABORTED);
    assert_int_equal(finish(&c, &other), PFS_GRPC_OK);
    assert_int_equal(nghttp2_submit_ping(c.session, 0, NULL), 0);
    while (c.pongs == 0)
        exchange(&c);
    released = true;
    assert_int_equal(finish(&c, &slow), PFS_GRPC_OK);
    assert_int_equal(ask(&(struct call){0}, "", "a"), PFS_GRPC_OK);
    hang_up(&c);
}

static void test_csi_grpc__the_guard_outlasts_the_deadline(void **state)
{
    (void)state;
    assert_int_equal(ask(&(struct call){.timeout = "1m"}, "stubborn", "a"),
                     PFS_GRPC_DEADLINE_EXCEEDED);
    await(&n_canceled, 1);
    assert_int_equal(ask(&(struct call){0}, "", "a"), PFS_GRPC_ABORTED);
}

static void test_csi_grpc__reset_hang_up_and_stop_cancel(void **state)
{
    struct call calls[3] = {{0}};
    struct client c, d;

    (void)state;
    dial(&c);
    dial(&d);
    for (int i = 0; i < 3; i++)
        begin(i == 1 ? &d : &c, &calls[i], "wait", "");
    await(&n_waiting, 3);
    assert_int_equal(nghttp2_submit_rst_stream(c.session, 0, calls[0].id, NGHTTP2_CANCEL), 0);
    assert_int_equal(nghttp2_session_send(c.session), 0);
    await(&n_canceled, 1);
    hang_up(&d);
    await(&n_canceled, 2);
    assert_true(pfs_grpc_server_stop(server, 60000));
    server = NULL;
    assert_int_equal(finish(&c, &calls[2]), PFS_GRPC_UNAVAILABLE);
    assert_int_equal(access(address.sun_path, F_OK), -1);
    forget(&calls[0]);
    forget(&calls[1]);
    hang_up(&c);
}

/* Open streams are bounded, and so are handlers whose streams are gone. */
static void test_csi_grpc__calls_are_bounded(void **state)
{
    enum { EACH = 64, CLIENTS = PFS_GRPC_CALLS_MAX / EACH };
    struct call *calls = calloc(PFS_GRPC_CALLS_MAX, sizeof(*calls)), more = {0};
    struct client clients[CLIENTS];

    (void)state;
    for (int i = 0; i < PFS_GRPC_CALLS_MAX; i++) {
        if (i % EACH == 0)
            dial(&clients[i / EACH]);
        begin(&clients[i / EACH], &calls[i], "stubborn", "");
        forget(&calls[i]);
    }
    await(&n_waiting, PFS_GRPC_CALLS_MAX);
    ask(&more, "", "");
    assert_int_equal(more.reset, NGHTTP2_REFUSED_STREAM);
    for (int i = 0; i < CLIENTS; i++)
        hang_up(&clients[i]);
    await(&n_canceled, PFS_GRPC_CALLS_MAX);
    assert_int_equal(ask(&(struct call){0}, "", ""), PFS_GRPC_UNAVAILABLE);
    free(calls);
}

static void test_csi_grpc__replaces_only_a_dead_socket(void **state)
{
    const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    struct pfs_grpc_server *second;
    struct stat st;

    assert_int_equal(stat(address.sun_path, &st), 0);
    assert_int_equal(st.st_mode, S_IFSOCK | 0660);
    assert_int_equal(pfs_grpc_server_start(address.sun_path, &service, 1, &second), PFS_EBUSY);
    assert_int_equal(stop(state), 0);
    server = NULL;
    assert_int_equal(mknod(address.sun_path, S_IFREG | 0600, 0), 0);
    assert_int_equal(start(state), PFS_EEXIST);
    assert_int_equal(unlink(address.sun_path), 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    close(fd);
    assert_int_equal(start(state), 0);
    assert_int_equal(ask(&(struct call){0}, "", ""), PFS_GRPC_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_csi_grpc__##name, start, stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(accepts_any_authority),
        TEST(errors_have_a_code_and_a_message),
        TEST(refuses_bad_messages_and_goes_on),
        TEST(finds_a_nul_in_a_map),
        TEST(an_unread_reply_holds_up_nobody),
        TEST(a_slow_call_holds_up_only_its_volume),
        TEST(the_guard_outlasts_the_deadline),
        TEST(reset_hang_up_and_stop_cancel),
        TEST(calls_are_bounded),
        TEST(replaces_only_a_dead_socket),
    };
    char dir[] = "/tmp/pagefs-grpc.XXXXXX";
    int failed;

    if (!mkdtemp(dir))
        return 1;
    snprintf(address.sun_path, sizeof(address.sun_path), "%s/socket", dir);
    pfs_log_set_level(PFS_LOG_ERROR);
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    rmdir(dir);
    return failed;
}
