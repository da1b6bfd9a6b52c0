/* Connections without TLS: messages in any pieces, both ways, bounds, times, and garbage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "consensus/link/conn_greeting.h"
#include "tests/lib/conn_pair.h"
#include "tests/lib/consensus_sample.h"

static const struct pfs_segment_id whose_other = {.branch = 1};

static struct pfs_segment_id whose(void)
{
    struct pfs_segment_id id = {.branch = 3};

    memcpy(id.uuid, pair_volume, 16);
    return id;
}

/* An APPEND of that many bytes, which stay the caller's. */
static struct pfs_message append(const void *data, uint32_t len)
{
    struct pfs_message m = sample_message(PFS_MSG_APPEND);

    m.data = data;
    m.data_len = len;
    m.end = m.begin + len;
    return m;
}

static void start_open(struct conn_pair *p)
{
    const struct pfs_greeting a = pair_writer(), b = pair_safekeeper();

    pair_start(p, NULL, &a, NULL, &b);
    pair_until(p, PFS_CONN_OPEN);
}

static void test_conn__greets(void **state)
{
    struct conn_pair p;

    (void)state;
    start_open(&p);
    assert_int_equal(pfs_conn_greeting(p.a)->role, PFS_ROLE_SAFEKEEPER);
    assert_int_equal(pfs_conn_greeting(p.a)->node.id, 7);
    assert_int_equal(pfs_conn_greeting(p.a)->node.incarnation, 70);
    assert_int_equal(pfs_conn_greeting(p.b)->role, PFS_ROLE_WRITER);
    assert_memory_equal(pfs_conn_greeting(p.b)->uuid, pair_volume, 16);
    assert_string_equal(pfs_conn_peer(p.a), p.address);
    assert_true(pfs_rights_allow(pfs_conn_rights(p.b), PFS_MAY_OWN, pair_other_volume, 0));
    assert_int_equal(pfs_conn_events(p.a), EPOLLIN);
    assert_int_equal(pfs_conn_events(p.b), EPOLLIN);
    pair_end(&p);
}

/* All types, and what they hold arrives. */
static void test_conn__messages_arrive(void **state)
{
    const struct pfs_segment_id id = whose();
    uint64_t in, out, in_b, out_b;
    struct conn_pair p;

    (void)state;
    start_open(&p);
    for (unsigned type = 1; type < PFS_MSG_LIMIT; type++) {
        struct pfs_message m = sample_message(type);

        pfs_conn_send(p.a, &id, &m);
    }
    for (int i = 0; i < 1000 && p.n < PFS_MSG_LIMIT - 1; i++)
        pair_turn(&p, true);
    assert_int_equal(p.n, PFS_MSG_LIMIT - 1);
    assert_int_equal(p.whose.branch, 3);
    assert_int_equal(p.last.type, PFS_MSG_LIMIT - 1);
    pfs_conn_counted(p.a, &in, &out);
    pfs_conn_counted(p.b, &in_b, &out_b);
    assert_int_equal(in, out_b);
    assert_int_equal(out, in_b);
    assert_int_equal(in, PFS_GREETING_BYTES);
    pair_end(&p);
}

static void fill(unsigned char *data, size_t len, unsigned seed)
{
    for (size_t i = 0; i < len; i++)
        data[i] = (unsigned char)((i + seed) * 2654435761u >> 13);
}

/* Sizes around every limit there is, so many that the socket's buffer is full again and again. */
static void test_conn__sizes(void **state)
{
    static const uint32_t sizes[] = {1,
                                     8,
                                     4000,
                                     8192,
                                     16000,
                                     16384,
                                     65536,
                                     262144,
                                     262145,
                                     524288,
                                     1000000,
                                     3 << 20,
                                     PFS_MESSAGE_DATA_MAX};
    const unsigned n = sizeof(sizes) / sizeof(sizes[0]);
    const struct pfs_segment_id id = whose();
    unsigned char *data = malloc(PFS_MESSAGE_DATA_MAX), *want = malloc(PFS_MESSAGE_DATA_MAX);
    unsigned sent = 0, got = 0;
    struct conn_pair p;

    (void)state;
    start_open(&p);
    for (int turn = 0; turn < 100000 && got < 3 * n; turn++) {
        struct pfs_message m;

        if (sent < 3 * n && pfs_conn_queued(p.a) < PFS_CONN_QUEUE_MAX) {
            fill(data, sizes[sent % n], sent);
            m = append(data, sizes[sent % n]);
            pfs_conn_send(p.a, &id, &m);
            sent++;
        }
        pair_turn(&p, false);
        while (pfs_conn_next(p.b, &p.whose, &m)) {
            fill(want, sizes[got % n], got);
            assert_int_equal(m.data_len, sizes[got % n]);
            assert_memory_equal(m.data, want, m.data_len);
            got++;
        }
    }
    assert_int_equal(got, 3 * n);
    assert_int_equal(pfs_conn_queued(p.a), 0);
    free(data);
    free(want);
    pair_end(&p);
}

