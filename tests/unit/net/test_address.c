/* Addresses: text, listening, and getting there by whichever address of a name answers. */
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "net/address.h"
#include "tests/lib/skip.h"

static void splits(const char *address, const char *want_host, const char *want_port)
{
    char host[PFS_HOST_MAX], port[8];

    assert_int_equal(pfs_address_split(address, host, port), 0);
    assert_string_equal(host, want_host);
    assert_string_equal(port, want_port);
}

static void test_address__split(void **state)
{
    static const char *const bad[] = {"a|b:1",   "http://a:1", "a b:1",      "",        "host",
                                      ":1",      "host:",      "host:x",     "host:-1", "host:+1",
                                      "host: 1", "host:1 ",    "host:65536", "::1",     "::1:5454",
                                      "[::1]",   "[]:1",       "[::1:5",     "a:b:1",   "host:0x10",
                                      "[::1]1",  "host:1.5",   "host:123456"};
    char host[PFS_HOST_MAX], port[8], large[300];

    (void)state;
    splits("host:5454", "host", "5454");
    splits("10.0.0.1:0", "10.0.0.1", "0");
    splits("[::1]:65535", "::1", "65535");
    splits("*:1", "*", "1");
    for (unsigned i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        if (pfs_address_split(bad[i], host, port) != PFS_EINVAL)
            fail_msg("'%s' was taken", bad[i]);
    memset(large, 'a', sizeof(large));
    strcpy(large + PFS_HOST_MAX, ":1");
    assert_int_equal(pfs_address_split(large, host, port), PFS_EINVAL);
    strcpy(large + PFS_HOST_MAX - 1, ":1");
    assert_int_equal(pfs_address_split(large, host, port), 0);
}

static void test_address__loopback(void **state)
{
    (void)state;
    assert_true(pfs_address_is_loopback("127.0.0.1:1"));
    assert_true(pfs_address_is_loopback("127.1.2.3:1"));
    assert_true(pfs_address_is_loopback("[::1]:1"));
    assert_true(pfs_address_is_loopback("localhost:1"));
    assert_false(pfs_address_is_loopback("10.0.0.1:1"));
    assert_false(pfs_address_is_loopback("127.0.0.1"));
    assert_false(pfs_address_is_loopback("127.example:1"));
    assert_false(pfs_address_is_loopback("*:1"));
    assert_false(pfs_address_is_loopback("0.0.0.0:1"));
    assert_false(pfs_address_is_loopback("[::]:1"));
}

/* Until it is decided. */
static int dial(struct pfs_dial *d)
{
    uint64_t end = pfs_mono_ns() + 20 * PFS_NS_PER_S;
    int is = 0;

    while (is == 0 && pfs_mono_ns() < end) {
        struct pollfd ready = {.fd = d->fd, .events = POLLOUT};

        is = pfs_dial_step(d, 1);
        if (is == 0)
            (void)poll(&ready, 1, 10);
    }
    return is;
}

/* From there to a listening socket; what the accepted socket says is its other side. */
static void reaches(const char *address, int listen_fd, const char *host)
{
    struct pollfd ready = {.fd = listen_fd, .events = POLLIN};
    char own[64], other[64];
    struct pfs_dial d;
    int fd, one = 0;
    socklen_t len = sizeof(one);

    assert_int_equal(pfs_dial_begin(address, &d), 0);
    assert_int_equal(dial(&d), 1);
    assert_int_equal(poll(&ready, 1, 20000), 1);
    fd = accept(listen_fd, NULL, NULL);
    assert_true(fd >= 0);
    pfs_address_print(fd, true, other, sizeof(other));
    pfs_address_print(d.fd, false, own, sizeof(own));
    assert_string_equal(own, other);
    assert_memory_equal(own, host, strlen(host));
    assert_int_equal(getsockopt(d.fd, IPPROTO_TCP, TCP_NODELAY, &one, &len), 0);
    assert_int_not_equal(one, 0);
    assert_true(fcntl(d.fd, F_GETFL) & O_NONBLOCK);
    assert_true(fcntl(d.fd, F_GETFD) & FD_CLOEXEC);
    close(fd);
    close(d.fd);
}

static const char *port_of(int fd)
{
    static char address[64];

    pfs_address_print(fd, false, address, sizeof(address));
    return strrchr(address, ':') + 1;
}

static bool has_ipv6(void)
{
    int fd, err = pfs_address_listen("[::1]:0", &fd);

    if (err)
        return false;
    close(fd);
    return true;
}

static void test_address__listens(void **state)
{
    char address[80];
    int fd, other;

    (void)state;
    assert_int_equal(pfs_address_listen("127.0.0.1:0", &fd), 0);
    snprintf(address, sizeof(address), "127.0.0.1:%s", port_of(fd));
    reaches(address, fd, "127.0.0.1:");
    assert_int_equal(pfs_address_listen(address, &other), PFS_EBUSY);
    assert_non_null(strstr(pfs_err_message(), address));
    close(fd);
    assert_int_equal(pfs_address_listen(address, &fd), 0); /* at once again */
    close(fd);
    assert_int_equal(pfs_address_listen("nowhere.invalid:0", &fd), PFS_ENOENT);
    assert_int_equal(pfs_address_listen("192.0.2.1:0", &fd), PFS_EIO);
    assert_int_equal(pfs_address_listen("5454", &fd), PFS_EINVAL);
}

static void test_address__listens_everywhere(void **state)
{
    char address[80];
    int fd;

    (void)state;
    assert_int_equal(pfs_address_listen("*:0", &fd), 0);
    snprintf(address, sizeof(address), "127.0.0.1:%s", port_of(fd));
    reaches(address, fd, "127.0.0.1:");
    if (has_ipv6()) {
        snprintf(address, sizeof(address), "[::1]:%s", port_of(fd));
        reaches(address, fd, "[::1]:");
    }
    close(fd);
}

/* localhost may be ::1 and 127.0.0.1, and here one of them answers. */
static void test_address__another_address_of_a_name(void **state)
{
    char address[80];
    int fd;

    (void)state;
    assert_int_equal(pfs_address_listen("127.0.0.1:0", &fd), 0);
    snprintf(address, sizeof(address), "localhost:%s", port_of(fd));
    reaches(address, fd, "127.0.0.1:");
    close(fd);
}

/* The same with addresses put in by hand, so that it doesn't hang on what the machine calls
 * localhost: refused at ::1, then at 127.0.0.1 somebody answers. */
static void test_address__second_try(void **state)
{
    const int off = 0;
    struct pfs_dial d = {.n = 2};
    struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)&d.addresses[0];
    struct sockaddr_in6 *mapped = (struct sockaddr_in6 *)&d.addresses[1];
    int fd, first_fd;

    (void)state;
    if (!has_ipv6())
        skip_for_lack_of("IPv6 on loopback");
    assert_int_equal(pfs_address_listen("127.0.0.1:0", &fd), 0);
    d.fd = first_fd = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK, 0);
    assert_true(d.fd >= 0);
    assert_int_equal(setsockopt(d.fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)), 0);
    v6->sin6_family = mapped->sin6_family = AF_INET6;
    v6->sin6_port = mapped->sin6_port = htons((uint16_t)atoi(port_of(fd)));
    v6->sin6_addr = in6addr_loopback;
    mapped->sin6_addr.s6_addr[10] = mapped->sin6_addr.s6_addr[11] = 0xff;
    mapped->sin6_addr.s6_addr[12] = 127;
    mapped->sin6_addr.s6_addr[15] = 1;
    (void)connect(d.fd, (struct sockaddr *)v6, sizeof(*v6));
    assert_int_equal(dial(&d), 1);
    assert_int_equal(d.at, 1);
    assert_int_equal(d.fd, first_fd);
    close(d.fd);

    /* And if that doesn't either, it is over. */
    close(fd);
    d = (struct pfs_dial){.n = 2,
                          .fd = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK, 0),
                          .addresses = {d.addresses[0], d.addresses[1]}};
    assert_int_equal(setsockopt(d.fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)), 0);
    (void)connect(d.fd, (struct sockaddr *)v6, sizeof(*v6));
    assert_int_equal(dial(&d), PFS_EIO);
    assert_non_null(strstr(pfs_err_message(), "refused"));
    close(d.fd);
}

