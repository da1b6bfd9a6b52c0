/* Who is at the other end of a connection. tests/sh/fs/safekeeper/safekeeper.t has other users. */
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "net/local_user.h"

/* The kernel reports a socket that its process has closed as root's. */
static void test_local_user__only_while_the_socket_is_open(void **state)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    socklen_t len = sizeof(at);
    uid_t user = geteuid() + 1;
    int server;

    (void)state;
    assert_int_equal(bind(listener, (struct sockaddr *)&at, len), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&at, &len), 0);
    assert_int_equal(connect(client, (struct sockaddr *)&at, len), 0);
    server = accept(listener, NULL, NULL);
    assert_int_equal(pfs_local_user(server, &user), 0);
    assert_int_equal(user, geteuid());
    close(client);
    assert_int_equal(pfs_local_user(server, &user), PFS_ENOENT);
    close(server);
    close(listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_local_user__only_while_the_socket_is_open),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
