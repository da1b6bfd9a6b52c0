/* A mount's connections to its pageservers, one of which hangs. Time stands still unless a server
 * lets it pass, so only connections and calls are counted. */
#include <linux/filter.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/peer_error.h"
#include "fs/serve/pageserver_client.h"
#include "tests/lib/conn_pair.h"
#include "tests/lib/skip.h"

#define CONNS_MAX 16
#define PATIENCE  3 /* a server answers after so many silences, or a test would never end */

static _Atomic uint64_t now_ns = PFS_NS_PER_S;
static _Thread_local int black_hole = -1; /* a socket that gets the next attempt to connect */
static _Thread_local bool waits_in_vain;  /* for that one; then time passes */

int clock_gettime(clockid_t id, struct timespec *ts)
{
    (void)id;
    if (waits_in_vain)
        now_ns += PFS_NS_PER_S / 10;
    *ts = pfs_timespec_of_ns(now_ns);
    return 0;
}

int real_connect(int fd, const struct sockaddr *to, socklen_t len) __asm__("__real_connect");
int divert_connect(int fd, const struct sockaddr *to, socklen_t len) __asm__("__wrap_connect");

int divert_connect(int fd, const struct sockaddr *to, socklen_t len)
{
    struct sockaddr_storage hole;

    waits_in_vain = black_hole >= 0 && getsockname(black_hole, (void *)&hole, &len) == 0;
    black_hole = -1;
    return real_connect(fd, waits_in_vain ? (void *)&hole : to, len);
}

/* Longer than a mount waits for an answer. */
static void time_passes(void)
{
    now_ns += 11 * PFS_NS_PER_S;
}

/* --- the servers ------------------------------------------------------------------------------ */

enum how {
    ANSWERS,
    IGNORES_CALLS, /* connections are accepted */
    HANGS,         /* only the kernel accepts connections */
    HANGS_BRIEFLY, /* the same, but each connection lets only 0.6 s pass */
    IS_SLOW,       /* each answer takes 0.2 s */
    LACKS_BRANCH,  /* it says that the branch doesn't exist */
    LAGS,          /* for one call, and then it answers */
    REFERS,        /* to the server `owner`, after a second */
    IS_STOPPING,   /* it cancels each call */
    REFUSES,       /* one connection, and then it answers */
    HANGS_UP,      /* in the handshake: in turns, it resets and ends the connection */
    STALLS,        /* in the handshake, for longer than a connection waits for its greeting */
};

struct server {
    struct conn_pair p; /* only its listening socket */
    _Atomic enum how how;
    atomic_uint connections, calls;
    char readers[512]; /* its answer to PFS_REQUEST_READERS */
    const char *owner;
    _Atomic uint64_t journals; /* in the last call */
    unsigned failures;         /* so many connections get HANGS_UP or STALLS; then it answers */
    struct pfs_conn *conns[CONNS_MAX];
    int fds[CONNS_MAX]; /* of connections that it doesn't know of */
    unsigned n_conns, n_fds;
};

struct fixture {
    struct server a, b, c;
    bool has_c;
    struct pfs_pageservers *client;
    atomic_bool stop;
    pthread_t thread;
};

/* The client's greeting has arrived by then. Closing with unread bytes resets a connection. */
static void fail_handshake(struct server *s, int fd)
{
    char greeting[256];

    (void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1);
    if (s->how == STALLS) {
        s->fds[s->n_fds++] = fd;
        time_passes();
        return;
    }
    if (s->connections % 2)
        (void)!read(fd, greeting, sizeof(greeting));
    close(fd);
}

