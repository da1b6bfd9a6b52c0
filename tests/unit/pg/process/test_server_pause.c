/* A paused server goes on when it is resumed, and also when the process that paused it dies
 * or is stopped. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "pg/process/server_pause.h"

static void await(pid_t pid, int what)
{
    siginfo_t info;

    assert_int_equal(waitid(P_PID, (id_t)pid, &info, what), 0);
}

/* An agent in a group of its own that pauses the server, and says so by a byte. */
static pid_t start_agent(pid_t server)
{
    struct pfs_server_pause paused = {0};
    int fds[2];
    char byte = 0;
    pid_t agent;

    assert_int_equal(pipe(fds), 0);
    agent = fork();
    if (agent == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        setsid();
        if (pfs_server_pause(&paused, server) || write(fds[1], &byte, 1) != 1)
            _exit(1);
        while (!pfs_server_pause_has_lapsed(&paused))
            usleep(10000);
        _exit(0);
    }
    close(fds[1]);
    assert_int_equal(read(fds[0], &byte, 1), 1);
    close(fds[0]);
    await(server, WSTOPPED);
    return agent;
}

static void test_server_pause__ends_with_the_agent(void **state)
{
    struct pfs_server_pause paused = {0};
    const pid_t server = fork();
    pid_t agent;

    (void)state;
    if (server == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        for (;;)
            pause();
    }
    assert_int_equal(pfs_server_pause(&paused, server), 0);
    await(server, WSTOPPED);
    assert_false(pfs_server_pause_has_lapsed(&paused));
    pfs_server_resume(&paused, 0);
    await(server, WCONTINUED);

    agent = start_agent(server);
    kill(-agent, SIGKILL);
    await(agent, WEXITED);
    await(server, WCONTINUED);

    agent = start_agent(server);
    kill(-agent, SIGSTOP);
    await(server, WCONTINUED);
    kill(agent, SIGCONT);
    await(agent, WEXITED); /* it has noticed */
    kill(server, SIGKILL);
    await(server, WEXITED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_server_pause__ends_with_the_agent)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
