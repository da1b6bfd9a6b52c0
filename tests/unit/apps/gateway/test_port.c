/* The gateway's Postgres port, between a client and a server that the test plays itself. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "apps/gateway/port.h"
#include "apps/gateway/port_prelogin.h"
#include "base/clock.h"
#include "net/address.h"
#include "tests/lib/conn_pair.h"

#define BYTES(text) text, sizeof(text) - 1
#define LOGIN       "\0\0\0\x12\0\3\0\2user\0app\0\0"
#define ASK_TLS     "\0\0\0\x08\x04\xd2\x16\x2f"
#define ASK_GSSAPI  "\0\0\0\x08\x04\xd2\x16\x30"
#define CANCEL      "\0\0\0\x2c\x04\xd2\x16\x2e\0\0\0\007a key of thirty-two bytes, as 18"
#define CHALLENGE   "R\0\0\0\x08\0\0\0\x0a"
#define ADMITTED    "R\0\0\0\x08\0\0\0\0"

#define EVENTUALLY(condition)                                                                      \
    for (const uint64_t end = pfs_mono_ms() + 60000; !(condition); usleep(500))                    \
    assert_true(pfs_mono_ms() < end)

static struct pair_certs certs;
static struct pfs_tls *tls;
static struct pfs_port *port;
static struct pfs_path socket_path;
static int listener, server_listener;
static atomic_int routes, logins, polls, readiness;

/* --- the databases ---------------------------------------------------------------------------- */

static int route(void *ctx, const char *user, const char *min_lsn, void **out)
{
    (void)min_lsn;
    (void)ctx;
    if (strcmp(user, "app") != 0)
        return pfs_fail(PFS_ENOENT, "no such role");
    *out = &routes;
    routes++;
    return 0;
}

static int poll_route(void *r, struct pfs_path *socket)
{
    const int ready = readiness;

    (void)r;
    polls++;
    *socket = socket_path;
    return ready < 0 ? pfs_fail(ready, "the reason") : ready;
}

static void logged_in(void *r)
{
    (void)r;
    logins++;
}

static void release(void *r)
{
    (void)r;
    routes--;
}

static bool find_backend(void *ctx, pid_t pid, struct pfs_path *socket)
{
    (void)ctx;
    *socket = socket_path;
    return pid == 7;
}

static int set_up(void **state)
{
    static const struct pfs_port_servers servers = {route,   poll_route,   logged_in,
                                                    release, find_backend, NULL};
    struct sockaddr_un at = {.sun_family = AF_UNIX};

    (void)state;
    routes = logins = polls = 0;
    readiness = 1;
    pair_certs_begin(&certs);
    pfs_tls_free(pair_tls_safekeeper(&certs, "gateway", "localhost"));
    assert_int_equal(pfs_tls_load(NULL, pfs_path("%s/gateway.pem", certs.dir).s,
                                  pfs_path("%s/gateway.key", certs.dir).s, &tls),
                     0);
    snprintf(at.sun_path, sizeof(at.sun_path), "%s/socket", certs.dir);
    socket_path = pfs_path("%s", at.sun_path);
    server_listener = socket(AF_UNIX, SOCK_STREAM, 0);
    assert_int_equal(bind(server_listener, (struct sockaddr *)&at, sizeof(at)), 0);
    assert_int_equal(listen(server_listener, 64), 0);
    assert_int_equal(pfs_address_listen("127.0.0.1:0", &listener), 0);
    return pfs_port_start(&(struct pfs_port_config){listener, tls, &servers, NULL, 2, 0}, &port);
}

static int tear_down(void **state)
{
    (void)state;
    pfs_port_stop(port);
    close(listener);
    close(server_listener);
    unlink(socket_path.s);
    pfs_tls_free(tls);
    pair_certs_end(&certs);
    return routes;
}

/* --- both ends -------------------------------------------------------------------------------- */

struct peer {
    int fd;
    SSL *ssl;
};

static void say(struct peer p, const void *bytes, size_t len)
{
    assert_int_equal(p.ssl ? SSL_write(p.ssl, bytes, (int)len) : write(p.fd, bytes, len), len);
}

/* Returns less than len only at the end of the connection. */
static size_t take(struct peer p, char *bytes, size_t len)
{
    size_t got = 0;

    for (ssize_t n = 1; got < len && n > 0; got += n > 0 ? (size_t)n : 0)
        n = p.ssl ? SSL_read(p.ssl, bytes + got, (int)(len - got))
                  : read(p.fd, bytes + got, len - got);
    return got;
}

