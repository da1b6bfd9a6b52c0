/* Which idle connections are evicted, and when. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/idle_sockets.h"

#define FILES  512
#define PLACES (FILES / 16)
#define N      (PLACES + 2)

struct crowd {
    struct pfs_idle_sockets set;
    struct pfs_idle_socket sockets[N];
    int ends[N][2]; /* the server's and the client's */
    unsigned n;
};

static void add(struct crowd *c)
{
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, c->ends[c->n]), 0);
    pfs_idle_add(&c->set, &c->sockets[c->n], c->ends[c->n][0]);
    c->n++;
}

static void fill(struct crowd *c)
{
    *c = (struct crowd){0};
    pfs_idle_init(&c->set);
    assert_int_equal(pfs_idle_slots(&c->set), 2 * PLACES);
    while (c->n < PLACES) {
        assert_int_equal(pfs_idle_wait_ms(&c->set), 0);
        add(c);
    }
}

/* Only this one was evicted, and its client knows. */
static void finish(struct crowd *c, unsigned evicted)
{
    for (unsigned i = 0; i < c->n; i++) {
        struct pollfd client = {.fd = c->ends[i][1], .events = POLLIN};

        assert_int_equal(poll(&client, 1, 0), i == evicted);
        assert_int_equal(pfs_idle_remove(&c->set, &c->sockets[i]), i != evicted);
        close(c->ends[i][0]);
        close(c->ends[i][1]);
    }
    assert_int_equal(c->set.n + c->set.n_evicted, 0);
    pfs_idle_release(&c->set);
}

static void test_idle_sockets__the_oldest_goes_but_not_at_once(void **state)
{
    const uint64_t began_ms = pfs_mono_ms();
    struct crowd c;

    (void)state;
    fill(&c);
    add(&c);
    assert_true(pfs_mono_ms() - began_ms >= PLACES / 2);
    finish(&c, 0);
}

static void test_idle_sockets__a_client_that_has_asked_stays(void **state)
{
    struct crowd c;

    (void)state;
    fill(&c);
    assert_true(pfs_idle_remove(&c.set, &c.sockets[0]));
    add(&c);
    add(&c);
    finish(&c, 1);
}

int main(void)
{
    const struct rlimit files = {FILES, FILES};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_idle_sockets__the_oldest_goes_but_not_at_once),
        cmocka_unit_test(test_idle_sockets__a_client_that_has_asked_stays),
    };

    return setrlimit(RLIMIT_NOFILE, &files) ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
