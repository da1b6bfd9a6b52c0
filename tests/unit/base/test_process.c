/* How each program begins: its standard streams, SIGPIPE, and OpenSSL. */
#include <errno.h>
#include <fcntl.h>
#include <openssl/rand.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/process.h"

/* The exit code of what is done in a process of its own, which has its own streams. */
static int exit_code_of(int (*work)(int closed), int closed)
{
    int status;
    pid_t child = fork();

    if (child == 0)
        _exit(work(closed));
    assert_int_equal(waitpid(child, &status, 0), child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* closed: a bit for each of the three. */
static int next_file_after(int closed)
{
    struct stat null, st;
    int fd;

    for (int i = 0; i < 3; i++)
        if (closed & 1 << i)
            close(i);
    pfs_process_begin();
    if (stat("/dev/null", &null) != 0)
        return 100;
    for (int i = 0; i < 3; i++)
        if (closed & 1 << i && (fstat(i, &st) != 0 || st.st_rdev != null.st_rdev))
            return 101 + i;
    fd = open("/", O_RDONLY);
    return fd;
}

static void test_base_process__closed_streams_are_opened(void **state)
{
    (void)state;
    for (int closed = 0; closed < 8; closed++) {
        const int fd = exit_code_of(next_file_after, closed);

        assert_in_range(fd, 3, 99);
    }
}

static int write_to_nobody(int unused)
{
    int ends[2];

    (void)unused;
    pfs_process_begin();
    if (pipe(ends) != 0)
        return 100;
    close(ends[0]);
    if (write(ends[1], "x", 1) != -1 || errno != EPIPE)
        return 101;
    execl("/bin/sh", "sh", "-c", "kill -PIPE $$; exit 102", (char *)NULL);
    return 103;
}

static void test_base_process__a_broken_pipe_ends_children_alone(void **state)
{
    (void)state;
    assert_int_equal(exit_code_of(write_to_nobody, 0), 128 + SIGPIPE);
}

/* Runs after any handler of OpenSSL, as a detached thread may. */
static void use_openssl_late(void)
{
    unsigned char byte;

    _exit(RAND_bytes(&byte, 1) == 1 ? 0 : 101);
}

static int exit_after_openssl(int unused)
{
    unsigned char byte;

    (void)unused;
    if (atexit(use_openssl_late) != 0)
        return 100;
    pfs_process_begin();
    exit(RAND_bytes(&byte, 1) == 1 ? 102 : 103);
}

static void test_base_process__openssl_works_during_exit(void **state)
{
    (void)state;
    assert_int_equal(exit_code_of(exit_after_openssl, 0), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_base_process__closed_streams_are_opened),
        cmocka_unit_test(test_base_process__a_broken_pipe_ends_children_alone),
        cmocka_unit_test(test_base_process__openssl_works_during_exit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
