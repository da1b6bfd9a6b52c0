/* Channels in a trunk, with both ends in one thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "base/clock.h"
#include "consensus/link/conn_impl.h"
#include "tests/lib/conn_pair.h"

#define CHANNELS   8
#define BULK_BYTES (UINT32_C(256) << 10)

static struct {
    struct conn_pair p;
    struct pfs_trunk *a, *b;
    struct pfs_conn *near[CHANNELS], *far[CHANNELS]; /* the ends of each channel, at a and at b */
    unsigned n_near, n_far, capacity;
    bool ignored[CHANNELS]; /* the far end isn't served */
    unsigned got[CHANNELS]; /* messages, there */
    uint64_t end_ms;
} w;

static void ready(void *ctx)
{
    (void)ctx;
}

static bool accept_channel(void *ctx, struct pfs_conn *conn, struct pfs_channel_watcher *out)
{
    (void)ctx;
    if (w.n_far == w.capacity)
        return false;
    w.far[w.n_far++] = conn;
    out->ready = ready;
    return true;
}

static void begin(struct pfs_tls *tls_a, struct pfs_tls *tls_b)
{
    const struct pfs_greeting own = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_CHANNELS};
    const struct pfs_greeting keeper = pair_safekeeper();
    const struct pfs_trunk_config config = {.accept = accept_channel};

    memset(&w, 0, sizeof(w));
    w.capacity = CHANNELS;
    w.end_ms = pfs_mono_ms() + 60000;
    pair_start(&w.p, tls_a, &own, tls_b, &keeper);
    pair_until(&w.p, PFS_CONN_OPEN);
    w.a = pfs_trunk_create(w.p.a, &config);
    w.b = pfs_trunk_create(w.p.b, &config);
}

static void end(void)
{
    for (unsigned i = 0; i < CHANNELS; i++)
        pfs_conn_free(w.near[i]); /* before their trunk, and the others after theirs */
    pfs_trunk_destroy(w.a, "the test is over");
    pfs_trunk_destroy(w.b, "the test is over");
    for (unsigned i = 0; i < CHANNELS; i++)
        pfs_conn_free(w.far[i]);
    pair_end(&w.p);
}

static void turn(void)
{
    struct pfs_segment_id whose;
    struct pfs_message m;

    assert_true(pfs_mono_ms() < w.end_ms);
    pfs_trunk_flush(w.a);
    pfs_trunk_flush(w.b);
    pair_turn(&w.p, false);
    pfs_trunk_receive(w.a);
    pfs_trunk_receive(w.b);
    for (unsigned i = 0; i < CHANNELS; i++) {
        if (w.near[i])
            pfs_conn_step(w.near[i], w.p.now_ms);
        if (!w.far[i] || w.ignored[i])
            continue;
        pfs_conn_step(w.far[i], w.p.now_ms);
        while (pfs_conn_next(w.far[i], &whose, &m))
            w.got[i]++;
    }
}

static void until(const struct pfs_conn *conn, enum pfs_conn_state state)
{
    while (pfs_conn_state(conn) != state)
        turn();
}

static struct pfs_conn *open_as(struct pfs_greeting own, enum pfs_conn_state state)
{
    struct pfs_conn **conn = &w.near[w.n_near++];

    assert_int_equal(pfs_trunk_open(w.a, &own, (struct pfs_channel_watcher){ready, NULL}, conn), 0);
    until(*conn, state);
    return *conn;
}

static void open_writers(unsigned n)
{
    while (n-- > 0)
        (void)open_as(pair_writer(), PFS_CONN_OPEN);
}

static void send_about(unsigned channel, const uint8_t volume[16], uint32_t len)
{
    static unsigned char data[PFS_MESSAGE_DATA_MAX];
    const struct pfs_message m = {.type = PFS_MSG_APPEND,
                                  .from = {1, 0},
                                  .to = {7, 70},
                                  .term = 1,
                                  .begin = 8,
                                  .end = 8 + (pfs_lsn)len,
                                  .data = len ? data : NULL,
                                  .data_len = len};
    struct pfs_segment_id whose = {.branch = 1};

    w.near[channel]->skip_compression = 1; /* not compressed, however busy this machine is */
    memcpy(whose.uuid, volume, 16);
    pfs_conn_send(w.near[channel], &whose, &m);
}

static void send_on(unsigned channel, uint32_t len)
{
    send_about(channel, pair_volume, len);
}

static void until_got(unsigned channel, unsigned n)
{
    while (w.got[channel] < n)
        turn();
}

static void assert_why(const struct pfs_conn *conn, const char *part)
{
    if (!strstr(pfs_conn_why(conn), part))
        fail_msg("'%s' lacks '%s'", pfs_conn_why(conn), part);
}

static void test_channel__one_that_is_not_read_holds_up_no_other(void **state)
{
    (void)state;
    begin(NULL, NULL);
    open_writers(2);
    w.ignored[0] = true;
    for (unsigned i = 0; i < 3; i++)
        send_on(0, PFS_MESSAGE_DATA_MAX);
    for (unsigned i = 0; i < 20; i++) {
        send_on(1, BULK_BYTES);
        until_got(1, i + 1);
    }
    assert_true(pfs_conn_queued(w.near[0]) >= 3 * PFS_MESSAGE_DATA_MAX - PFS_CHANNEL_WINDOW);
    w.ignored[0] = false;
    until_got(0, 3);
    assert_null(w.far[0]->in.data); /* at rest it has no buffers */
    assert_null(w.near[0]->out.data);
    end();
}

