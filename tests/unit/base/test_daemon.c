/* What a daemon tells the user who waits for it. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/daemon.h"

/* A SOCK_SEQPACKET socket keeps writes apart, so recv() returns only the first one. */
static void test_daemon__tells_a_line_in_one_write(void **state)
{
    const int saved = dup(STDERR_FILENO);
    char first_write[256] = "", wanted[256];
    int ends[2];

    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends), 0);
    dup2(ends[1], STDERR_FILENO);
    pfs_daemon_tell("waiting for %d safekeepers", 2);
    dup2(saved, STDERR_FILENO);

    assert_true(recv(ends[0], first_write, sizeof(first_write) - 1, MSG_DONTWAIT) > 0);
    snprintf(wanted, sizeof(wanted), "%s: waiting for 2 safekeepers\n",
             program_invocation_short_name);
    assert_string_equal(first_write, wanted);
    close(ends[0]);
    close(ends[1]);
    close(saved);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_daemon__tells_a_line_in_one_write),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
