/* Looking up names, with a name server that is slow, away, or says something else. */
#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "fs/serve/pageserver_client.h"
#include "net/resolve.h"

#define LONG_S 60

static _Atomic time_t ahead_s = LONG_S;
static _Atomic uint64_t stands_at_ns; /* 0: the clock runs */

/* The kernel ends a timed wait by its own clock. While ours is ahead, each wait that runs out takes
 * so much longer: a slow machine neither makes one run out, nor looks like one. */
int clock_gettime(clockid_t id, struct timespec *ts)
{
    const int result = (int)syscall(SYS_clock_gettime, id, ts);
    const uint64_t ns = stands_at_ns;

    ts->tv_sec += ahead_s;
    if (ns)
        *ts = (struct timespec){(time_t)(ns / PFS_NS_PER_S), (long)(ns % PFS_NS_PER_S)};
    return result;
}

/* --- the name server: libc's calls, replaced ------------------------------------------------ */

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static const char *shut;   /* guarded by mu: questions for this name wait */
static const char *answer; /* guarded by mu: NULL: no such name */
static unsigned waiting;   /* guarded by mu: questions that wait */
static unsigned asked;     /* guarded by mu: questions that were answered */

static int make_list(const char *number, struct addrinfo **list)
{
    struct addrinfo *a = calloc(1, sizeof(*a));
    struct sockaddr_in *in = calloc(1, sizeof(*in));

    in->sin_family = AF_INET;
    if (inet_pton(AF_INET, number, &in->sin_addr) != 1) {
        free(a);
        free(in);
        return EAI_NONAME;
    }
    a->ai_family = AF_INET;
    a->ai_addr = (struct sockaddr *)in;
    a->ai_addrlen = sizeof(*in);
    *list = a;
    return 0;
}

int getaddrinfo(const char *restrict host, const char *restrict port,
                const struct addrinfo *restrict hints, struct addrinfo **restrict list)
{
    const char *number;

    (void)port;
    if (hints->ai_flags & AI_NUMERICHOST)
        return make_list(host, list);
    pthread_mutex_lock(&mu);
    while (shut && strcmp(shut, host) == 0) {
        waiting++;
        pthread_cond_wait(&changed, &mu);
        waiting--;
    }
    number = answer;
    asked++;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mu);
    return number ? make_list(number, list) : EAI_NONAME;
}

void freeaddrinfo(struct addrinfo *list)
{
    free(list->ai_addr);
    free(list);
}

static void set(const char *shut_for, const char *number)
{
    pthread_mutex_lock(&mu);
    shut = shut_for;
    answer = number;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&mu);
}

