/* Urgent threads: when they are raised, and what keeps them from starving others. */
#include <dlfcn.h>
#include <glob.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/priority.h"
#include "tests/lib/skip.h"

#define MS          UINT64_C(1000000)
#define PATIENCE_NS (120 * PFS_NS_PER_S)

static bool shows(struct pfs_cpu_waits *since, uint64_t waited_ms, uint64_t runs, uint64_t at_ms)
{
    return pfs_priority_shows_pressure(since,
                                       (struct pfs_cpu_waits){waited_ms * MS, runs, at_ms * MS});
}

static void test_priority__pressure_is_many_long_waits(void **state)
{
    struct pfs_cpu_waits since = {0};

    (void)state;
    assert_false(shows(&since, 4, 1, 20));
    assert_true(shows(&since, 32, 9, 100));
    assert_false(shows(&since, 33, 10, 120));
    /* Idle CPUs that take long to wake up. */
    assert_false(shows(&since, 1000, 10000, 5000));
    /* That calm time doesn't hide what follows. */
    assert_true(shows(&since, 1040, 10010, 5100));
    /* The heartbeats of an idle daemon on a busy machine. */
    for (uint64_t i = 1; i < 100; i++)
        assert_false(shows(&since, 1040 + i * 32, 10010 + i * 8, 5100 + i * 6000));
}

static void test_priority__the_share_is_half_and_is_not_saved_up(void **state)
{
    const uint64_t half_ns = PFS_PRIORITY_PERIOD_NS / 2;
    uint64_t debt_ns = 0;

    (void)state;
    for (unsigned i = 0; i < 100; i++)
        assert_true(pfs_priority_charge(&debt_ns, 0, 1));
    assert_true(pfs_priority_charge(&debt_ns, half_ns, 1));
    assert_false(pfs_priority_charge(&debt_ns, 2 * half_ns, 1));
    assert_false(pfs_priority_charge(&debt_ns, half_ns, 1));
    for (unsigned i = 0; i < 100; i++)
        assert_false(pfs_priority_charge(&debt_ns, 2 * half_ns, 1));
    assert_true(pfs_priority_charge(&debt_ns, 0, 1));
    assert_true(pfs_priority_charge(&debt_ns, 4 * half_ns, 4));
    assert_false(pfs_priority_charge(&debt_ns, 4 * half_ns + 1, 4));
}

/* --- with the kernel -------------------------------------------------------------------------- */

static atomic_bool stall_wanted, stalled;

static bool is_realtime(pid_t id)
{
    return (sched_getscheduler(id) & ~SCHED_RESET_ON_FORK) == SCHED_FIFO;
}

static bool has_level(const char *level)
{
    return strcmp(pfs_priority_stats().level, level) == 0;
}

/* Keep the pressure up until the condition holds. */
#define PRESS_UNTIL(condition)                                                                     \
    for (const uint64_t until_ns = pfs_mono_ns() + PATIENCE_NS; !(condition); usleep(300)) {       \
        assert_true(pfs_mono_ns() < until_ns);                                                     \
        pfs_priority_press();                                                                      \
    }

static int stop(void **state)
{
    (void)state;
    stall_wanted = false;
    pfs_priority_stop();
    return 0;
}

/* Start, and make this thread urgent. Returns false if threads can't become real-time here. */
static bool start_realtime(void)
{
    pfs_priority_start(PFS_PRIORITY_NORMAL);
    pfs_priority_urgent();
    PRESS_UNTIL(!has_level("normal"));
    return has_level("realtime");
}

static void *note_realtime(void *out)
{
    *(bool *)out = is_realtime(0);
    return NULL;
}

/* Returns whether this thread was real-time before and after. */
static bool start_offspring(void)
{
    const bool before = is_realtime(0);
    bool inherited = true;
    pthread_t thread;
    pid_t child;
    int status;

    if (!before)
        return false;
    assert_int_equal(pthread_create(&thread, NULL, note_realtime, &inherited), 0);
    pthread_join(thread, NULL);
    assert_false(inherited);
    if ((child = fork()) == 0)
        _exit(is_realtime(0));
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    return is_realtime(0);
}

static void test_priority__is_raised_with_rests_and_is_not_inherited(void **state)
{
    (void)state;
    if (!start_realtime())
        skip_for_lack_of("CAP_SYS_NICE, for real-time threads");
    PRESS_UNTIL(start_offspring());
    PRESS_UNTIL(!is_realtime(0) && has_level("realtime") &&
                pfs_mono_ns() % PFS_PRIORITY_PERIOD_NS >=
                    PFS_PRIORITY_PERIOD_NS - PFS_PRIORITY_REST_NS);
    PRESS_UNTIL(is_realtime(0));
    assert_true(syscall(SYS_ioprio_get, 1, 0) >> 13 >= 2); /* best effort, or idle */
    pfs_priority_stop();
    assert_false(is_realtime(0));
    assert_false(pfs_priority_is_pressed());
}