/* Who connects is told how much is queued; nothing is lost when the other side reads at last. */
static void test_conn__slow_reader(void **state)
{
    const struct pfs_segment_id id = whose();
    unsigned char *data = calloc(1, 1 << 20);
    struct pfs_message m = append(data, 1 << 20);
    struct conn_pair p;
    unsigned sent = 0;

    (void)state;
    start_open(&p);
    while (pfs_conn_queued(p.a) < PFS_CONN_QUEUE_MAX) {
        pfs_conn_send(p.a, &id, &m);
        sent++;
        assert_true(sent < 1000);
    }
    assert_true(pfs_conn_queued(p.a) < PFS_CONN_QUEUE_MAX + (1 << 20) + PFS_WIRE_HEAD_MAX);
    assert_true(pfs_conn_events(p.a) & EPOLLOUT);
    for (int i = 0; i < 10000 && p.n < sent; i++)
        pair_turn(&p, true);
    assert_int_equal(p.n, sent);
    assert_int_equal(pfs_conn_queued(p.a), 0);
    assert_false(pfs_conn_events(p.a) & EPOLLOUT);
    free(data);
    pair_end(&p);
}

/* Who asks and doesn't take the answers is not listened to. */
static void test_conn__who_does_not_read_is_not_read(void **state)
{
    const struct pfs_segment_id id = whose();
    unsigned char *data = calloc(1, PFS_MESSAGE_DATA_MAX);
    struct pfs_message ask = sample_message(PFS_MSG_READ), answer = sample_message(PFS_MSG_DATA);
    unsigned asked = 0, answered = 0;
    struct conn_pair p;

    (void)state;
    answer.data = data;
    answer.data_len = PFS_MESSAGE_DATA_MAX;
    answer.end = answer.begin + answer.data_len;
    start_open(&p);
    for (int i = 0; i < 3000; i++) {
        struct pfs_message m;

        pfs_conn_send(p.a, &id, &ask);
        asked++;
        pfs_conn_step(p.b, p.now_ms);
        while (pfs_conn_next(p.b, &p.whose, &m)) {
            pfs_conn_send(p.b, &p.whose, &answer);
            answered++;
        }
        assert_true(pfs_conn_queued(p.b) < PFS_CONN_QUEUE_MAX + PFS_MESSAGE_DATA_MAX + 10000);
    }
    assert_true(answered < asked / 10);
    assert_false(pfs_conn_events(p.b) & EPOLLIN);
    assert_true(pfs_conn_events(p.b) & EPOLLOUT);
    /* Now it reads, and everything is answered. */
    for (unsigned got = 0, i = 0; got < 50; i++) {
        struct pfs_message m;

        assert_true(i < 100000);
        pair_turn(&p, false);
        while (pfs_conn_next(p.b, &p.whose, &m)) {
            pfs_conn_send(p.b, &p.whose, &answer);
            answered++;
        }
        while (pfs_conn_next(p.a, &p.whose, &m)) {
            assert_int_equal(m.data_len, PFS_MESSAGE_DATA_MAX);
            got++;
        }
    }
    free(data);
    pair_end(&p);
}

/* What is answered while messages are gone through goes out at the end of that, all of it; else at
 * once. */
static void test_conn__answers_go_together(void **state)
{
    const struct pfs_segment_id id = whose();
    struct pfs_message hello = sample_message(PFS_MSG_HELLO), m;
    unsigned answered = 0, got = 0;
    struct conn_pair p;

    (void)state;
    start_open(&p);
    for (int i = 0; i < 10; i++)
        pfs_conn_send(p.a, &id, &hello);
    assert_int_equal(pfs_conn_queued(p.a), 0);
    for (int i = 0; i < 1000 && answered < 10; i++) {
        pair_turn(&p, false);
        while (pfs_conn_next(p.b, &p.whose, &m)) {
            struct pfs_message answer = sample_message(PFS_MSG_WELCOME);

            pfs_conn_send(p.b, &p.whose, &answer);
            assert_true(pfs_conn_queued(p.b) > 0);
            answered++;
        }
        assert_int_equal(pfs_conn_queued(p.b), 0);
    }
    assert_int_equal(answered, 10);
    for (int i = 0; i < 1000 && got < answered; i++) {
        pair_turn(&p, false);
        while (pfs_conn_next(p.a, &p.whose, &m))
            got++;
    }
    assert_int_equal(got, answered);
    pair_end(&p);
}