static unsigned get(const unsigned *number)
{
    unsigned n;

    pthread_mutex_lock(&mu);
    n = *number;
    pthread_mutex_unlock(&mu);
    return n;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void is(const char *host, const char *want)
{
    struct pfs_resolved found;
    char text[INET_ADDRSTRLEN];

    assert_int_equal(pfs_resolve(host, &found), 0);
    assert_int_equal(found.n, 1);
    assert_non_null(
        inet_ntop(AF_INET, &((struct sockaddr_in *)&found.at[0])->sin_addr, text, sizeof(text)));
    assert_string_equal(text, want);
}

/* Ask until it is that, or for 20 s. */
static void becomes(const char *host, const char *want)
{
    uint64_t end = pfs_mono_ns() + 20 * PFS_NS_PER_S;
    char text[INET_ADDRSTRLEN] = "";
    struct pfs_resolved found;

    for (; strcmp(text, want) != 0 && pfs_mono_ns() < end; poll(NULL, 0, 1))
        if (pfs_resolve(host, &found) == 0)
            (void)inet_ntop(AF_INET, &((struct sockaddr_in *)&found.at[0])->sin_addr, text,
                            sizeof(text));
    assert_string_equal(text, want);
}

static void test_resolve__numbers(void **state)
{
    (void)state;
    set("10.1.2.3", NULL);
    is("10.1.2.3", "10.1.2.3");
    set(NULL, NULL);
    assert_int_equal(get(&asked), 0);
}

static void test_resolve__follows_a_name(void **state)
{
    uint64_t begin;

    (void)state;
    set(NULL, "10.0.0.1");
    is("a.example", "10.0.0.1");
    set(NULL, "10.0.0.2");
    becomes("a.example", "10.0.0.2");
    /* Without a name server what is known goes on to be, and nobody waits. */
    set("a.example", "10.0.0.3");
    for (; get(&waiting) == 0; poll(NULL, 0, 1))
        is("a.example", "10.0.0.2");
    begin = pfs_mono_ns();
    for (int i = 0; i < 1000; i++) {
        is("a.example", "10.0.0.2");
        assert_true(pfs_mono_ns() - begin < LONG_S * PFS_NS_PER_S);
    }
    assert_int_equal(get(&waiting), 1);
    set(NULL, NULL);
    for (; get(&waiting) > 0; poll(NULL, 0, 1))
        ;
    is("a.example", "10.0.0.2");
    set(NULL, "10.0.0.4");
    becomes("a.example", "10.0.0.4");
}

/* The very first connection after a host has moved goes to its new address. */
static void test_resolve__asks_again_before_a_connection(void **state)
{
    (void)state;
    set(NULL, "10.0.1.1");
    is("moves.example", "10.0.1.1");
    set("moves.example", "10.0.1.2");
    ahead_s += 2;
    stands_at_ns = pfs_mono_ns();
    assert_true(pfs_resolve_would_block("moves.example"));
    set(NULL, "10.0.1.2");
    while (pfs_resolve_would_block("moves.example"))
        poll(NULL, 0, 1);
    is("moves.example", "10.0.1.2");
    /* A name server that is away holds it up only briefly. */
    set("moves.example", "10.0.1.2");
    stands_at_ns += 2 * PFS_NS_PER_S;
    assert_true(pfs_resolve_would_block("moves.example"));
    stands_at_ns += PFS_RESOLVE_AGAIN_MS * UINT64_C(1000000);
    assert_false(pfs_resolve_would_block("moves.example"));
    is("moves.example", "10.0.1.2");
    while (get(&waiting) == 0)
        poll(NULL, 0, 1);
    set(NULL, "10.0.1.2");
    while (get(&waiting) > 0)
        poll(NULL, 0, 1);
    stands_at_ns = 0;
}

/* As when a mount goes into the background while the name server is slow. */
static void test_resolve__a_child_asks_itself(void **state)
{
    struct pfs_resolved found;
    int status;
    pid_t child;

    (void)state;
    set("forks.example", "10.0.2.1");
    assert_true(pfs_resolve_would_block("forks.example"));
    while (get(&waiting) == 0)
        poll(NULL, 0, 1);
    child = fork();
    if (child == 0) {
        alarm(LONG_S / 2);
        pthread_cond_init(&changed, NULL);
        shut = NULL;
        _exit(pfs_resolve("forks.example", &found) != 0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    set(NULL, "10.0.2.1");
    is("forks.example", "10.0.2.1");
    assert_int_equal(status, 0);
}

static void test_resolve__no_such_name(void **state)
{
    struct pfs_resolved found;

    (void)state;
    set(NULL, NULL);
    assert_int_equal(pfs_resolve("none.example", &found), PFS_ENOENT);
    assert_non_null(strstr(pfs_err_message(), "none.example"));
    set(NULL, "10.0.0.9");
    becomes("none.example", "10.0.0.9");
}

/* Only the first question waits, and not for long. */
static void test_resolve__no_answer(void **state)
{
    uint64_t begin, waited_ms;
    struct pfs_resolved found;

    (void)state;
    ahead_s = 0;
    begin = pfs_mono_ns();
    set("slow.example", "10.0.0.5");
    assert_int_equal(pfs_resolve("slow.example", &found), PFS_ENOENT);
    assert_non_null(strstr(pfs_err_message(), "doesn't answer"));
    waited_ms = (pfs_mono_ns() - begin) / 1000000;
    assert_true(waited_ms >= PFS_RESOLVE_WAIT_MS && waited_ms < 5 * PFS_RESOLVE_WAIT_MS);
    ahead_s = LONG_S;
    begin = pfs_mono_ns();
    for (int i = 0; i < 1000; i++) {
        assert_int_equal(pfs_resolve("slow.example", &found), PFS_ENOENT);
        assert_true(pfs_mono_ns() - begin < LONG_S * PFS_NS_PER_S);
    }
    while (get(&waiting) == 0 && pfs_mono_ns() - begin < LONG_S * PFS_NS_PER_S)
        poll(NULL, 0, 1);
    assert_int_equal(get(&waiting), 1); /* one has asked for all of them */
    set(NULL, "10.0.0.5");
    becomes("slow.example", "10.0.0.5");
}

/* Callers wait for a pageserver that is away, but take PFS_ENOENT for a fact about the volume. */
static void test_resolve__a_pageserver_without_an_address_is_away(void **state)
{
    const struct pfs_pageservers_config config = {.addresses = "away.example:5455", .name = "db"};
    struct pfs_pageservers *ps;

    (void)state;
    set(NULL, NULL);
    assert_int_equal(pfs_pageservers_open(&config, &ps), PFS_EIO);
    assert_non_null(strstr(pfs_err_message(), "away.example"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_resolve__numbers),
        cmocka_unit_test(test_resolve__follows_a_name),
        cmocka_unit_test(test_resolve__asks_again_before_a_connection),
        cmocka_unit_test(test_resolve__a_child_asks_itself),
        cmocka_unit_test(test_resolve__no_such_name),
        cmocka_unit_test(test_resolve__a_pageserver_without_an_address_is_away),
        cmocka_unit_test(test_resolve__no_answer),
    };

#ifdef __SANITIZE_THREAD__
    cmocka_set_skip_filter("*a_child*"); /* it allows no threads in such a child */
#endif
    return cmocka_run_group_tests(tests, NULL, NULL);
}