/* One that never answers is left after a while, if there is another. A listener whose queue is full
 * answers no more. */
static void test_address__silence(void **state)
{
    struct sockaddr_in at = {.sin_family = AF_INET};
    struct pfs_dial full[16], d = {.n = 2};
    socklen_t len = sizeof(at);
    int silent, fd, n = 0;
    char address[80];

    (void)state;
    silent = socket(AF_INET, SOCK_STREAM, 0);
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    assert_int_equal(bind(silent, (struct sockaddr *)&at, sizeof(at)), 0);
    assert_int_equal(listen(silent, 0), 0);
    assert_int_equal(getsockname(silent, (struct sockaddr *)&at, &len), 0);
    snprintf(address, sizeof(address), "127.0.0.1:%s", port_of(silent));
    for (bool waits = false; n < 16 && !waits; n++) {
        struct pollfd ready = {.events = POLLOUT};

        assert_int_equal(pfs_dial_begin(address, &full[n]), 0);
        ready.fd = full[n].fd;
        waits = poll(&ready, 1, 50) == 0;
    }
    assert_true(n < 16);

    assert_int_equal(pfs_address_listen("127.0.0.1:0", &fd), 0);
    d.fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    memcpy(&d.addresses[0], &at, sizeof(at));
    at.sin_port = htons((uint16_t)atoi(port_of(fd)));
    memcpy(&d.addresses[1], &at, sizeof(at));
    (void)connect(d.fd, (struct sockaddr *)&d.addresses[0], sizeof(at));
    assert_int_equal(pfs_dial_step(&d, 1000), 0);
    assert_int_equal(pfs_dial_step(&d, 1000 + PFS_DIAL_TRY_MS - 1), 0);
    assert_int_equal(d.at, 0);
    assert_true(pfs_dial_step(&d, 1000 + PFS_DIAL_TRY_MS) >= 0);
    assert_int_equal(d.at, 1);
    assert_int_equal(dial(&d), 1);
    close(d.fd);
    close(fd);
    close(silent);
    while (n > 0)
        close(full[--n].fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_address__split),
        cmocka_unit_test(test_address__loopback),
        cmocka_unit_test(test_address__listens),
        cmocka_unit_test(test_address__listens_everywhere),
        cmocka_unit_test(test_address__another_address_of_a_name),
        cmocka_unit_test(test_address__second_try),
        cmocka_unit_test(test_address__silence),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
