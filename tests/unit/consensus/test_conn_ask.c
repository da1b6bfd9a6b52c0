/* Asking for a report, as tools do it: blocking, against a safekeeper in another thread. */
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "tests/lib/conn_pair.h"

static const uint8_t all[16];

struct server {
    struct conn_pair p;
    struct pfs_tls *tls;
    bool silent; /* accepts, and says nothing */
    atomic_bool stop;
    pthread_t thread;
};

static void serve_one(struct server *s, int fd)
{
    const struct pfs_greeting own = pair_safekeeper();
    bool said = s->silent;
    struct pfs_conn *c;

    if (pfs_conn_accept(fd, s->tls, &own, &c))
        abort();
    while (pfs_conn_state(c) != PFS_CONN_CLOSED && !s->stop) {
        struct pollfd ready = {.fd = pfs_conn_fd(c), .events = (short)pfs_conn_events(c)};

        (void)poll(&ready, 1, 10);
        if (s->silent)
            continue;
        pfs_conn_step(c, pfs_mono_ns() / 1000000);
        if (pfs_conn_state(c) == PFS_CONN_OPEN && !said) {
            said = true;
            pfs_conn_send_report(c, "{\"id\": 7}", 9);
        }
    }
    pfs_conn_free(c);
}

static void *serve(void *arg)
{
    struct server *s = arg;

    while (!s->stop) {
        struct pollfd ready = {.fd = s->p.listen_fd, .events = POLLIN};
        int fd = -1;

        if (poll(&ready, 1, 10) == 1)
            fd = accept4(s->p.listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0)
            serve_one(s, fd);
    }
    return NULL;
}

static void start(struct server *s, struct pfs_tls *tls, bool silent)
{
    memset(s, 0, sizeof(*s));
    pair_listen(&s->p, "127.0.0.1");
    s->tls = tls;
    s->silent = silent;
    assert_int_equal(pthread_create(&s->thread, NULL, serve, s), 0);
}

static void stop(struct server *s)
{
    s->stop = true;
    pthread_join(s->thread, NULL);
    pair_end(&s->p);
}

static void test_ask__plain(void **state)
{
    struct server s;
    char *text;

    (void)state;
    start(&s, NULL, false);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(pfs_conn_ask_report(s.p.address, NULL, all, 20000, &text), 0);
        assert_string_equal(text, "{\"id\": 7}");
        free(text);
    }
    stop(&s);
}

static void test_ask__tls(void **state)
{
    struct pair_certs certs;
    struct pfs_tls *safekeeper, *writer;
    struct server s;
    char *text = NULL;

    (void)state;
    pair_certs_begin(&certs);
    safekeeper = pair_tls_safekeeper(&certs, "sk", "127.0.0.1");
    writer = pair_tls_writer(&certs, "writer", PAIR_VOLUME);
    start(&s, safekeeper, false);
    assert_int_equal(pfs_conn_ask_report(s.p.address, writer, all, 20000, &text), 0);
    assert_string_equal(text, "{\"id\": 7}");
    free(text);
    assert_int_equal(pfs_conn_ask_report(s.p.address, writer, pair_volume, 20000, &text), 0);
    free(text);
    assert_int_equal(pfs_conn_ask_report(s.p.address, writer, pair_other_volume, 20000, &text),
                     PFS_EIO);
    assert_non_null(strstr(pfs_err_message(), s.p.address));
    assert_non_null(strstr(pfs_err_message(), "gives no access to volume " PAIR_OTHER_VOLUME));
    stop(&s);
    pfs_tls_free(safekeeper);
    pfs_tls_free(writer);
    pair_certs_end(&certs);
}

static void test_ask__no_answer(void **state)
{
    struct server s;
    char *text;

    (void)state;
    start(&s, NULL, true);
    assert_int_equal(pfs_conn_ask_report(s.p.address, NULL, all, 200, &text), PFS_EIO);
    assert_non_null(strstr(pfs_err_message(), "doesn't answer in time"));
    assert_int_equal(pfs_conn_ask_report("nowhere", NULL, all, 200, &text), PFS_EINVAL);
    stop(&s);
    assert_int_equal(pfs_conn_ask_report(s.p.address, NULL, all, 20000, &text), PFS_EIO);
    assert_non_null(strstr(pfs_err_message(), "refused"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ask__plain),
        cmocka_unit_test(test_ask__tls),
        cmocka_unit_test(test_ask__no_answer),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
