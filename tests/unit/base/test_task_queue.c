/* The order in which a lane's tasks start, by a clock that the test sets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/task_queue.h"

#define N 1000

static struct pfs_task_queue queue;
static struct pfs_task tasks[N];
static struct pfs_lane_share shares[N];
static uint64_t poll_ns;

static int set_up(void **state)
{
    (void)state;
    queue = (struct pfs_task_queue){.rules = {.limit = 2, .most = 4}};
    memset(tasks, 0, sizeof(tasks));
    memset(shares, 0, sizeof(shares));
    return pfs_task_queue_reserve(&queue, N);
}

static int tear_down(void **state)
{
    (void)state;
    return pfs_task_queue_reserve(&queue, 0);
}

static void add(unsigned task, unsigned share, uint64_t due_ns)
{
    tasks[task].share = &shares[share];
    tasks[task].due_ns = due_ns;
    pfs_task_queue_add(&queue, &tasks[task], 0);
}

/* Returns the number of the task that has started, or -1. */
static int start(uint64_t now_ns)
{
    struct pfs_task *t = pfs_task_queue_next(&queue, now_ns, &poll_ns);

    if (t)
        pfs_task_queue_begin(&queue, t, now_ns);
    return t ? (int)(t - tasks) : -1;
}

static void test_task_queue__deadlines_come_in_order(void **state)
{
    uint64_t last_ns = 0;
    unsigned n = 0;

    (void)state;
    for (unsigned i = 0; i < N; i++)
        add(i, 0, 1 + i * 389 % N);
    for (unsigned i = 0; i < N; i += 4)
        pfs_task_queue_remove(&queue, &tasks[i]);
    for (; start(last_ns) < 0 && poll_ns != PFS_NEVER; n++) {
        const int i = start(last_ns = poll_ns);

        assert_true(i > 0 && i % 4 != 0 && tasks[i].due_ns == last_ns);
        pfs_task_queue_end(&tasks[i]);
    }
    assert_int_equal(n, N - N / 4);
}

static void test_task_queue__shares_take_turns(void **state)
{
    static const int order[] = {0, 10, 20, 1, 11, 2, 3};

    (void)state;
    for (unsigned i = 0; i < 4; i++)
        add(i, 0, 0);
    add(10, 1, 0);
    add(11, 1, 0);
    add(20, 2, 0);
    for (size_t i = 0; i < sizeof(order) / sizeof(*order); i++) {
        assert_int_equal(start(0), order[i]);
        pfs_task_queue_end(&tasks[order[i]]);
    }
    assert_int_equal(start(0), -1);
}

static void test_task_queue__only_a_first_run_passes_the_limit(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 3; i++)
        add(i, 0, 0);
    assert_int_equal(start(0), 0);
    assert_int_equal(start(0), 1);
    assert_int_equal(start(0), -1);
    for (unsigned i = 10; i < 16; i++)
        add(i, i / 2, 0);
    assert_int_equal(start(0), 10);
    assert_int_equal(start(0), 12);
    assert_int_equal(start(0), -1);
    assert_true(poll_ns == PFS_NEVER);
    tasks[20].hurried = true;
    add(20, 0, 0);
    assert_int_equal(start(0), 20);
}

static void test_task_queue__many_that_are_due_start_by_and_by(void **state)
{
    (void)state;
    queue.rules.patience_ns = 50;
    for (unsigned i = 0; i < N; i++)
        add(i, i, 0);
    for (uint64_t now_ns = 0, n = 0; n < N; now_ns += 50) { /* none of them ever ends */
        for (unsigned i = 0; i < queue.rules.most; i++)
            assert_int_equal(start(now_ns), n++);
        assert_int_equal(start(now_ns + 49), -1);
        assert_true(poll_ns == (n < N ? now_ns + 50 : PFS_NEVER));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(test_task_queue__##name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(deadlines_come_in_order),
        TEST(shares_take_turns),
        TEST(only_a_first_run_passes_the_limit),
        TEST(many_that_are_due_start_by_and_by),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
