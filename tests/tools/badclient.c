/* A client that a pageserver has accepted, and that then behaves badly:
 *
 *     badclient HOST:PORT nonsense    well-formed messages with random calls: each must be answered
 *     badclient HOST:PORT garbage     bytes that are no message: the connection must be closed
 *     badclient HOST:PORT oversized   a message that announces 2 GiB: likewise
 *     badclient HOST:PORT deaf        asks for gigabytes, says "ready", and never reads
 *     badclient HOST:PORT slow        the same, but reads 100 bytes a second
 *     badclient HOST:PORT late        says "ready", calls when its input ends, prints the error */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "consensus/link/conn.h"
#include "fs/serve/calls.h"

static struct pfs_conn *conn;
static struct pfs_segment_id whose = {.branch = 1};

static void __attribute__((noreturn)) die(const char *why)
{
    fprintf(stderr, "badclient: %s\n", why);
    exit(1);
}

static void step(void)
{
    struct pollfd fd = {.fd = pfs_conn_fd(conn), .events = (short)pfs_conn_events(conn)};

    if (pfs_conn_state(conn) == PFS_CONN_CLOSED)
        die(pfs_conn_why(conn));
    (void)poll(&fd, 1, 1000);
    pfs_conn_step(conn, pfs_mono_ms());
}

static void connect_to(const char *address)
{
    struct pfs_greeting own = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_CALLS};

    memcpy(own.uuid, whose.uuid, 16);
    pfs_conn_free(conn);
    if (pfs_conn_connect(address, NULL, &own, &conn))
        die(pfs_err_message());
    while (pfs_conn_state(conn) != PFS_CONN_OPEN)
        step();
    memcpy(whose.uuid, pfs_conn_greeting(conn)->uuid, 16);
}

static struct pfs_message message_of(const struct pfs_call *call)
{
    static unsigned char bytes[PFS_CALL_BYTES];

    pfs_call_encode(call, bytes);
    return (struct pfs_message){.type = PFS_MSG_CALL,
                                .from = {.id = 1},
                                .to = {.id = 1},
                                .term = 1,
                                .data = bytes,
                                .data_len = sizeof(bytes)};
}

static int ask(const struct pfs_call *call, struct pfs_answer *answer)
{
    struct pfs_message m = message_of(call), none;
    struct pfs_segment_id from;

    if (pfs_conn_next(conn, &from, &none))
        die("an answer without a call");
    pfs_conn_send(conn, &whose, &m);
    while (!pfs_conn_next(conn, &from, &m))
        step();
    return pfs_answer_read(m.data, m.data_len, answer);
}

static pfs_lsn ask_end(void)
{
    const struct pfs_call call = {.kind = PFS_CALL_STATE, .lsn = PFS_LSN_MAX};
    struct pfs_served_state state;
    struct pfs_answer answer;

    if (ask(&call, &answer) || pfs_served_state_read(&answer, &state))
        die(pfs_err_message());
    return state.end;
}

static uint64_t odd_number(pfs_lsn end)
{
    const uint64_t some[] = {0, 1, 2, 3, 256, 257, end, end - 1, UINT32_MAX, INT64_MAX, UINT64_MAX};

    return some[(size_t)random() % (sizeof(some) / sizeof(*some))];
}

static struct pfs_key odd_key(pfs_lsn end)
{
    return (struct pfs_key){
        .type = (uint8_t)(random() % 9), .a = odd_number(end), .b = odd_number(end)};
}

/* Calls for the future wait for it for a while, so there are only few of them. */
static void send_nonsense(void)
{
    const pfs_lsn end = ask_end();
    struct pfs_answer answer;

    for (int i = 0; i < 3000; i++) {
        const struct pfs_call call = {.kind = (enum pfs_call_kind)(i % (PFS_CALL_LIMIT + 1)),
                                      .count = (uint32_t)odd_number(end),
                                      .lsn_from = odd_number(end),
                                      .lsn = i < 10   ? INT64_MAX
                                             : i < 20 ? UINT64_MAX
                                                      : pfs_min64(odd_number(end), end),
                                      .from = odd_key(end),
                                      .to = odd_key(end)};

        whose.branch = i < 20 || random() % 8 ? 1 : (uint32_t)odd_number(end);
        if (!pfs_call_watches(&call))
            (void)ask(&call, &answer);
    }
    /* These come last, since no other call may follow them. */
    for (int i = 0; i < 100; i++) {
        const struct pfs_call call = {.kind = PFS_CALL_REQUEST,
                                      .count =
                                          PFS_REQUEST_WATCH | (i % 2 ? PFS_REQUEST_CHANGES : 0),
                                      .lsn_from = odd_number(end),
                                      .lsn = odd_number(end),
                                      .from.a = (uint64_t)i % 3};

        whose.branch = (uint32_t)odd_number(end);
        (void)ask(&call, &answer);
    }
}

static void send_no_message(bool oversized)
{
    const struct pfs_call call = {.kind = PFS_CALL_VOLUME};
    const struct pfs_message m = message_of(&call);
    struct pollfd fd = {.fd = pfs_conn_fd(conn), .events = POLLIN};
    unsigned char head[PFS_WIRE_HEAD_MAX];
    const size_t len = pfs_wire_encode(&m, &whose, head);

    if (oversized)
        pfs_put32(head + 20, INT32_MAX);
    else
        memset(head, 'x', len);
    if (write(fd.fd, head, len) < 0 || poll(&fd, 1, 60000) != 1 || read(fd.fd, head, 1) > 0)
        die("the connection is still open");
}

static void say_ready(void)
{
    puts("ready");
    fflush(stdout);
}

static void ask_too_much(size_t bytes_a_second)
{
    const struct pfs_call call = {.kind = PFS_CALL_PAGES,
                                  .count = 128,
                                  .lsn = ask_end(),
                                  .from = {.type = PFS_KEY_PAGE, .a = 2}};
    struct pfs_segment_id from;
    struct pfs_answer answer;
    struct pfs_message m;
    char bytes[100];

    if (ask(&call, &answer) || answer.end - answer.at < 1 << 20 || pfs_conn_next(conn, &from, &m))
        die("the branch's first file must have a MiB");
    m = message_of(&call);
    for (int i = 0; i < 4000; i++)
        pfs_conn_send(conn, &whose, &m);
    say_ready();
    for (int s = 0; s < 900; s++) {
        (void)!read(pfs_conn_fd(conn), bytes, bytes_a_second);
        (void)poll(NULL, 0, 1000);
    }
}

static void call_late(void)
{
    const struct pfs_call call = {.kind = PFS_CALL_REQUEST};
    struct pfs_answer answer;

    say_ready();
    (void)getchar();
    puts(ask(&call, &answer) ? pfs_err_message() : "no error");
}

int main(int argc, char **argv)
{
    if (argc != 3)
        die("usage: badclient HOST:PORT nonsense|garbage|oversized|deaf|slow|late");
    connect_to(argv[1]); /* to learn which volume it has */
    connect_to(argv[1]);
    if (strcmp(argv[2], "nonsense") == 0)
        send_nonsense();
    else if (strcmp(argv[2], "garbage") == 0 || strcmp(argv[2], "oversized") == 0)
        send_no_message(*argv[2] == 'o');
    else if (strcmp(argv[2], "late") == 0)
        call_late();
    else
        ask_too_much(strcmp(argv[2], "slow") == 0 ? 100 : 0);
    pfs_conn_free(conn);
    return 0;
}