static void hear(struct peer p, const void *bytes, size_t len)
{
    char got[256];

    assert_int_equal(take(p, got, len), len);
    assert_memory_equal(got, bytes, len);
}

static void hang_up(struct peer p)
{
    SSL_free(p.ssl);
    close(p.fd);
}

static void hear_end(struct peer p)
{
    char c;

    assert_int_equal(take(p, &c, 1), 0);
    assert_true(!p.ssl || SSL_get_shutdown(p.ssl) & SSL_RECEIVED_SHUTDOWN);
    hang_up(p);
}

static void hear_error(struct peer p, const char *sqlstate, const char *text)
{
    char got[1024];
    const size_t len = take(p, got, sizeof(got));

    assert_true(len > 5 && got[0] == 'E');
    assert_non_null(memmem(got, len, sqlstate, 6));
    assert_non_null(memmem(got, len, text, strlen(text)));
    hang_up(p);
}

/* From the address 127.0.0.host. */
static struct peer call_from(unsigned host, const void *bytes, size_t len)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(127 << 24 | host)};
    const struct peer p = {.fd = socket(AF_INET, SOCK_STREAM, 0)};
    socklen_t size = sizeof(at);

    assert_int_equal(bind(p.fd, (struct sockaddr *)&at, size), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&at, &size), 0);
    assert_int_equal(connect(p.fd, (struct sockaddr *)&at, size), 0);
    say(p, bytes, len);
    return p;
}

static struct peer call(const void *bytes, size_t len)
{
    return call_from(1, bytes, len);
}

static bool shake_hands(struct peer *p, const char *alpn, int version)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());

    SSL_CTX_set_max_proto_version(ctx, version);
    p->ssl = SSL_new(ctx);
    SSL_CTX_free(ctx);
    SSL_set_fd(p->ssl, p->fd);
    SSL_set_alpn_protos(p->ssl, (const unsigned char *)alpn, (unsigned)strlen(alpn));
    return SSL_connect(p->ssl) == 1;
}

static struct peer call_direct(void)
{
    struct peer p = call("", 0);

    assert_true(shake_hands(&p, "\2h2\012postgresql", TLS1_3_VERSION));
    return p;
}

static struct peer answer(const void *bytes, size_t len)
{
    const struct peer p = {.fd = accept(server_listener, NULL, NULL)};

    hear(p, bytes, len);
    return p;
}

static struct peer log_in(struct peer client)
{
    struct peer server;

    say(client, BYTES(LOGIN));
    server = answer(BYTES(LOGIN));
    say(server, BYTES(CHALLENGE));
    hear(client, BYTES(CHALLENGE));
    say(client, BYTES("password"));
    hear(server, BYTES("password"));
    say(server, BYTES(ADMITTED));
    hear(client, BYTES(ADMITTED));
    return server;
}