/* --- bare sockets ----------------------------------------------------------------------------- */

static void greeting_bytes(unsigned char buf[PFS_GREETING_BYTES])
{
    const struct pfs_greeting g = pair_writer();

    pfs_greeting_encode(&g, PFS_CONN_WELCOME, buf);
}

static void put(struct conn_pair *p, const void *data, size_t len)
{
    assert_int_equal(send(p->raw, data, len, MSG_NOSIGNAL), len);
}

static void start_raw_open(struct conn_pair *p)
{
    unsigned char bytes[PFS_GREETING_BYTES];

    pair_start_raw_a(p, NULL);
    greeting_bytes(bytes);
    put(p, bytes, sizeof(bytes));
    pair_until(p, PFS_CONN_OPEN);
    assert_int_equal(recv(p->raw, bytes, sizeof(bytes), MSG_WAITALL), sizeof(bytes));
}

static void assert_why(struct pfs_conn *c, const char *part)
{
    if (!strstr(pfs_conn_why(c), part))
        fail_msg("'%s' has no '%s'", pfs_conn_why(c), part);
    assert_int_equal(pfs_conn_events(c), 0);
}

/* Byte by byte, greeting and messages. */
static void test_conn__single_bytes(void **state)
{
    const struct pfs_segment_id id = whose();
    struct pfs_message m = sample_message(PFS_MSG_APPEND);
    unsigned char bytes[PFS_GREETING_BYTES + PFS_WIRE_HEAD_MAX + 4096];
    size_t len = PFS_GREETING_BYTES;
    struct conn_pair p;

    (void)state;
    pair_start_raw_a(&p, NULL);
    greeting_bytes(bytes);
    len += pfs_wire_encode(&m, &id, bytes + len);
    memcpy(bytes + len, m.data, m.data_len);
    len += m.data_len;
    for (size_t i = 0; i < len; i++) {
        assert_int_equal(p.n, 0);
        assert_int_equal(pfs_conn_state(p.b),
                         i < PFS_GREETING_BYTES ? PFS_CONN_CONNECTING : PFS_CONN_OPEN);
        put(&p, bytes + i, 1);
        pair_turn(&p, true);
    }
    assert_int_equal(p.n, 1);
    pair_end(&p);
}

/* Before the greeting was found right no byte behind it is read. */
static void test_conn__reads_no_more_than_a_greeting(void **state)
{
    unsigned char bytes[4096] = {0};
    struct conn_pair p;
    uint64_t in, out;
    int left = 0;

    (void)state;
    pair_start_raw_a(&p, NULL);
    put(&p, bytes, sizeof(bytes));
    pair_until(&p, PFS_CONN_CLOSED);
    assert_why(p.b, "it didn't send a pagefs greeting");
    pfs_conn_counted(p.b, &in, &out);
    assert_int_equal(in, PFS_GREETING_BYTES);
    assert_int_equal(out, 0);
    left = (int)recv(pfs_conn_fd(p.b), bytes, sizeof(bytes), MSG_PEEK | MSG_DONTWAIT);
    assert_int_equal(left, sizeof(bytes) - PFS_GREETING_BYTES);
    pair_end(&p);
}

static void refused(size_t at, unsigned char value, bool mend, const char *why)
{
    unsigned char bytes[PFS_GREETING_BYTES];
    struct conn_pair p;

    pair_start_raw_a(&p, NULL);
    greeting_bytes(bytes);
    bytes[at] = value;
    if (mend)
        pfs_put64(bytes, pfs_checksum(bytes + 8, PFS_GREETING_BYTES - 8));
    put(&p, bytes, sizeof(bytes));
    pair_until(&p, PFS_CONN_CLOSED);
    assert_why(p.b, why);
    pair_end(&p);
}

static void test_conn__wrong_greetings(void **state)
{
    (void)state;
    refused(9, 'x', true, "it didn't send a pagefs greeting");
    refused(16, 5, true, "it speaks protocol version 5, and this program version 4");
    refused(16, 5, false, "version 5");
    refused(30, 1, false, "damaged");
    refused(0, 1, false, "damaged");
    refused(17, 0, true, "makes no sense");
    refused(17, 6, true, "makes no sense");
    refused(18, 5, true, "makes no sense");
    refused(19, 4, true, "makes no sense");
    refused(22, 1, true, "makes no sense");
    refused(63, 1, true, "makes no sense");
    refused(17, PFS_ROLE_TOOL, true, "wants more than a report");
    refused(18, PFS_WANT_CALLS, true, "this is a safekeeper");
}

