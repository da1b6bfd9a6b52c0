/* Shared workers: the invariants of base/workers.h. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/parallel.h"
#include "base/workers.h"

#define MS   UINT64_C(1000000)
#define HOUR (3600 * PFS_NS_PER_S)

#define WAIT_UNTIL(condition)                                                                      \
    for (unsigned tries = 0; !(condition); usleep(1000))                                           \
    assert_true(++tries < 120000)

struct probe {
    struct pfs_task task;
    atomic_uint begun, ended;
    atomic_bool blocks;      /* a run doesn't end while this is set, unless the task is stopped */
    atomic_uint again;       /* so many runs ask for another one */
    atomic_uint event, seen; /* a run copies the one to the other */
    _Atomic uint64_t began_ns;
    struct pfs_task *stops; /* a run stops this task */
    char thread_name[16];
    sigset_t blocked;
};

static struct pfs_workers *pool;

static uint64_t run(void *arg)
{
    struct probe *p = arg;
    const bool again = p->again > 0;

    p->began_ns = pfs_mono_ns();
    p->seen = p->event;
    if (p->begun++ != p->ended)
        _exit(99); /* it runs twice at once */
    prctl(PR_GET_NAME, p->thread_name);
    pthread_sigmask(SIG_BLOCK, NULL, &p->blocked);
    while (p->blocks && !p->task.stopping)
        usleep(1000);
    if (p->stops)
        pfs_task_stop(p->stops);
    p->again -= again;
    p->ended++;
    return again ? pfs_mono_ns() + MS : PFS_NEVER;
}

static void start(struct probe *p, enum pfs_lane lane, uint64_t first_ns)
{
    const struct pfs_task_config config = {pool, lane, run, p, MS};

    assert_int_equal(pfs_task_start(&p->task, &config, first_ns), 0);
}

static int set_up(void **state)
{
    (void)state;
    return pfs_workers_create(&pool);
}

static int tear_down(void **state)
{
    (void)state;
    pfs_workers_destroy(pool); /* asserts that no thread is left */
    return 0;
}

static void test_workers__deadlines(void **state)
{
    static struct probe late, soon = {.again = 3};
    const uint64_t at_ns = pfs_mono_ns() + 20 * MS;

    (void)state;
    pfs_task_wake(&late.task); /* not started yet */
    start(&late, PFS_LANE_DISK, pfs_mono_ns() + HOUR);
    start(&soon, PFS_LANE_DISK, at_ns);
    pfs_task_wake_at(&soon.task, pfs_mono_ns() + HOUR); /* postpones nothing */
    WAIT_UNTIL(soon.ended == 4);
    assert_true(soon.began_ns >= at_ns + 3 * MS);
    assert_int_equal(late.begun, 0);
    pfs_task_wake_at(&late.task, pfs_mono_ns() + MS);
    WAIT_UNTIL(late.ended == 1);
    pfs_task_stop(&late.task);
    pfs_task_stop(&soon.task);
    assert_int_equal(soon.ended, 4);
    assert_string_equal(soon.thread_name, "upkeep");
    assert_true(sigismember(&soon.blocked, SIGTERM));
}

static void test_workers__woken_while_running_then_stopped(void **state)
{
    static struct probe p = {.blocks = true};

    (void)state;
    start(&p, PFS_LANE_VOLUME, 0);
    WAIT_UNTIL(p.begun == 1);
    pfs_task_wake(&p.task);
    p.blocks = false;
    WAIT_UNTIL(p.ended == 2);
    p.blocks = true;
    pfs_task_wake(&p.task);
    WAIT_UNTIL(p.begun == 3);
    pfs_task_wake(&p.task);
    pfs_task_stop(&p.task);
    assert_int_equal(p.ended, 3);
    pfs_task_nudge(&p.task);
    pfs_task_stop(&p.task);

    p.blocks = false;
    start(&p, PFS_LANE_VOLUME, PFS_NEVER);
    pfs_task_nudge(&p.task);
    WAIT_UNTIL(p.ended == 5); /* one run more than needed */
    pfs_task_stop(&p.task);
}

#define STALLED 20

static unsigned count_begun(const struct probe *all)
{
    unsigned n = 0;

    for (unsigned i = 0; i < STALLED; i++)
        n += all[i].begun;
    return n;
}

