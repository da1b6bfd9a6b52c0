/* A set of links, against peers in the same thread. The set's clock moves only when a test moves
 * it, so nothing depends on how fast the machine is. */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "consensus/link/links.h"
#include "net/address.h"
#include "tests/lib/conn_pair.h"
#include "tests/lib/held_port.h"

#define PEERS       2
#define PATIENCE_MS 60000 /* of the real clock */

/* --- the name server -------------------------------------------------------------------------- */

static atomic_bool name_server_hangs;

/* "two.example" is 127.0.0.2, and then 127.0.0.1. */
int getaddrinfo(const char *restrict host, const char *restrict port,
                const struct addrinfo *restrict hints, struct addrinfo **restrict list)
{
    __typeof__(getaddrinfo) *real;
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");

    memcpy(&real, &symbol, sizeof(real));
    if (strcmp(host, "two.example") != 0 || hints->ai_flags & AI_NUMERICHOST)
        return real(host, port, hints, list);
    while (name_server_hangs)
        (void)poll(NULL, 0, 1);
    if (real("127.0.0.2", port, hints, list))
        abort();
    return real("127.0.0.1", port, hints, &(*list)->ai_next);
}

/* --- a set and its peers ---------------------------------------------------------------------- */

struct peer {
    char address[64];
    int held_fd, listen_fd;
    struct pfs_conn *conn;
    bool silent; /* it accepts, and sends nothing */
};

struct world {
    struct pfs_poller poller;
    struct pfs_links links;
    struct peer peers[PEERS];
    uint64_t now_ms, due_ms, end_ms;
    unsigned opened, closed, messages;
};

static void changed(void *ctx, struct pfs_link *link)
{
    struct world *w = ctx;

    w->opened += link->open;
    w->closed += !link->open;
}

static void receive(void *ctx, struct pfs_link *link, const struct pfs_segment_id *whose,
                    struct pfs_message *m)
{
    (void)whose;
    assert_true(link->open && m->type == PFS_MSG_HELLO);
    ((struct world *)ctx)->messages++;
}

static void start(struct peer *p)
{
    assert_int_equal(pfs_address_listen(p->address, &p->listen_fd), 0);
}

static void stop(struct peer *p)
{
    if (p->listen_fd >= 0)
        close(p->listen_fd);
    pfs_conn_free(p->conn);
    p->listen_fd = -1;
    p->conn = NULL;
}

static void send_hello(struct peer *p)
{
    const struct pfs_message m = {.type = PFS_MSG_HELLO, .from = {1, 0}, .to = {2, 2}};
    struct pfs_segment_id whose = {.branch = 1};

    memcpy(whose.uuid, pair_volume, 16);
    pfs_conn_send(p->conn, &whose, &m);
}

/* Peer i is node i + 1. */
static void serve_peer(struct world *w, unsigned i)
{
    struct peer *p = &w->peers[i];
    struct pfs_greeting own = pair_safekeeper();
    const int fd = p->listen_fd < 0 ? -1 : accept4(p->listen_fd, NULL, NULL, SOCK_NONBLOCK);

    own.node.id = i + 1;
    if (fd >= 0) {
        pfs_conn_free(p->conn);
        assert_int_equal(pfs_conn_accept(fd, NULL, &own, &p->conn), 0);
    }
    if (p->conn && !p->silent)
        pfs_conn_step(p->conn, 1);
}

static void turn(struct world *w)
{
    void *tags[PFS_POLLER_EVENTS];
    int n;

    assert_true(pfs_mono_ms() < w->end_ms);
    for (unsigned i = 0; i < PEERS; i++)
        serve_peer(w, i);
    n = pfs_poller_wait(&w->poller, 1, tags);
    for (int i = 0; i < n; i++)
        pfs_links_serve(&w->links, tags[i], w->now_ms);
    do
        w->due_ms = pfs_links_settle(&w->links, w->now_ms);
    while (w->due_ms <= w->now_ms);
}

static void until_open(struct world *w, const struct pfs_link *link)
{
    while (!link->open)
        turn(w);
}

/* Returns the pause before the next attempt. */
static uint64_t until_closed(struct world *w, const struct pfs_link *link)
{
    do
        turn(w);
    while (link->conn);
    return w->due_ms - w->now_ms;
}