/* The one who connects is told, too. */
static void test_conn__wrong_version_is_answered(void **state)
{
    unsigned char bytes[PFS_GREETING_BYTES];
    const struct pfs_greeting own = pair_writer(), other = pair_safekeeper();
    struct pfs_greeting older = pair_safekeeper();
    struct conn_pair p;

    (void)state;
    pair_start_raw_a(&p, NULL);
    greeting_bytes(bytes);
    bytes[16] = 9;
    put(&p, bytes, sizeof(bytes));
    pair_until(&p, PFS_CONN_CLOSED);
    assert_int_equal(recv(p.raw, bytes, sizeof(bytes), MSG_WAITALL), sizeof(bytes));
    assert_int_equal(bytes[16], PFS_GREETING_VERSION);
    assert_int_equal(bytes[19], PFS_CONN_NO_VERSION);
    pair_end(&p);

    for (unsigned why = 1; why < PFS_CONN_REFUSAL_LIMIT; why++) {
        pair_start_raw_b(&p, NULL, &own);
        pfs_greeting_encode(&other, why, bytes);
        put(&p, bytes, sizeof(bytes));
        pair_until(&p, PFS_CONN_CLOSED);
        assert_why(p.a, "it refuses");
        pair_end(&p);
    }
    pair_start_raw_b(&p, NULL, &own);
    greeting_bytes(bytes);
    put(&p, bytes, sizeof(bytes));
    pair_until(&p, PFS_CONN_CLOSED);
    assert_why(p.a, "not a safekeeper");
    pair_end(&p);

    pair_start_raw_b(&p, NULL, &own);
    older.version = PFS_GREETING_OLDEST;
    pfs_greeting_encode(&older, PFS_CONN_NO_VERSION, bytes);
    put(&p, bytes, sizeof(bytes));
    pair_until(&p, PFS_CONN_CLOSED);
    assert_why(p.a, "it doesn't speak protocol version 4: update that pagefs-safekeeper");
    pair_end(&p);
}

static void test_conn__times(void **state)
{
    const struct pfs_greeting own = pair_writer();
    unsigned char bytes[PFS_GREETING_BYTES];
    struct conn_pair p;

    (void)state;
    pair_start_raw_a(&p, NULL);
    greeting_bytes(bytes);
    put(&p, bytes, sizeof(bytes) - 1);
    pair_turn(&p, false);
    p.now_ms += PFS_CONN_GREETING_MS - 1;
    pair_turn(&p, false);
    assert_int_equal(pfs_conn_state(p.b), PFS_CONN_CONNECTING);
    p.now_ms++;
    pair_turn(&p, false);
    assert_int_equal(pfs_conn_state(p.b), PFS_CONN_CLOSED);
    assert_why(p.b, "no greeting within 10 s");
    pair_end(&p);

    pair_start_raw_b(&p, NULL, &own);
    pair_turn(&p, false);
    p.now_ms += PFS_CONN_GREETING_MS;
    pair_turn(&p, false);
    assert_int_equal(pfs_conn_state(p.a), PFS_CONN_CLOSED);
    assert_why(p.a, "no greeting within 10 s");
    pair_end(&p);

    /* Once it is open, there is no limit. */
    start_raw_open(&p);
    p.now_ms += 100 * PFS_CONN_GREETING_MS;
    pair_turn(&p, false);
    assert_int_equal(pfs_conn_state(p.b), PFS_CONN_OPEN);
    pair_end(&p);
}

static void ends_with(const void *data, size_t len, const char *why)
{
    struct conn_pair p;

    start_raw_open(&p);
    put(&p, data, len);
    for (int i = 0; i < 1000 && pfs_conn_state(p.b) != PFS_CONN_CLOSED; i++)
        pair_turn(&p, true);
    assert_int_equal(p.n, 0);
    assert_why(p.b, why);
    pair_end(&p);
}