static void test_workers__a_full_lane_stops_nobody_else(void **state)
{
    static struct probe stalled[STALLED], unlimited[STALLED], other, hurried;
    const unsigned limit = pfs_lane_limit(PFS_LANE_NETWORK);

    (void)state;
    for (unsigned i = 0; i < STALLED; i++) {
        stalled[i].blocks = unlimited[i].blocks = true;
        start(&stalled[i], PFS_LANE_NETWORK, 0);
        start(&unlimited[i], PFS_LANE_VOLUME, 0);
    }
    WAIT_UNTIL(count_begun(stalled) == limit && count_begun(unlimited) == STALLED);
    start(&hurried, PFS_LANE_NETWORK, 0);
    other.stops = &stalled[STALLED - 1].task; /* which has no thread */
    start(&other, PFS_LANE_DISK, 0);
    WAIT_UNTIL(other.ended == 1);
    assert_int_equal(hurried.begun, 0);
    pfs_task_hurry(&hurried.task);
    WAIT_UNTIL(hurried.ended == 1);
    assert_int_equal(count_begun(stalled), limit);

    stalled[0].blocks = false;
    WAIT_UNTIL(stalled[limit].begun == 1); /* the one that has waited longest */
    for (unsigned i = STALLED; i-- > 0;) {
        pfs_task_stop(&stalled[i].task);
        pfs_task_stop(&unlimited[i].task);
    }
    assert_int_equal(count_begun(stalled), limit + 1);
    pfs_task_stop(&other.task);
    pfs_task_stop(&hurried.task);
}

static void test_workers__a_stalled_share_stops_no_other(void **state)
{
    static struct probe stalled[STALLED], other;
    struct pfs_workers *whole = pool, *shares[2];

    (void)state;
    for (int i = 0; i < 2; i++)
        assert_int_equal(pfs_workers_share(whole, &shares[i]), 0);
    pool = shares[0];
    for (unsigned i = 0; i < STALLED; i++) {
        stalled[i].blocks = true;
        start(&stalled[i], PFS_LANE_MERGE, 0);
    }
    WAIT_UNTIL(count_begun(stalled) == pfs_lane_limit(PFS_LANE_MERGE));
    pool = shares[1];
    start(&other, PFS_LANE_MERGE, 0);
    WAIT_UNTIL(other.ended == 1);
    assert_int_equal(count_begun(stalled), pfs_lane_limit(PFS_LANE_MERGE));
    for (unsigned i = STALLED; i-- > 0;)
        pfs_task_stop(&stalled[i].task);
    pfs_task_stop(&other.task);
    for (int i = 0; i < 2; i++)
        pfs_workers_destroy(shares[i]);
    pool = whole;
}

/* Each event must be seen by a run, whatever state the task is in when it comes. */
static int make_events(void *all, unsigned i)
{
    struct probe *p = (struct probe *)all + i % 8;

    for (unsigned n = 0; n < 100; n++) {
        const unsigned event = ++p->event;

        (n % 4 ? pfs_task_nudge : pfs_task_wake)(&p->task);
        for (unsigned tries = 0; p->seen < event; usleep(100 * (n % 16) + 1))
            if (++tries > 1000000)
                return PFS_EINTERNAL;
    }
    return 0;
}

static void test_workers__no_event_is_lost(void **state)
{
    static struct probe all[8];

    (void)state;
    for (unsigned i = 0; i < 8; i++)
        start(&all[i], PFS_LANE_MERGE, PFS_NEVER);
    assert_int_equal(pfs_parallel(16, 16, make_events, all), 0);
    for (unsigned i = 0; i < 8; i++)
        pfs_task_stop(&all[i].task);
}

static void test_workers__a_child_has_its_own_default_pool(void **state)
{
    static struct probe parents, childs;
    int status;
    pid_t child;

    (void)state;
#if defined(__SANITIZE_THREAD__) || defined(__SANITIZE_ADDRESS__) || defined(__clang__)
    return; /* sanitizers don't support threads in the child of a process with threads */
#endif
    pool = NULL;
    start(&parents, PFS_LANE_VOLUME, 0);
    WAIT_UNTIL(parents.ended == 1);
    child = fork();
    if (child == 0) {
        alarm(120);
        start(&childs, PFS_LANE_VOLUME, 0);
        while (childs.ended == 0)
            usleep(1000);
        pfs_task_stop(&childs.task);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    pfs_task_stop(&parents.task);
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_workers__##name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(deadlines),
        TEST(woken_while_running_then_stopped),
        TEST(a_full_lane_stops_nobody_else),
        TEST(a_stalled_share_stops_no_other),
        TEST(no_event_is_lost),
        cmocka_unit_test(test_workers__a_child_has_its_own_default_pool),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