static void test_channel__a_heartbeat_overtakes_journal(void **state)
{
    unsigned char head[PFS_FRAME_HEADER + PFS_FRAME_DATA_MAX + PFS_FRAME_HEADER];
    const unsigned char *second = head + PFS_FRAME_HEADER + PFS_FRAME_DATA_MAX;

    (void)state;
    begin(NULL, NULL);
    open_writers(2);
    send_on(0, BULK_BYTES);
    send_on(1, 0);
    pfs_trunk_flush(w.a);
    while (recv(pfs_conn_fd(w.p.b), head, sizeof(head), MSG_PEEK) < (ssize_t)sizeof(head))
        assert_true(pfs_mono_ms() < w.end_ms);
    assert_int_equal(head[4], 1);
    assert_int_equal(second[4], 2);
    until_got(0, 1);
    until_got(1, 1);
    end();
}

static void test_channel__what_was_sent_arrives_before_the_end(void **state)
{
    (void)state;
    begin(NULL, NULL);
    open_writers(2);
    send_on(0, BULK_BYTES);
    send_on(0, 0);
    pfs_conn_free(w.near[0]);
    w.near[0] = NULL;
    until(w.far[0], PFS_CONN_CLOSED);
    assert_int_equal(w.got[0], 2);
    assert_why(w.far[0], "has closed the connection");
    assert_int_equal(pfs_trunk_channels(w.a), 1);
    assert_int_equal(pfs_trunk_channels(w.b), 1);
    send_on(1, 0);
    until_got(1, 1);
    end();
}

static void test_channel__each_has_its_own_check_of_rights(void **state)
{
    struct pfs_greeting other = pair_writer(), nested = pair_writer();
    struct pair_certs certs;
    struct pfs_tls *keeper, *writer;

    (void)state;
    pair_certs_begin(&certs);
    keeper = pair_tls_safekeeper(&certs, "sk", "127.0.0.1");
    writer = pair_tls_writer(&certs, "writer", PAIR_VOLUME);
    begin(writer, keeper);
    open_writers(2);
    memcpy(other.uuid, pair_other_volume, 16);
    assert_why(open_as(other, PFS_CONN_CLOSED), "no access to volume " PAIR_OTHER_VOLUME);
    assert_why(open_as(pair_safekeeper(), PFS_CONN_CLOSED), "doesn't allow this request");
    nested.want = PFS_WANT_CHANNELS;
    assert_why(open_as(nested, PFS_CONN_CLOSED), "it refuses");
    send_about(0, pair_other_volume, 0);
    until(w.far[0], PFS_CONN_CLOSED);
    assert_int_equal(w.got[0], 0);
    w.capacity = w.n_far;
    assert_why(open_as(pair_writer(), PFS_CONN_CLOSED), "refused a channel");
    send_on(1, BULK_BYTES);
    until_got(1, 1);
    end();
    pfs_tls_free(keeper);
    pfs_tls_free(writer);
    pair_certs_end(&certs);
}

/* Send a frame n times, past the trunk. That must end the trunk, and with it all channels. */
static void breaks_with(uint32_t id, uint32_t kind, uint32_t value, unsigned n, const char *why)
{
    static unsigned char frame[PFS_FRAME_HEADER + PFS_FRAME_DATA_MAX];
    const bool has_data = kind == PFS_FRAME_DATA && value <= PFS_FRAME_DATA_MAX;

    begin(NULL, NULL);
    open_writers(2);
    w.ignored[0] = true;
    pfs_frame_encode(id, kind, value, frame);
    while (n-- > 0)
        pfs_conn_queue(w.p.a, frame, PFS_FRAME_HEADER + (has_data ? value : 0));
    until(w.p.b, PFS_CONN_CLOSED);
    assert_why(w.p.b, why);
    pfs_trunk_destroy(w.b, pfs_conn_why(w.p.b));
    w.b = NULL;
    pfs_conn_step(w.far[1], w.p.now_ms);
    assert_int_equal(pfs_conn_state(w.far[1]), PFS_CONN_CLOSED);
    assert_why(w.far[1], why);
    end();
}

static void test_channel__bad_frames_end_the_trunk(void **state)
{
    (void)state;
    breaks_with(1, PFS_FRAME_OPEN, 0, 1, "opened a channel that it may not");
    breaks_with(1, 9, 1, 1, "makes no sense");
    breaks_with(1, PFS_FRAME_DATA, PFS_FRAME_DATA_MAX + 1, 1, "makes no sense");
    breaks_with(1, PFS_FRAME_CREDIT, 1000, 1, "gave credit for more");
    breaks_with(1, PFS_FRAME_DATA, PFS_FRAME_DATA_MAX, PFS_CHANNEL_WINDOW / PFS_FRAME_DATA_MAX,
                "than it had credit for");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_channel__one_that_is_not_read_holds_up_no_other),
        cmocka_unit_test(test_channel__a_heartbeat_overtakes_journal),
        cmocka_unit_test(test_channel__what_was_sent_arrives_before_the_end),
        cmocka_unit_test(test_channel__each_has_its_own_check_of_rights),
        cmocka_unit_test(test_channel__bad_frames_end_the_trunk),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