static int setup(void **state)
{
    struct world *w = calloc(1, sizeof(*w));

    assert_int_equal(pfs_poller_init(&w->poller), 0);
    w->links.config = (struct pfs_links_config){.mod = "test",
                                                .poller = &w->poller,
                                                .own = pair_writer(),
                                                .pause_max_ms = PFS_LINKS_PAUSE_MAX_MS,
                                                .link_bytes = sizeof(struct pfs_link),
                                                .changed = changed,
                                                .receive = receive,
                                                .ctx = w};
    for (struct peer *p = w->peers; p < w->peers + PEERS; p++) {
        p->held_fd = hold_port(p->address);
        p->listen_fd = -1;
    }
    w->now_ms = 1000;
    w->end_ms = pfs_mono_ms() + PATIENCE_MS;
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;

    pfs_links_release(&w->links);
    pfs_poller_release(&w->poller);
    for (struct peer *p = w->peers; p < w->peers + PEERS; p++) {
        stop(p);
        close(p->held_fd);
    }
    free(w);
    return 0;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_links__a_refused_port_is_tried_ever_more_rarely(void **state)
{
    static const uint64_t most_ms[] = {50, 100, 200, 400, 800, 1600, 3200, 5000, 5000};
    struct world *w = *state;
    const struct pfs_link *link = pfs_links_want(&w->links, w->peers[0].address);

    for (unsigned i = 0; i < 80; i++) {
        const uint64_t pause_ms = until_closed(w, link), most = most_ms[i < 8 ? i : 8];

        assert_in_range(pause_ms, most / 2, most);
        w->now_ms = w->due_ms;
    }
    assert_string_equal(link->why, "Connection refused");
    assert_int_equal(w->opened + w->closed, 0);
}

static void test_links__a_silent_peer_is_given_up(void **state)
{
    struct world *w = *state;
    const struct pfs_link *link = pfs_links_want(&w->links, w->peers[0].address);
    uint64_t in, out = 0;

    w->peers[0].silent = true;
    start(&w->peers[0]);
    for (; !w->peers[0].conn || out == 0; pfs_link_counted(link, &in, &out))
        turn(w);
    assert_string_equal(pfs_link_state(link), "connecting");
    assert_int_equal(w->due_ms, w->now_ms + PFS_CONN_GREETING_MS);
    w->now_ms = w->due_ms;
    assert_in_range(until_closed(w, link), 25, 50);
    assert_string_equal(link->why, "no greeting within 10 s");
    assert_int_equal(w->opened + w->closed, 0);
}

/* The name server doesn't hold up other links, and the name's first address refuses. */
static void test_links__a_slow_name_with_two_addresses(void **state)
{
    struct world *w = *state;
    const char *port = strchr(w->peers[0].address, ':') + 1;
    struct sockaddr_in first = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(port))};
    const int refusing_fd = socket(AF_INET, SOCK_STREAM, 0);
    const struct pfs_link *link;
    char name[64];

    first.sin_addr.s_addr = inet_addr("127.0.0.2");
    assert_int_equal(bind(refusing_fd, (struct sockaddr *)&first, sizeof(first)), 0);
    snprintf(name, sizeof(name), "two.example:%s", port);
    start(&w->peers[0]);
    start(&w->peers[1]);
    name_server_hangs = true;
    link = pfs_links_want(&w->links, name);
    until_open(w, pfs_links_want(&w->links, w->peers[1].address));
    assert_null(link->conn);
    name_server_hangs = false;
    for (; !link->conn; turn(w))
        w->now_ms = w->due_ms;
    until_open(w, link);
    assert_int_equal(link->node.id, 1);
    close(refusing_fd);
}

static void test_links__a_peer_that_returns_is_found(void **state)
{
    struct world *w = *state;
    const struct pfs_link *link = pfs_links_want(&w->links, w->peers[0].address);

    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < 5; i++, w->now_ms = w->due_ms)
            until_closed(w, link);
        start(&w->peers[0]);
        until_open(w, link);
        assert_int_equal(w->due_ms, UINT64_MAX); /* an open link needs no wake-up */
        assert_ptr_equal(pfs_links_to(&w->links, link->node), link);
        if (round == 0)
            w->now_ms += 1000;
        else
            for (send_hello(&w->peers[0]); w->messages == 0;)
                turn(w);
        stop(&w->peers[0]);
        assert_in_range(until_closed(w, link), 25, 50);
        assert_null(pfs_links_to(&w->links, link->node));
        assert_int_equal(w->opened, round + 1);
        assert_int_equal(w->closed, round + 1);
    }
}

static void test_links__a_peer_that_hangs_up_at_once_is_not_flooded(void **state)
{
    struct world *w = *state;
    const struct pfs_link *link = pfs_links_want(&w->links, w->peers[0].address);

    for (uint64_t most_ms = 50; most_ms <= 800; most_ms *= 2, w->now_ms = w->due_ms) {
        start(&w->peers[0]);
        until_open(w, link);
        stop(&w->peers[0]);
        assert_in_range(until_closed(w, link), most_ms / 2, most_ms);
    }
}

static void test_links__members_change(void **state)
{
    struct world *w = *state;
    struct pfs_link *link = pfs_links_want(&w->links, w->peers[0].address);

    start(&w->peers[0]);
    start(&w->peers[1]);
    until_open(w, link);
    link->wanted = false; /* and wanted again before the loop has seen that */
    assert_null(pfs_links_at(&w->links, w->peers[0].address));
    assert_ptr_equal(pfs_links_want(&w->links, w->peers[0].address), link);
    turn(w);
    assert_true(link->open && w->closed == 0);

    link->wanted = false;
    link = pfs_links_want(&w->links, w->peers[1].address);
    until_open(w, link);
    while (pfs_conn_state(w->peers[0].conn) != PFS_CONN_CLOSED)
        turn(w);
    assert_true(w->links.n == 1 && w->links.first == link && link->node.id == 2);
    assert_true(w->opened == 2 && w->closed == 1);
}

static void test_links__messages_wait_during_a_pause(void **state)
{
    struct world *w = *state;
    struct pfs_link *link = pfs_links_want(&w->links, w->peers[0].address);
    void *tags[PFS_POLLER_EVENTS];

    start(&w->peers[0]);
    w->links.paused = true;
    until_open(w, link);
    send_hello(&w->peers[0]);
    assert_int_equal(poll(&(struct pollfd){pfs_conn_fd(link->conn), POLLIN, 0}, 1, PATIENCE_MS), 1);
    assert_int_equal(pfs_poller_wait(&w->poller, 0, tags), 0);
    pfs_links_serve(&w->links, link, w->now_ms);
    assert_int_equal(w->messages, 0);
    w->links.paused = false;
    pfs_links_serve(&w->links, link, w->now_ms);
    assert_int_equal(w->messages, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_links__##name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_refused_port_is_tried_ever_more_rarely),
        TEST(a_silent_peer_is_given_up),
        TEST(a_slow_name_with_two_addresses),
        TEST(a_peer_that_returns_is_found),
        TEST(a_peer_that_hangs_up_at_once_is_not_flooded),
        TEST(members_change),
        TEST(messages_wait_during_a_pause),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
