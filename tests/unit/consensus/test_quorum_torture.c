/* Random disasters: safekeepers are killed and frozen, writers crash, lose what was never synced,
 * or are overtaken by another machine while they write. Whatever was acknowledged is there, on the
 * writers and in the end on each safekeeper.
 *
 * SEED=n replays (but for timing), STEPS=n makes it longer. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/log.h"
#include "tests/lib/envnum.h"
#include "tests/lib/layer_model.h"
#include "tests/lib/qmachine.h"
#include "tests/lib/skprocs.h"

#define MACHINES 3

static struct skprocs nodes;
static struct qworld world;
static struct pfs_members three;
static struct qmachine machines[MACHINES];
static bool up[MACHINES];
static unsigned current; /* the machine that writes */
static uint64_t random_state;
static bool verbose;

#define say(...)                                                                                   \
    do {                                                                                           \
        if (verbose)                                                                               \
            fprintf(stderr, __VA_ARGS__);                                                          \
    } while (0)

static unsigned any(unsigned limit)
{
    return (unsigned)(model_random(&random_state) % limit);
}

static void must(int err)
{
    if (err)
        fail_msg("%s", pfs_err_message());
}

/* --- safekeepers ------------------------------------------------------------------------------ */

static unsigned count_well(void)
{
    unsigned n = 0;

    for (unsigned id = 1; id <= 3; id++)
        n += nodes.at[id].pid && !nodes.at[id].stopped;
    return n;
}

static void heal(void)
{
    for (unsigned id = 1; id <= 3; id++) {
        if (!nodes.at[id].pid)
            skproc_start(&nodes, id);
        else if (nodes.at[id].stopped)
            skproc_freeze(&nodes, id, false);
    }
}

/* One of them, until so many are left that are well. */
static void harm(unsigned left)
{
    while (count_well() > left) {
        unsigned id = 1 + any(3);

        if (!nodes.at[id].pid || nodes.at[id].stopped)
            continue;
        say("  harm %u\n", id);
        if (any(3) == 0)
            skproc_freeze(&nodes, id, true);
        else
            skproc_kill(&nodes, id);
    }
}

/* --- writers ---------------------------------------------------------------------------------- */

static void start_machine(unsigned i)
{
    char name[8];

    snprintf(name, sizeof(name), "m%u", i);
    qmachine_init(&machines[i], &world, nodes.top, name, &three);
    qmachine_up(&machines[i]);
    up[i] = true;
}

static void crash(unsigned i)
{
    if (!up[i])
        return;
    qmachine_down(&machines[i]);
    up[i] = false;
}

/* It may have burnt down, or had its power cut. */
static void come_back(unsigned i)
{
    start_machine(i);
    switch (any(4)) {
    case 0:
        qmachine_wipe(&machines[i]);
        break;
    case 1:
        qmachine_power_cut(&machines[i], &random_state);
        break;
    }
}

static void acquire(unsigned i)
{
    must(qmachine_acquire(&machines[i]));
    current = i;
    say("  machine %u writes, from record %u on\n", i, machines[i].n);
}

static void append_some(struct qmachine *m)
{
    unsigned n = 1 + any(12);

    for (unsigned i = 0; i < n; i++) {
        uint32_t len = any(20) == 0 ? 1 + any(900000) : 1 + any(20000);

        if (qmachine_append(m, len))
            return; /* it is fenced */
    }
}

struct syncer {
    struct qmachine *m;
    pthread_t thread;
    int result;
};

static void *run_sync(void *ctx)
{
    struct syncer *s = ctx;

    s->result = qmachine_sync(s->m);
    return NULL;
}

static void start_sync(struct syncer *s, unsigned i)
{
    s->m = &machines[i];
    assert_int_equal(pthread_create(&s->thread, NULL, run_sync, s), 0);
}

static int end_sync(struct syncer *s)
{
    pthread_join(s->thread, NULL);
    return s->result;
}

/* --- what happens ----------------------------------------------------------------------------- */

static void write_some(void)
{
    append_some(&machines[current]);
    must(qmachine_sync(&machines[current]));
}

