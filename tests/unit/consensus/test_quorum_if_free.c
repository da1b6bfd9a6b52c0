/* Elections that may not disturb a writer, against real safekeepers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "consensus/client/safekeeper_reports.h"
#include "tests/lib/qmachine.h"
#include "tests/lib/skprocs.h"

static struct skprocs nodes;
static struct qworld world;
static struct pfs_members three;
static struct qmachine a, b, c;

static int setup(void **state)
{
    (void)state;
    qworld_init(&world, 3);
    skprocs_begin(&nodes);
    for (unsigned id = 1; id <= 3; id++)
        skproc_start(&nodes, id);
    three = skprocs_members(&nodes, 1, 3);
    qmachine_init(&a, &world, nodes.top, "a", &three);
    qmachine_init(&b, &world, nodes.top, "b", &three);
    qmachine_init(&c, &world, nodes.top, "c", &three);
    a.mode = b.mode = c.mode = PFS_ACQUIRE_IF_FREE;
    qmachine_up(&a);
    qmachine_up(&b);
    qmachine_up(&c);
    assert_int_equal(qmachine_acquire(&a), 0);
    qmachine_write(&a, 100);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    qmachine_down(&a);
    qmachine_down(&b);
    qmachine_down(&c);
    skprocs_end(&nodes);
    return 0;
}

static struct pfs_segment_id branch_id(void)
{
    struct pfs_segment_id id = {.branch = world.branch};

    memcpy(id.uuid, world.uuid, 16);
    return id;
}

static int hold(struct qmachine *m)
{
    struct pfs_replication *all = pfs_quorum_replication(m->quorum);
    const struct pfs_segment_id id = branch_id();
    pfs_lsn end;

    return all->ops->hold(all, &id, PFS_ACQUIRE_IF_FREE, &end);
}

static void let_go(struct qmachine *m)
{
    struct pfs_replication *all = pfs_quorum_replication(m->quorum);

    all->ops->let_go(all, world.branch);
}

static uint64_t highest_term(void)
{
    struct pfs_reports reports;
    uint64_t term = 0;

    assert_int_equal(pfs_reports_ask(&three, NULL, world.uuid, 60000, &reports), 0);
    for (unsigned i = 0; i < reports.n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports.at[i], world.uuid, world.branch);

        if (pfs_json_uint(branch, "term") > term)
            term = pfs_json_uint(branch, "term");
    }
    pfs_reports_release(&reports);
    return term;
}

struct attempt {
    struct qmachine *m;
    pthread_t thread;
    int err;
};

static void *try_to_acquire(void *arg)
{
    struct attempt *t = arg;

    t->err = qmachine_acquire(t->m);
    return NULL;
}

static void begin(struct attempt *t, struct qmachine *m)
{
    t->m = m;
    assert_int_equal(pthread_create(&t->thread, NULL, try_to_acquire, t), 0);
}

static int finish(struct attempt *t)
{
    pthread_join(t->thread, NULL);
    return t->err;
}

/* Each test begins and ends with `a` as the writer. */

static void test_if_free__a_refusal_raises_no_term(void **state)
{
    const uint64_t term = highest_term();

    (void)state;
    pfs_quorum_set_patience(b.quorum, 0);
    assert_int_equal(qmachine_acquire(&b), PFS_EBUSY);
    assert_non_null(strstr(pfs_err_message(), "another mount, at 127.0.0.1:"));
    assert_int_equal(hold(&b), PFS_EBUSY);
    pfs_quorum_set_patience(b.quorum, PFS_QUORUM_PATIENCE_MS);
    assert_int_equal(highest_term(), term);
    qmachine_write(&a, 100);
}

static void test_if_free__of_two_contenders_one_wins(void **state)
{
    (void)state;
    for (int round = 0; round < 2; round++) {
        struct attempt x, y;
        struct qmachine *winner;

        qmachine_release(&a);
        begin(&x, &b);
        begin(&y, &c);
        assert_int_equal(finish(&x) + finish(&y), PFS_EBUSY);
        winner = x.err ? &c : &b;
        qmachine_write(winner, 100);
        qmachine_release(winner);
        assert_int_equal(qmachine_acquire(&a), 0);
    }
}

