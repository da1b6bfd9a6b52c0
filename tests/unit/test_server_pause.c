/* A paused server goes on when it is resumed, and also when the process that paused it dies. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "pg/ha/server_pause.h"

static void await(pid_t pid, int what)
{
    siginfo_t info;

    assert_int_equal(waitid(P_PID, (id_t)pid, &info, what), 0);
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
    pfs_server_resume(&paused, 0);
    await(server, WCONTINUED);

    agent = fork();
    if (agent == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (pfs_server_pause(&paused, server) == 0)
            raise(SIGSTOP);
        _exit(1);
    }
    await(agent, WSTOPPED);
    await(server, WSTOPPED);
    kill(agent, SIGKILL);
    await(agent, WEXITED);
    await(server, WCONTINUED);
    kill(server, SIGKILL);
    await(server, WEXITED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_server_pause__ends_with_the_agent)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