static bool has_governor(void)
{
    bool found = false;
    glob_t names;

    assert_int_equal(glob("/proc/self/task/*/comm", 0, NULL, &names), 0);
    for (size_t i = 0; i < names.gl_pathc; i++) {
        FILE *f = fopen(names.gl_pathv[i], "re");
        char name[20];

        found |= f && fgets(name, sizeof(name), f) && strcmp(name, "priority\n") == 0;
        if (f)
            fclose(f);
    }
    globfree(&names);
    return found;
}

static void test_priority__has_a_thread_only_under_pressure(void **state)
{
    (void)state;
    pfs_priority_start(PFS_PRIORITY_NORMAL);
    if (has_level("off"))
        skip_for_lack_of("CAP_SYS_NICE");
    assert_false(has_governor());
    for (unsigned i = 0; i < 2; i++) {
        PRESS_UNTIL(has_governor());
        for (const uint64_t until_ns = pfs_mono_ns() + PATIENCE_NS; has_governor(); usleep(20000))
            assert_true(pfs_mono_ns() < until_ns);
        assert_true(has_level("normal"));
    }
}

/* The thread "priority" sleeps here. On request it gets stuck while the main one is real-time. */
int sem_clockwait(sem_t *sem, clockid_t clock, const struct timespec *until)
{
    int (*real)(sem_t *, clockid_t, const struct timespec *);

    stalled = stall_wanted && is_realtime(getpid());
    while (stalled && stall_wanted)
        usleep(1000);
    *(void **)&real = dlsym(RTLD_NEXT, "sem_clockwait");
    return real(sem, clock, until);
}

static void test_priority__a_thread_lowers_itself_if_nobody_else_does(void **state)
{
    struct timespec used;
    time_t limit;

    (void)state;
    if (!start_realtime())
        skip_for_lack_of("CAP_SYS_NICE, for real-time threads");
    stall_wanted = true;
    PRESS_UNTIL(stalled);
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    for (limit = used.tv_sec + 3; is_realtime(0) && used.tv_sec < limit;)
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    assert_false(is_realtime(0));
    stall_wanted = false;
    PRESS_UNTIL(is_realtime(0));
}

static void *loop(void *ends)
{
    pfs_priority_urgent();
    while (!*(atomic_bool *)ends)
        continue;
    return NULL;
}

/* All threads share one CPU, so this one only gets on if the loops are held back. */
static void test_priority__endless_loops_are_held_back(void **state)
{
    const uint64_t limited = pfs_priority_stats().limited;
    atomic_bool ends = false;
    pthread_t threads[3];
    cpu_set_t all, one;

    (void)state;
    assert_int_equal(sched_getaffinity(0, sizeof(all), &all), 0);
    CPU_ZERO(&one);
    CPU_SET((unsigned)sched_getcpu(), &one);
    assert_int_equal(sched_setaffinity(0, sizeof(one), &one), 0);
    if (start_realtime()) {
        for (unsigned i = 0; i < 3; i++)
            assert_int_equal(pthread_create(&threads[i], NULL, loop, &ends), 0);
        PRESS_UNTIL(pfs_priority_stats().limited >= limited + 2);
        ends = true;
        for (unsigned i = 0; i < 3; i++)
            pthread_join(threads[i], NULL);
    }
    assert_int_equal(sched_setaffinity(0, sizeof(all), &all), 0);
}

/* The last test: a user can't take the nice value back. */
static void test_priority__a_nice_value_turns_it_off(void **state)
{
    (void)state;
    assert_int_equal(setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) < 1 ? 1 : 19), 0);
    pfs_priority_start(PFS_PRIORITY_NORMAL);
    pfs_priority_urgent();
    pfs_priority_press();
    assert_true(has_level("off"));
    assert_false(pfs_priority_is_pressed());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_priority__pressure_is_many_long_waits),
        cmocka_unit_test(test_priority__the_share_is_half_and_is_not_saved_up),
        cmocka_unit_test_teardown(test_priority__has_a_thread_only_under_pressure, stop),
        cmocka_unit_test_teardown(test_priority__is_raised_with_rests_and_is_not_inherited, stop),
        cmocka_unit_test_teardown(test_priority__a_thread_lowers_itself_if_nobody_else_does, stop),
        cmocka_unit_test_teardown(test_priority__endless_loops_are_held_back, stop),
        cmocka_unit_test_teardown(test_priority__a_nice_value_turns_it_off, stop),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