static void accept_one(struct server *s)
{
    struct pfs_greeting own = {.role = PFS_ROLE_PAGESERVER, .want = PFS_WANT_CALLS};
    const int fd = accept4(s->p.listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

    if (fd < 0)
        return;
    if (s->n_conns == CONNS_MAX || s->n_fds == CONNS_MAX)
        abort();
    if (s->how == REFUSES) {
        s->how = ANSWERS;
        close(fd);
    } else if (s->connections < s->failures) {
        fail_handshake(s, fd);
    } else if (s->how == HANGS_BRIEFLY && s->connections < PATIENCE) {
        s->fds[s->n_fds++] = fd;
        now_ns += 6 * PFS_NS_PER_S / 10;
    } else if (s->how == HANGS && s->connections < PATIENCE) {
        s->fds[s->n_fds++] = fd;
        time_passes();
    } else {
        memcpy(own.uuid, pair_volume, 16);
        if (pfs_conn_accept(fd, NULL, &own, &s->conns[s->n_conns++]))
            abort();
    }
    s->connections++;
}

static int make_answer(struct server *s, const struct pfs_message *m, struct pfs_buf *bytes)
{
    const struct pfs_version readers = {.len = (uint32_t)strlen(s->readers), .data = s->readers};
    struct pfs_call call;

    if (pfs_call_decode(m->data, m->data_len, &call) || pfs_answer_begin(bytes))
        return PFS_EINVAL;
    s->journals = call.journals;
    if (s->how == IS_SLOW)
        now_ns += PFS_NS_PER_S / 5;
    if (s->how == LACKS_BRANCH)
        return pfs_answer_fail(bytes, pfs_fail(PFS_ENOENT, "no such branch"));
    if (s->how == LAGS) {
        s->how = ANSWERS;
        return pfs_answer_fail(bytes, pfs_fail(PFS_EAGAIN, "not yet"));
    }
    if (s->how == REFERS) {
        now_ns += PFS_NS_PER_S;
        return pfs_answer_fail(bytes, pfs_fail_not_owner(s->owner));
    }
    if (s->how == IS_STOPPING)
        return pfs_answer_fail(bytes, pfs_fail(PFS_ECANCELED, "canceled"));
    if (!pfs_call_asks_readers(&call))
        return 0;
    pfs_answer_more(bytes);
    return pfs_answer_add(bytes, &readers);
}

static void answer(struct server *s, struct pfs_conn *conn)
{
    struct pfs_segment_id whose;
    struct pfs_message m;
    struct pfs_buf bytes;

    pfs_buf_init(&bytes, 4096);
    while (pfs_conn_next(conn, &whose, &m)) {
        struct pfs_message reply = {
            .type = PFS_MSG_ANSWER, .from = {.id = 1}, .to = {.id = 1}, .term = m.term};

        if (s->how == IGNORES_CALLS && s->calls < PATIENCE) {
            time_passes();
            reply.term += 1000; /* wakes the client, but is no answer */
        }
        s->calls++;
        bytes.len = 0;
        if (make_answer(s, &m, &bytes))
            abort();
        reply.data = bytes.data;
        reply.data_len = (uint32_t)bytes.len;
        pfs_conn_send(conn, &whose, &reply);
    }
    pfs_buf_release(&bytes);
}

static void step(struct server *s)
{
    accept_one(s);
    for (unsigned i = 0; i < s->n_conns; i++) {
        pfs_conn_step(s->conns[i], pfs_mono_ms());
        answer(s, s->conns[i]);
    }
}

static void *serve(void *arg)
{
    struct fixture *x = arg;

    while (!x->stop) {
        step(&x->a);
        step(&x->b);
        if (x->has_c)
            step(&x->c);
        (void)poll(NULL, 0, 1);
    }
    return NULL;
}

static void end(struct server *s)
{
    for (unsigned i = 0; i < s->n_conns; i++)
        pfs_conn_free(s->conns[i]);
    for (unsigned i = 0; i < s->n_fds; i++)
        close(s->fds[i]);
    pair_end(&s->p);
}

/* --- the tests -------------------------------------------------------------------------------- */

static void begin(struct fixture *x, enum how a)
{
    char addresses[160];
    const struct pfs_pageservers_config config = {
        .addresses = addresses, .wait_ms = 1000, .near = 1};

    memset(x, 0, sizeof(*x));
    pair_listen(&x->a.p, "127.0.0.1");
    pair_listen(&x->b.p, "127.0.0.1");
    x->a.how = a;
    assert_int_equal(pthread_create(&x->thread, NULL, serve, x), 0);
    snprintf(addresses, sizeof(addresses), "%s+%s", x->a.p.address, x->b.p.address);
    assert_int_equal(pfs_pageservers_open(&config, &x->client), 0);
}

static void finish(struct fixture *x)
{
    pfs_pageservers_close(x->client);
    x->stop = true;
    pthread_join(x->thread, NULL);
    end(&x->a);
    end(&x->b);
    if (x->has_c)
        end(&x->c);
}

static void call(struct fixture *x, const char *request)
{
    const struct pfs_call c = {.kind = request ? PFS_CALL_REQUEST : PFS_CALL_ROUND,
                               .text = request,
                               .text_len = request ? strlen(request) : 0};
    struct pfs_caller *caller = pfs_pageservers_caller(x->client);
    struct pfs_reply reply;

    assert_int_equal(caller->call(caller, 1, &c, &reply), 0);
    pfs_buf_release(&reply.bytes);
}

/* Two connections to it are idle when it begins to hang. Only one of them is tried, and no other is
 * made. */
static void test_pageserver_client__a_silent_one_is_asked_once(void **state)
{
    struct fixture x;

    (void)state;
    begin(&x, ANSWERS);
    call(&x, NULL);
    call(&x, "{}"); /* on a connection of its own */
    assert_int_equal(x.a.connections, 3);
    assert_int_equal(x.b.connections, 0);
    x.a.connections = x.a.calls = 0;
    x.a.how = IGNORES_CALLS;
    for (unsigned i = 0; i < 3; i++)
        call(&x, NULL);
    assert_int_equal(x.a.calls, 1);
    assert_int_equal(x.a.connections, 0);
    assert_int_equal(x.b.calls, 3);
    finish(&x);
}

/* Not even when the other one refuses a connection; but some time later. */
static void test_pageserver_client__one_that_hangs_is_left_alone_for_a_while(void **state)
{
    struct fixture x;

    (void)state;
    begin(&x, HANGS);
    assert_int_equal(x.a.connections, 1);
    x.b.how = REFUSES;
    call(&x, NULL);
    assert_int_equal(x.a.connections, 1);
    x.a.how = ANSWERS;
    time_passes();
    x.b.how = REFUSES;
    call(&x, "{}");
    assert_int_equal(x.a.connections, 2);
    assert_int_equal(x.a.calls, 1);
    finish(&x);
}

static void test_pageserver_client__one_that_hangs_doesnt_hold_up_a_command(void **state)
{
    struct fixture x;

    (void)state;
    begin(&x, HANGS_BRIEFLY);
    call(&x, "{}");
    assert_int_equal(x.a.connections, 1);
    finish(&x);
}

static void test_pageserver_client__requests_dont_fill_the_pool(void **state)
{
    struct fixture x;
    json_t *status;

    (void)state;
    begin(&x, ANSWERS);
    for (unsigned i = 0; i < 8; i++)
        call(&x, "{}");
    status = pfs_pageservers_status(x.client);
    assert_int_equal(pfs_json_uint(json_array_get(status, 0), "connections"), 2);
    json_decref(status);
    finish(&x);
}

/* The first is the owner, and the second is a reader in the mount's zone. */
static void begin_with_readers(struct fixture *x, enum how b)
{
    const struct pfs_pageservers_config config = {
        .addresses = x->a.p.address, .wait_ms = 1000, .zone = "here"};

    memset(x, 0, sizeof(*x));
    pair_listen(&x->a.p, "127.0.0.1");
    pair_listen(&x->b.p, "127.0.0.1");
    snprintf(x->a.readers, sizeof(x->a.readers),
             "{\"journals\": 7, \"pageservers\": [{\"address\": \"%s\", \"reader\": true}, "
             "{\"address\": \"%s\", \"reader\": true, \"zone\": \"here\"}]}",
             x->a.p.address, x->b.p.address);
    x->b.how = b;
    assert_int_equal(pthread_create(&x->thread, NULL, serve, x), 0);
    assert_int_equal(pfs_pageservers_open(&config, &x->client), 0);
    x->a.calls = 0;
}

static void test_pageserver_client__a_slow_reader_is_left_for_a_while(void **state)
{
    struct fixture x;

    (void)state;
    begin_with_readers(&x, IS_SLOW);
    for (unsigned i = 0; i < 4; i++)
        call(&x, NULL);
    assert_int_equal(x.b.calls, 1);
    assert_int_equal(x.b.journals, 7);
    x.b.how = ANSWERS;
    time_passes();
    for (unsigned i = 0; i < 4; i++)
        call(&x, NULL);
    assert_int_equal(x.b.calls, 5);
    finish(&x);
}

static void test_pageserver_client__only_the_owner_can_refuse_a_read(void **state)
{
    const struct pfs_call read = {.kind = PFS_CALL_ROUND};
    struct pfs_reply reply;
    struct fixture x;

    (void)state;
    begin_with_readers(&x, LACKS_BRANCH);
    call(&x, NULL);
    assert_int_equal(x.b.calls, 1);
    assert_int_equal(x.a.calls, 1);
    x.a.how = LACKS_BRANCH;
    assert_int_equal(pfs_call_read(pfs_pageservers_caller(x.client), 1, &read, &reply), PFS_ESTALE);
    finish(&x);
}

/* The owner is asked first, and is silent. The third server is no reader, and still names it. */
static void test_pageserver_client__a_reader_that_lags_comes_before_a_silent_owner(void **state)
{
    struct fixture x = {.b = {.how = LAGS}, .c = {.how = REFERS}, .has_c = true};
    const struct pfs_pageservers_config config = {
        .addresses = x.a.p.address, .wait_ms = 1000, .zone = "here"};

    (void)state;
    pair_listen(&x.a.p, "127.0.0.1");
    pair_listen(&x.b.p, "127.0.0.1");
    pair_listen(&x.c.p, "127.0.0.1");
    x.c.owner = x.a.p.address;
    snprintf(x.a.readers, sizeof(x.a.readers),
             "{\"pageservers\": [{\"address\": \"%s\", \"reader\": true, \"zone\": \"here\"}, "
             "{\"address\": \"%s\", \"reader\": true}, {\"address\": \"%s\"}]}",
             x.a.p.address, x.b.p.address, x.c.p.address);
    assert_int_equal(pthread_create(&x.thread, NULL, serve, &x), 0);
    assert_int_equal(pfs_pageservers_open(&config, &x.client), 0);
    x.a.calls = 0;
    x.a.how = IGNORES_CALLS;
    call(&x, NULL);
    assert_int_equal(x.c.calls, 1);
    assert_int_equal(x.a.calls, 1);
    assert_int_equal(x.b.calls, 2);
    finish(&x);
}

/* The other server must not get the request, which may have been carried out. */
static void test_pageserver_client__a_canceled_change_has_an_unknown_outcome(void **state)
{
    const struct pfs_call change = {.kind = PFS_CALL_REQUEST, .text = "{}", .text_len = 2};
    struct pfs_caller *caller;
    struct pfs_reply reply;
    struct fixture x;

    (void)state;
    begin(&x, ANSWERS);
    caller = pfs_pageservers_caller(x.client);
    x.a.how = x.b.how = IS_STOPPING;
    x.a.calls = x.b.calls = 0;
    assert_int_equal(caller->call(caller, 1, &change, &reply), PFS_EIO);
    assert_non_null(strstr(pfs_err_message(), "unknown whether the request was carried out"));
    assert_int_equal(x.a.calls + x.b.calls, 1);
    finish(&x);
}

/* The result of opening one server, which fails so many handshakes. */
static int open_after(enum how how, unsigned failures, bool were_reached)
{
    struct fixture x = {.a = {.how = how, .failures = failures}};
    const struct pfs_pageservers_config config = {
        .addresses = x.a.p.address, .wait_ms = 60000, .were_reached = were_reached};
    int err;

    pair_listen(&x.a.p, "127.0.0.1");
    pair_listen(&x.b.p, "127.0.0.1");
    assert_int_equal(pthread_create(&x.thread, NULL, serve, &x), 0);
    err = pfs_pageservers_open(&config, &x.client);
    finish(&x);
    return err;
}

static void test_pageserver_client__one_that_dies_in_the_handshake_is_only_away(void **state)
{
    (void)state;
    assert_int_equal(open_after(HANGS_UP, 2, false), 0);
    assert_int_equal(open_after(HANGS_UP, 3, false), PFS_EACCES); /* as if it wanted TLS */
    assert_int_equal(open_after(HANGS_UP, 4, true), 0);           /* a mount that resumes */
}

static void test_pageserver_client__one_that_stalls_in_the_handshake_is_only_away(void **state)
{
    (void)state;
    assert_int_equal(open_after(STALLS, 1, false), 0);
}

/* As with a service of Kubernetes that still led to a pod which was gone. */
static void test_pageserver_client__a_lost_attempt_to_connect_is_made_anew(void **state)
{
    struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
    const struct sock_fprog filter = {1, &drop};
    const uint64_t began_ns = now_ns;
    struct conn_pair hole;

    (void)state;
    pair_listen(&hole, "127.0.0.1");
    if (setsockopt(hole.listen_fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof(filter)) != 0) {
        pair_end(&hole);
        skip_for_lack_of("root, to filter a TCP socket");
    }
    black_hole = hole.listen_fd;
    assert_int_equal(open_after(ANSWERS, 0, false), 0);
    assert_in_range(now_ns - began_ns, PFS_NS_PER_S / 2, 2 * PFS_NS_PER_S);
    pair_end(&hole);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pageserver_client__a_silent_one_is_asked_once),
        cmocka_unit_test(test_pageserver_client__one_that_hangs_is_left_alone_for_a_while),
        cmocka_unit_test(test_pageserver_client__one_that_hangs_doesnt_hold_up_a_command),
        cmocka_unit_test(test_pageserver_client__requests_dont_fill_the_pool),
        cmocka_unit_test(test_pageserver_client__a_slow_reader_is_left_for_a_while),
        cmocka_unit_test(test_pageserver_client__only_the_owner_can_refuse_a_read),
        cmocka_unit_test(test_pageserver_client__a_reader_that_lags_comes_before_a_silent_owner),
        cmocka_unit_test(test_pageserver_client__a_canceled_change_has_an_unknown_outcome),
        cmocka_unit_test(test_pageserver_client__one_that_dies_in_the_handshake_is_only_away),
        cmocka_unit_test(test_pageserver_client__one_that_stalls_in_the_handshake_is_only_away),
        cmocka_unit_test(test_pageserver_client__a_lost_attempt_to_connect_is_made_anew),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