/* On another machine, and then in the same process. */
static void test_if_free__a_holder_is_waited_for(void **state)
{
    struct qmachine *const holders[] = {&b, &a};

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        struct attempt t;

        qmachine_release(&a);
        assert_int_equal(hold(holders[i]), 0);
        pfs_quorum_set_patience(a.quorum, 0);
        begin(&t, &a);
        usleep(500000); /* it would have been refused by now */
        let_go(holders[i]);
        assert_int_equal(finish(&t), 0);
        pfs_quorum_set_patience(a.quorum, PFS_QUORUM_PATIENCE_MS);
    }
}

static void test_if_free__silent_safekeepers_say_nothing(void **state)
{
    (void)state;
    qmachine_release(&a);
    skproc_freeze(&nodes, 1, true);
    skproc_freeze(&nodes, 2, true);
    pfs_cancel_at(pfs_mono_ns() + PFS_NS_PER_S / 2);
    assert_int_equal(hold(&b), PFS_ECANCELED);
    pfs_cancel_at(0);
    skproc_freeze(&nodes, 1, false);
    skproc_freeze(&nodes, 2, false);
    assert_int_equal(qmachine_acquire(&a), 0);
}

static uint64_t term_of(struct qmachine *m)
{
    json_t *status = pfs_quorum_status(m->quorum);
    const uint64_t term =
        pfs_json_uint(json_array_get(json_object_get(status, "branches"), 0), "term");

    json_decref(status);
    return term;
}

static int resend(uint64_t term)
{
    const struct pfs_acquire how = {
        .io = a.io, .dir = a.name, .id = branch_id(), .from = PFS_LSN_FIRST};

    return pfs_quorum_resend(a.quorum, &how, term, true);
}

static void test_if_free__only_a_writer_ends_a_mount_that_resumes(void **state)
{
    uint64_t term = term_of(&a);
    pfs_lsn end;

    (void)state;
    qmachine_write(&a, 100);
    qmachine_release(&a);
    assert_int_equal(hold(&b), 0);
    let_go(&b);
    end = a.end;
    assert_int_equal(resend(term), 0);
    assert_int_equal(qmachine_acquire(&a), 0);
    assert_int_equal(a.end, end);

    term = term_of(&a);
    qmachine_release(&a);
    assert_int_equal(qmachine_acquire(&b), 0);
    assert_int_equal(resend(term), PFS_EFENCED);
    qmachine_write(&b, 100); /* it wasn't disturbed */
    qmachine_release(&b);
    assert_int_equal(resend(term), PFS_EFENCED);
    assert_int_equal(qmachine_acquire(&a), 0);
}

/* `a` dies, and begins to resume. */
static void resend_in_place(void)
{
    a.after_term = term_of(&a);
    qmachine_release(&a);
    pfs_quorum_destroy(a.quorum);
    qmachine_up(&a);
    assert_int_equal(resend(a.after_term), 0);
}

static void test_if_free__no_writer_may_come_while_a_mount_resumes(void **state)
{
    (void)state;
    qmachine_write(&a, 100);
    assert_int_equal(qmachine_append(&a, 100), 0);
    resend_in_place();
    assert_int_equal(qmachine_acquire(&a), 0);

    resend_in_place();
    assert_int_equal(qmachine_acquire(&b), 0);
    qmachine_write(&b, 100);
    qmachine_release(&b);
    assert_int_equal(qmachine_acquire(&a), PFS_EFENCED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_if_free__a_refusal_raises_no_term),
        cmocka_unit_test(test_if_free__of_two_contenders_one_wins),
        cmocka_unit_test(test_if_free__a_holder_is_waited_for),
        cmocka_unit_test(test_if_free__silent_safekeepers_say_nothing),
        cmocka_unit_test(test_if_free__only_a_writer_ends_a_mount_that_resumes),
        cmocka_unit_test(test_if_free__no_writer_may_come_while_a_mount_resumes),
    };

    pfs_log_set_level(PFS_LOG_ERROR);
    return cmocka_run_group_tests(tests, setup, teardown);
}