static void write_while_harmed(void)
{
    struct syncer sync;

    append_some(&machines[current]);
    start_sync(&sync, current);
    harm(any(2));
    heal();
    assert_int_equal(end_sync(&sync), 0);
}

static void crash_and_come_back(void)
{
    unsigned i = current;

    append_some(&machines[i]);
    crash(i);
    come_back(i);
    acquire(i);
}

/* While it waits for a quorum that isn't there. */
static void crash_without_quorum(void)
{
    struct syncer sync;
    unsigned i = current;

    harm(any(2));
    append_some(&machines[i]);
    start_sync(&sync, i);
    pfs_quorum_stop(machines[i].quorum);
    (void)end_sync(&sync);
    crash(i);
    heal();
    come_back(i);
    acquire(i);
}

/* Another one takes over from one that goes on writing. */
static void take_over(void)
{
    unsigned old = current, next = (old + 1 + any(MACHINES - 1)) % MACHINES;
    struct syncer sync;

    if (!up[next])
        come_back(next);
    append_some(&machines[old]);
    start_sync(&sync, old);
    acquire(next);
    (void)end_sync(&sync); /* it came first, or is fenced */
    append_some(&machines[old]);
    append_some(&machines[next]);
    assert_int_equal(qmachine_sync(&machines[old]), PFS_EFENCED);
    must(qmachine_sync(&machines[next]));
    crash(old);
}

static void step(unsigned number)
{
    unsigned what = any(100);

    say("step %u: %u (%u acknowledged, %u are well)\n", number, what, world.acked, count_well());
    if (what < 50)
        write_some();
    else if (what < 60)
        harm(2);
    else if (what < 70)
        heal();
    else if (what < 80)
        write_while_harmed();
    else if (what < 88)
        crash_and_come_back();
    else if (what < 92)
        crash_without_quorum();
    else
        take_over();
}

static bool none_lags(void *ctx)
{
    struct qmachine *m = ctx;
    json_t *status = pfs_quorum_status(m->quorum), *list, *one;
    bool none = true;
    size_t i;

    list = json_object_get(status, "safekeepers");
    json_array_foreach(list, i, one) {
        none &= strcmp(json_string_value(json_object_get(one, "state")), "open") == 0 &&
                json_integer_value(json_object_get(one, "lag_bytes")) == 0;
    }
    json_decref(status);
    return none;
}

static void check_safekeepers(void)
{
    char dir[128];
    struct pfs_io *io;

    must(pfs_io_posix_create(nodes.top, &io));
    for (unsigned id = 1; id <= 3; id++) {
        skproc_kill(&nodes, id);
        snprintf(dir, sizeof(dir), "%u/volumes/71756f72-756d-2d6f-662d-612d74657374/%u/journal", id,
                 (unsigned)world.branch);
        qworld_check(&world, io, dir);
    }
    io->ops->destroy(io);
}

static void test_quorum_torture__nothing_acknowledged_is_lost(void **state)
{
    unsigned long steps = number_of("STEPS", 120), seed = number_of("SEED", 0);

    (void)state;
    verbose = getenv("SEED") != NULL;
    if (!verbose)
        seed = (unsigned long)(pfs_wall_ns() / 1000 % 1000000);
    print_message("SEED=%lu STEPS=%lu\n", seed, steps);
    random_state = seed + 1;
    qworld_init(&world, 5);
    skprocs_begin(&nodes);
    for (unsigned id = 1; id <= 3; id++)
        skproc_start(&nodes, id);
    three = skprocs_members(&nodes, 1, 3);
    start_machine(0);
    acquire(0);
    for (unsigned i = 0; i < steps; i++)
        step(i);
    heal();
    write_some();
    qmachine_until(none_lags, &machines[current], "all safekeepers have all");
    for (unsigned i = 0; i < MACHINES; i++)
        crash(i);
    start_machine(0);
    qmachine_wipe(&machines[0]);
    acquire(0);
    write_some();
    qmachine_until(none_lags, &machines[0], "all safekeepers have all");
    crash(0);
    check_safekeepers();
    print_message("%u records by %u writers\n", world.acked, world.lives);
    skprocs_end(&nodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_quorum_torture__nothing_acknowledged_is_lost),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests_name("quorum torture", tests, NULL, NULL);
}
