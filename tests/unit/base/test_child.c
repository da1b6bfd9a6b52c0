/* Starting other programs. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/child.h"
#include "base/clock.h"

#define SH(script) PFS_ARGS("/bin/sh", "-c", script)
#define FOR_LONG   PFS_ARGS("sleep", "1000")

static void prints(struct pfs_child child, const char *expected)
{
    child.out = PFS_CHILD_CAPTURE;
    assert_int_equal(pfs_child_run(&child), 0);
    assert_string_equal(child.out_text, expected);
    pfs_child_release(&child);
}

static void assert_no_child_is_left(void)
{
    assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
    assert_int_equal(errno, ECHILD);
}

static void test_child__output_and_status(void **state)
{
    struct pfs_child child = {.args = SH("cat; echo \"$A$HOME\" $PWD; echo oh >&2; exit 127"),
                              .env = PFS_ARGS("A=a b"),
                              .dir = "/",
                              .in = PFS_CHILD_NULL,
                              .out = PFS_CHILD_CAPTURE,
                              .err = PFS_CHILD_CAPTURE};

    (void)state;
    assert_int_equal(pfs_child_run(&child), 0);
    assert_true(WIFEXITED(child.status) && WEXITSTATUS(child.status) == 127);
    assert_string_equal(child.out_text, "a b /\n");
    assert_string_equal(child.err_text, "oh\n");
    pfs_child_release(&child);
    prints((struct pfs_child){.args = PFS_ARGS("named", "-c", "echo $0"), .program = "sh"},
           "named\n");
    prints((struct pfs_child){.args = PFS_ARGS("seq", "100000"), .capture_max = 4}, "1\n2\n");
}

static const char *refuse(void *ctx)
{
    errno = *(int *)ctx;
    return errno ? "getting ready" : NULL;
}

static void test_child__says_why_it_does_not_run(void **state)
{
    int errnum = EPERM;
    struct pfs_child child = {.args = PFS_ARGS("pagefs-no-such-program"), .out = PFS_CHILD_CAPTURE};

    (void)state;
    setenv("PATH", "/usr/bin:/bin", 1); /* an unreadable directory would give another error */
    assert_int_equal(pfs_child_run(&child), PFS_ENOENT);
    assert_string_equal(pfs_err_message(), "pagefs-no-such-program: No such file or directory");
    child = (struct pfs_child){.args = PFS_ARGS("true"), .dir = "/no/such/directory"};
    assert_int_equal(pfs_child_run(&child), PFS_EIO);
    child = (struct pfs_child){.args = PFS_ARGS("true"), .prepare = refuse, .ctx = &errnum};
    assert_int_equal(pfs_child_run(&child), PFS_EIO);
    assert_string_equal(pfs_err_message(), "starting true: getting ready: Operation not permitted");
    assert_int_equal(child.pid, 0);
    assert_no_child_is_left();
    errnum = 0;
    prints(child, "");
}

static void test_child__gets_only_the_descriptors_asked_for(void **state)
{
    const char *const *list = SH("for n in 3 77; do test ! -e /proc/$$/fd/$n || echo $n; done");
    const int null = open("/dev/null", O_RDONLY | O_CLOEXEC);

    (void)state;
    assert_int_equal(dup2(null, 77), 77);
    prints((struct pfs_child){.args = list}, "");
    prints((struct pfs_child){.args = list, .fourth = null}, "3\n");
    prints((struct pfs_child){.args = list, .fourth = null, .keeps_files = true}, "3\n77\n");
    close(77);
    close(null);
}

static void test_child__signals(void **state)
{
    const char *const *hang_up = SH("kill -HUP $$; echo lives");
    sigset_t set, ours;

    (void)state;
    signal(SIGHUP, SIG_DFL);
    sigemptyset(&set);
    sigaddset(&set, SIGHUP);
    sigprocmask(SIG_BLOCK, &set, NULL);
    prints((struct pfs_child){.args = PFS_ARGS("grep", "SigBlk", "/proc/self/status")},
           "SigBlk:\t0000000000000000\n");
    sigprocmask(SIG_UNBLOCK, &set, &ours);
    assert_true(sigismember(&ours, SIGHUP));
    signal(SIGHUP, SIG_IGN); /* as under nohup */
    prints((struct pfs_child){.args = hang_up}, "lives\n");
    prints((struct pfs_child){.args = hang_up, .group = PFS_CHILD_OWN_SESSION}, "");
    signal(SIGHUP, SIG_DFL);
}

/* The pipe reaches its end only when the child's own child is gone, too. */
static void test_child__a_deadline_kills_its_group(void **state)
{
    struct pfs_child child = {.args = SH("sleep 1000 & echo; wait"), .group = PFS_CHILD_OWN_GROUP};
    int ends[2];
    char byte;

    (void)state;
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    child.out = ends[1];
    assert_int_equal(pfs_child_start(&child), 0);
    close(ends[1]);
    assert_int_equal(read(ends[0], &byte, 1), 1);
    child.deadline_ns = pfs_mono_ns();
    assert_int_equal(pfs_child_wait(&child), PFS_EIO);
    assert_int_equal(read(ends[0], &byte, 1), 0);
    close(ends[0]);
    assert_no_child_is_left();
}

static void test_child__an_interruption_ends_it(void **state)
{
    struct pfs_child child = {.args = FOR_LONG, .group = PFS_CHILD_OWN_GROUP, .cancelable = true};

    (void)state;
    pfs_cancel_at(1);
    assert_int_equal(pfs_child_run(&child), 0);
    pfs_cancel_at(0);
    assert_true(WIFSIGNALED(child.status) && WTERMSIG(child.status) == SIGTERM);
}

static void *start(void *child)
{
    return pfs_child_start(child) ? NULL : child;
}

static void test_child__dies_with_the_thread_that_started_it(void **state)
{
    struct pfs_child child = {.args = FOR_LONG, .death_signal = SIGKILL};
    pthread_t thread;
    void *started;

    (void)state;
    assert_int_equal(pthread_create(&thread, NULL, start, &child), 0);
    assert_int_equal(pthread_join(thread, &started), 0);
    assert_non_null(started);
    assert_int_equal(pfs_child_wait(&child), 0);
    assert_true(WIFSIGNALED(child.status) && WTERMSIG(child.status) == SIGKILL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_child__output_and_status),
        cmocka_unit_test(test_child__says_why_it_does_not_run),
        cmocka_unit_test(test_child__gets_only_the_descriptors_asked_for),
        cmocka_unit_test(test_child__signals),
        cmocka_unit_test(test_child__a_deadline_kills_its_group),
        cmocka_unit_test(test_child__an_interruption_ends_it),
        cmocka_unit_test(test_child__dies_with_the_thread_that_started_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