static void test_conn__garbage(void **state)
{
    struct pfs_segment_id id = whose();
    struct pfs_message m = sample_message(PFS_MSG_APPEND);
    unsigned char bytes[PFS_WIRE_HEAD_MAX + 4096];
    size_t len = pfs_wire_encode(&m, &id, bytes);

    (void)state;
    memcpy(bytes + len, m.data, m.data_len);
    ends_with("GET / HTTP/1.1\r\nHost: somewhere.example\r\nAccept: */*\r\n\r\n"
              "and so on, so that it has the length of a header",
              100, "isn't a message of pagefs");
    bytes[len] ^= 1;
    ends_with(bytes, len + m.data_len, "journal in a message was damaged");
    bytes[len] ^= 1;
    bytes[70] ^= 1;
    ends_with(bytes, len + m.data_len, "damaged in transit");
    bytes[70] ^= 1;
    pfs_put32(bytes + 20, PFS_MESSAGE_DATA_MAX + 1);
    ends_with(bytes, PFS_WIRE_HEADER, "no valid message is this long");
    pfs_put32(bytes + 20, UINT32_MAX);
    ends_with(bytes, PFS_WIRE_HEADER, "no valid message is this long");
    bytes[16] = 2;
    ends_with(bytes, PFS_WIRE_HEADER, "version 2");
    len = pfs_wire_encode(&m, &whose_other, bytes);
    memcpy(bytes + len, m.data, m.data_len);
    ends_with(bytes, len + m.data_len, "a volume other than");
}

/* 4 MiB are announced, 100 bytes come, and then the end. */
static void test_conn__ends_in_a_message(void **state)
{
    const struct pfs_segment_id id = whose();
    unsigned char bytes[PFS_WIRE_HEAD_MAX + 200] = {0}, *data = calloc(1, PFS_MESSAGE_DATA_MAX);
    struct pfs_message m = append(data, PFS_MESSAGE_DATA_MAX);
    size_t len = pfs_wire_encode(&m, &id, bytes);
    struct conn_pair p;

    (void)state;
    start_raw_open(&p);
    put(&p, bytes, len + 100);
    for (int i = 0; i < 3; i++)
        pair_turn(&p, true);
    assert_int_equal(pfs_conn_state(p.b), PFS_CONN_OPEN);
    assert_int_equal(p.n, 0);
    shutdown(p.raw, SHUT_WR);
    pair_until(&p, PFS_CONN_CLOSED);
    assert_why(p.b, "has closed the connection");
    free(data);
    pair_end(&p);
}

/* What came whole before the end is taken. */
static void test_conn__messages_before_the_end(void **state)
{
    const struct pfs_segment_id id = whose();
    struct pfs_message m = sample_message(PFS_MSG_HELLO), got;
    unsigned char bytes[3 * PFS_WIRE_HEAD_MAX];
    size_t len = 0;
    struct conn_pair p;

    (void)state;
    start_raw_open(&p);
    for (int i = 0; i < 3; i++)
        len += pfs_wire_encode(&m, &id, bytes + len);
    put(&p, bytes, len - 1);
    shutdown(p.raw, SHUT_WR);
    for (int i = 0; i < 5; i++)
        pair_turn(&p, false);
    assert_int_equal(pfs_conn_state(p.b), PFS_CONN_OPEN);
    assert_true(pfs_conn_next(p.b, &p.whose, &got));
    assert_true(pfs_conn_next(p.b, &p.whose, &got));
    assert_false(pfs_conn_next(p.b, &p.whose, &got));
    pair_until(&p, PFS_CONN_CLOSED);
    assert_why(p.b, "has closed the connection");
    pair_end(&p);
}

static void test_conn__nobody_listens(void **state)
{
    const struct pfs_greeting own = pair_writer();
    struct conn_pair p, q;

    (void)state;
    pair_listen(&p, "127.0.0.1");
    pair_listen(&q, "127.0.0.1");
    close(p.listen_fd);
    if (pfs_conn_connect(p.address, NULL, &own, &q.a) == 0) {
        pair_until(&q, PFS_CONN_CLOSED);
        assert_why(q.a, "refused");
    }
    assert_int_equal(pfs_conn_connect("nowhere", NULL, &own, &p.a), PFS_EINVAL);
    assert_int_equal(pfs_conn_connect("nowhere.invalid:1", NULL, &own, &p.a), PFS_ENOENT);
    pair_end(&q);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_conn__greets),
        cmocka_unit_test(test_conn__messages_arrive),
        cmocka_unit_test(test_conn__sizes),
        cmocka_unit_test(test_conn__slow_reader),
        cmocka_unit_test(test_conn__who_does_not_read_is_not_read),
        cmocka_unit_test(test_conn__answers_go_together),
        cmocka_unit_test(test_conn__single_bytes),
        cmocka_unit_test(test_conn__reads_no_more_than_a_greeting),
        cmocka_unit_test(test_conn__wrong_greetings),
        cmocka_unit_test(test_conn__wrong_version_is_answered),
        cmocka_unit_test(test_conn__times),
        cmocka_unit_test(test_conn__garbage),
        cmocka_unit_test(test_conn__ends_in_a_message),
        cmocka_unit_test(test_conn__messages_before_the_end),
        cmocka_unit_test(test_conn__nobody_listens),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