static bool is_readable(int fd)
{
    return poll(&(struct pollfd){fd, POLLIN, 0}, 1, 0) == 1;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void test_port__negotiates(void **state)
{
    struct peer client = call(BYTES(ASK_GSSAPI));

    (void)state;
    hear(client, BYTES("N"));
    say(client, BYTES(ASK_TLS));
    hear(client, BYTES("S"));
    assert_true(shake_hands(&client, "", TLS1_2_VERSION));
    hang_up(log_in(client));
    hear_end(client);

    client = call_direct();
    say(client, BYTES(ASK_TLS));
    hear_error(client, "08P01", "already");
    client = call("", 0);
    assert_false(shake_hands(&client, "\010http/1.1", TLS1_3_VERSION));
    hang_up(client);
    client = call("", 0);
    assert_true(shake_hands(&client, "", TLS1_3_VERSION));
    say(client, BYTES(LOGIN));
    hear_error(client, "08P01", "ALPN");
    assert_int_equal(logins, 1);
}

static void test_port__refuses(void **state)
{
    struct peer clients[2], servers[2];

    (void)state;
    hear_error(call(BYTES(ASK_TLS LOGIN)), "08P01", "before");
    hear_error(call(BYTES(LOGIN "Q")), "08P01", "before");
    hear_error(call(BYTES("GET / HTTP/1.1\r\n")), "08P01", "length");
    hear_error(call(BYTES("\0\0\0\x08\0\2\0\0")), "0A000", "version 3");
    hear_error(call(BYTES("\0\0\0\x09\0\3\0\0\0")), "28000", "user name");
    hear_error(call(BYTES("\0\0\0\x19\0\3\0\0user\0app\0user\0x\0\0")), "08P01", "two users");
    hear_error(call(BYTES("\0\0\0\x10\0\3\0\0user\0x\0\0")), "28P01",
               "password authentication failed for user \"x\"");
    readiness = PFS_EAGAIN;
    hear_error(call(BYTES(LOGIN)), "53300", "the reason");
    readiness = PFS_EIO;
    hear_error(call(BYTES(LOGIN)), "57P03", "the reason");
    assert_false(is_readable(server_listener));

    readiness = 1;
    for (int i = 0; i < 2; i++)
        servers[i] = log_in(clients[i] = call("", 0));
    hear_error(call(BYTES(LOGIN)), "53300", "too many clients");
    for (int i = 0; i < 2; i++) {
        hang_up(clients[i]);
        hear_end(servers[i]);
    }
}

static void test_port__a_trusting_server_admits_nobody(void **state)
{
    struct peer client = call(BYTES(LOGIN)), server = answer(BYTES(LOGIN));

    (void)state;
    say(server, BYTES(ADMITTED));
    hear_error(client, "28000", "no password");
    hear_end(server);

    client = call(BYTES(LOGIN));
    server = answer(BYTES(LOGIN));
    say(client, BYTES("Q"));
    hear_error(client, "08P01", "before");
    hear_end(server);
    assert_int_equal(logins, 0);
}

static void test_port__waits_for_a_server_and_follows_no_link(void **state)
{
    const struct pfs_path moved = pfs_path("%s.moved", socket_path.s);
    struct peer client, server;

    (void)state;
    readiness = 0;
    client = call(BYTES(LOGIN));
    EVENTUALLY(polls > 2);
    hang_up(client);
    EVENTUALLY(routes == 0);

    assert_int_equal(rename(socket_path.s, moved.s), 0);
    assert_int_equal(symlink(moved.s, socket_path.s), 0);
    readiness = 1;
    polls = 0;
    client = call(BYTES(LOGIN));
    EVENTUALLY(polls > 2);
    assert_false(is_readable(server_listener));
    assert_int_equal(rename(moved.s, socket_path.s), 0);
    server = answer(BYTES(LOGIN));
    hang_up(client);
    hear_end(server);
}

static void test_port__cancels(void **state)
{
    (void)state;
    for (int encrypted = 0; encrypted < 2; encrypted++) {
        const struct peer client = encrypted ? call_direct() : call("", 0);

        say(client, BYTES(CANCEL));
        hang_up(answer(BYTES(CANCEL)));
        hear_end(client);
    }
    hear_end(call(BYTES("\0\0\0\x10\x04\xd2\x16\x2e\0\0\0\001abcd")));
    assert_false(is_readable(server_listener));
}

/* Fills all buffers towards a peer that doesn't read, while another client is served. */
static void flood(struct peer from, struct peer to)
{
    static char block[50000], got[sizeof(block)];
    struct peer other = call("", 0);
    size_t sent = 0;

    for (size_t i = 0; i < sizeof(block); i++)
        block[i] = (char)(i * 7 + i / 251);
    do {
        const size_t at = sent % sizeof(block);
        const ssize_t n = send(from.fd, block + at, sizeof(block) - at, MSG_DONTWAIT);

        sent += n > 0 ? (size_t)n : 0;
        assert_true(sent < 256 << 20);
    } while (poll(&(struct pollfd){from.fd, POLLOUT, 0}, 1, 100) == 1);
    hang_up(log_in(other));
    hear_end(other);
    assert_int_equal(shutdown(from.fd, SHUT_WR), 0);
    for (size_t n; (n = take(to, got, sizeof(got))); sent -= n)
        assert_int_equal(memcmp(got, block, n), 0);
    assert_int_equal(sent, 0);
    hang_up(from);
    hang_up(to);
    EVENTUALLY(routes == 0);
}

static void test_port__a_slow_reader_slows_only_its_sender(void **state)
{
    struct peer client = call_direct();

    (void)state;
    flood(log_in(client), client);
    client = call("", 0);
    flood(client, log_in(client));
}

static void test_port__one_source_can_not_fill_a_server(void **state)
{
    struct peer clients[PFS_GUEST_LOGINS_MAX + 1], servers[PFS_GUEST_LOGINS_MAX], other;

    (void)state;
    for (int i = 0; i <= PFS_GUEST_LOGINS_MAX; i++) {
        clients[i] = call_from(2, BYTES(LOGIN));
        if (i < PFS_GUEST_LOGINS_MAX)
            servers[i] = answer(BYTES(LOGIN));
    }
    EVENTUALLY(polls > PFS_GUEST_LOGINS_MAX);
    assert_false(is_readable(server_listener));
    other = call("", 0);
    hang_up(log_in(other));
    hear_end(other);
    for (int i = 0; i < PFS_GUEST_LOGINS_MAX; i++)
        hang_up(servers[i]);
    hang_up(answer(BYTES(LOGIN)));
    for (int i = 0; i <= PFS_GUEST_LOGINS_MAX; i++)
        hear_error(clients[i], "57P03", "hung up during the login");
}

static void test_port__a_guest_hears_one_reason(void **state)
{
    struct peer client = call(BYTES(LOGIN)), server = answer(BYTES(LOGIN));

    (void)state;
    say(server, BYTES("E\0\0\0\5\0"));
    hang_up(server);
    hear(client, BYTES("E\0\0\0\5\0"));
    hear_end(client);

    client = call(BYTES(LOGIN));
    server = answer(BYTES(LOGIN));
    pfs_port_stop(port);
    port = NULL;
    hear_error(client, "57P03", "stopping");
    hear_end(server);
}

static struct pfs_guest *add(struct pfs_guests *g, struct pfs_guest *guest, const char *address)
{
    struct sockaddr_storage from = {.ss_family = AF_INET6};

    assert_int_equal(inet_pton(AF_INET6, address, &((struct sockaddr_in6 *)&from)->sin6_addr), 1);
    return pfs_guests_add(g, guest, &from, 0);
}

static void test_port__limits_fall_on_their_source(void **state)
{
    static struct pfs_guests g;
    struct pfs_guest v[4];

    (void)state;
    pfs_guests_init(&g, 3);
    assert_null(add(&g, &v[0], "::ffff:192.0.2.1"));
    assert_null(add(&g, &v[1], "2001:db8::1"));
    assert_null(add(&g, &v[2], "2001:db8::2"));
    assert_ptr_equal(add(&g, &v[3], "::1"), &v[1]);
    assert_true(v[3].local && !v[0].local && !v[1].local);
    pfs_guests_remove(&g, &v[3], false, 0);
    for (int i = 0; i < PFS_GUEST_FAILURES_BURST; i++) {
        assert_false(pfs_guest_is_barred(&v[2], 0));
        pfs_guests_remove(&g, &v[1], true, 0);
        assert_null(add(&g, &v[1], "2001:db8::3"));
    }
    assert_true(pfs_guest_is_barred(&v[2], 0));
    assert_false(pfs_guest_is_barred(&v[2], PFS_NS_PER_S / PFS_GUEST_FAILURES_PER_S));
    for (int i = 0; i < 3 * PFS_GUESTS_MAX; i++) { /* more sources than there are places */
        pfs_guests_remove(&g, &v[1], true, 0);
        assert_null(add(&g, &v[1], pfs_path("2001:db8:1:%x::1", i).s));
    }
    assert_true(pfs_guest_is_barred(&v[2], 0));
    assert_false(pfs_guest_is_barred(&v[0], 0));
}

static void test_port__slow_logins_earn_turns(void **state)
{
    static struct pfs_guests g;
    struct pfs_guest v[PFS_GUEST_LOGINS_MAX + 3], *next = v;

    (void)state;
    pfs_guests_init(&g, PFS_GUESTS_MAX);
    for (int i = 0; i < PFS_GUEST_LOGINS_MAX + 3; i++)
        assert_null(add(&g, &v[i], "::ffff:192.0.2.1"));
    assert_string_equal(pfs_guest_address(v).s, "192.0.2.1");
    while (pfs_guest_take_turn(next))
        next++;
    pfs_guest_succeed(&v[0], PFS_NS_PER_S / 10);
    assert_false(pfs_guest_has_turn(next));
    pfs_guest_succeed(&v[1], 2 * PFS_NS_PER_S);
    assert_true(pfs_guest_take_turn(next++));
    assert_true(pfs_guest_has_turn(next));
    pfs_guests_remove(&g, &v[2], true, 0);
    assert_false(pfs_guest_has_turn(next));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_port__negotiates),
        TEST(test_port__refuses),
        TEST(test_port__a_trusting_server_admits_nobody),
        TEST(test_port__waits_for_a_server_and_follows_no_link),
        TEST(test_port__cancels),
        TEST(test_port__a_slow_reader_slows_only_its_sender),
        TEST(test_port__one_source_can_not_fill_a_server),
        TEST(test_port__a_guest_hears_one_reason),
        cmocka_unit_test(test_port__slow_logins_earn_turns),
        cmocka_unit_test(test_port__limits_fall_on_their_source),
    };

    signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
