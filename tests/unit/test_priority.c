/* Urgent threads: when they are raised, and what keeps them from starving others. */
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/priority.h"

#define MS          UINT64_C(1000000)
#define PATIENCE_NS (120 * PFS_NS_PER_S)

static void test_priority__pressure_is_many_long_waits(void **state)
{
    struct pfs_cpu_waits since = {0};

    (void)state;
    assert_false(pfs_priority_shows_pressure(&since, (struct pfs_cpu_waits){4 * MS, 1}));
    assert_true(pfs_priority_shows_pressure(&since, (struct pfs_cpu_waits){32 * MS, 9}));
    assert_false(pfs_priority_shows_pressure(&since, (struct pfs_cpu_waits){33 * MS, 10}));
    /* Idle CPUs that take long to wake up. */
    assert_false(pfs_priority_shows_pressure(&since, (struct pfs_cpu_waits){1000 * MS, 10000}));
    /* That calm time doesn't hide what follows. */
    assert_true(pfs_priority_shows_pressure(&since, (struct pfs_cpu_waits){1040 * MS, 10010}));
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
    pfs_priority_stop();
    return 0;
}

/* Start, and make this thread urgent. Returns false if threads can't become real-time here. */
static bool start_realtime(void)
{
    pfs_priority_start();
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
        skip();
    PRESS_UNTIL(start_offspring());
    PRESS_UNTIL(!is_realtime(0) && has_level("realtime") &&
                pfs_mono_ns() % PFS_PRIORITY_PERIOD_NS >=
                    PFS_PRIORITY_PERIOD_NS - PFS_PRIORITY_REST_NS);
    PRESS_UNTIL(is_realtime(0));
    pfs_priority_stop();
    assert_false(is_realtime(0));
    assert_false(pfs_priority_is_pressed());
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
    pfs_priority_start();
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
        cmocka_unit_test_teardown(test_priority__is_raised_with_rests_and_is_not_inherited, stop),
        cmocka_unit_test_teardown(test_priority__endless_loops_are_held_back, stop),
        cmocka_unit_test_teardown(test_priority__a_nice_value_turns_it_off, stop),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
