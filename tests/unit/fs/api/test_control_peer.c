/* The answer to a client of the control socket, sent while it is made. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fs/api/control_peer.h"

#define MANY 50000 /* elements: far more bytes than a socket holds */

static void *parse(void *arg)
{
    const int *fd = arg;

    return json_loadfd(*fd, 0, NULL);
}

/* An answer with a list of n numbers, and with an error after it, as the client gets it. */
static json_t *answer_with(int n, const char *error)
{
    struct pfs_control_peer peer;
    struct pfs_api_list list;
    json_t *answer = json_pack("{s:s}", "before", "ü"), *got;
    pthread_t client;
    void *result;
    int fds[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    assert_int_equal(pthread_create(&client, NULL, parse, &fds[1]), 0);
    pfs_peer_init(&peer, fds[0]);
    list = pfs_peer_list(&peer);
    if (n >= 0)
        assert_int_equal(list.begin(list.ctx, answer, "list"), 0);
    for (int i = 0; i < n; i++)
        assert_int_equal(list.add(list.ctx, json_pack("{s:i}", "number", i)), 0);
    if (error)
        json_object_set_new(answer, "error", json_string(error));
    pfs_peer_end(&peer, answer);
    close(fds[0]);
    pthread_join(client, &result);
    close(fds[1]);
    json_decref(answer);
    got = result;
    assert_true(json_is_object(got));
    assert_string_equal(json_string_value(json_object_get(got, "before")), "ü");
    return got;
}

static void test_control_peer__sends_a_list_in_the_midst(void **state)
{
    const int sizes[] = {0, 1, MANY};
    json_t *got, *list;

    (void)state;
    for (int i = 0; i < 3; i++) {
        got = answer_with(sizes[i], NULL);
        list = json_object_get(got, "list");
        assert_int_equal(json_array_size(list), sizes[i]);
        for (int k = 0; k < sizes[i]; k++)
            assert_int_equal(
                json_integer_value(json_object_get(json_array_get(list, (size_t)k), "number")), k);
        assert_int_equal(json_object_size(got), 2);
        json_decref(got);
    }
}

static void test_control_peer__sends_an_answer_without_a_list(void **state)
{
    json_t *got = answer_with(-1, NULL);

    (void)state;
    assert_int_equal(json_object_size(got), 1);
    json_decref(got);
}

static void test_control_peer__tells_of_an_error_after_the_list(void **state)
{
    json_t *got = answer_with(3, "late");

    (void)state;
    assert_string_equal(json_string_value(json_object_get(got, "error")), "late");
    json_decref(got);
}

static void test_control_peer__ends_when_the_client_is_gone(void **state)
{
    struct pfs_control_peer peer;
    struct pfs_api_list list;
    json_t *answer = json_object();
    int fds[2], err = 0;

    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    close(fds[1]);
    pfs_peer_init(&peer, fds[0]);
    list = pfs_peer_list(&peer);
    assert_int_equal(list.begin(list.ctx, answer, "list"), 0);
    for (int i = 0; i < MANY && !err; i++)
        err = list.add(list.ctx, json_integer(i));
    assert_int_equal(err, PFS_EIO);
    pfs_peer_end(&peer, answer);
    close(fds[0]);
    json_decref(answer);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_control_peer__sends_a_list_in_the_midst),
        cmocka_unit_test(test_control_peer__sends_an_answer_without_a_list),
        cmocka_unit_test(test_control_peer__tells_of_an_error_after_the_list),
        cmocka_unit_test(test_control_peer__ends_when_the_client_is_gone),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
