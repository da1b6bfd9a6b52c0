/* What a keeper does with a mount in each state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "apps/csi/csi_keeper_plan.h"

#define MS UINT64_C(1000000)

/* keeper: o for the oldest, n for the newest, l if it is leaving, p if it has its own pod, and e if
 * the mount is ending. */
static struct csi_keeper_facts facts_of(enum csi_supervisor_kind supervisor,
                                        enum csi_mount_state mount, const char *keeper)
{
    return (struct csi_keeper_facts){.supervisor = supervisor,
                                     .mount = mount,
                                     .is_oldest = strchr(keeper, 'o'),
                                     .is_newest = strchr(keeper, 'n'),
                                     .is_leaving = strchr(keeper, 'l'),
                                     .has_own_pod = strchr(keeper, 'p'),
                                     .is_ending = strchr(keeper, 'e')};
}

#define FACTS(supervisor, mount, keeper)                                                           \
    facts_of(CSI_SUPERVISOR_##supervisor, CSI_MOUNT_##mount, keeper)
#define ROW(was, supervisor, mount, keeper, state, action, is_awaited)                             \
    {                                                                                              \
        CSI_KEEPER_##was, FACTS(supervisor, mount, keeper), CSI_KEEPER_##state,                    \
            CSI_KEEPER_##action, is_awaited                                                        \
    }

static void test_csi_keeper_plan__states_and_actions(void **state)
{
    const struct {
        enum csi_keeper_state was;
        struct csi_keeper_facts facts;
        enum csi_keeper_state state;
        enum csi_keeper_action action;
        bool is_awaited;
    } rows[] = {
        ROW(NEW, OURS, SERVING, "on", KEPT, WAIT, false),
        ROW(NEW, CURRENT, SERVING, "on", KEPT, WAIT, false),
        ROW(KEPT, OURS, PAUSED, "on", STARTING, WAIT, true),
        ROW(NEW, CURRENT, PAUSED, "on", STARTING, WAIT, true),

        ROW(NEW, FOREIGN, SERVING, "n", FOREIGN, TAKE_OVER, true),
        ROW(NEW, FOREIGN, PAUSED, "n", FOREIGN, TAKE_OVER, true),
        ROW(KEPT, FOREIGN, SERVING, "o", FOREIGN, WAIT, true),
        ROW(STRANDED, FOREIGN, SERVING, "n", STRANDED, TAKE_OVER, false),
        ROW(STRANDED, FOREIGN, FENCED, "n", STRANDED, WAIT, false),
        ROW(STRANDED, NONE, PAUSED, "on", PAUSED, REVIVE, true),

        ROW(FOREIGN, FOREIGN, FENCED, "n", FAILING, WAIT, false),
        ROW(KEPT, OURS, DEAD, "on", FAILING, WAIT, false),
        ROW(KEPT, NONE, SERVING, "n", ORPHANED, REVIVE, true),
        ROW(KEPT, NONE, PAUSED, "o", PAUSED, REVIVE, true),
        ROW(FOREIGN, NONE, PAUSED, "n", PAUSED, CONTINUE, true),
        ROW(FOREIGN, NONE, PAUSED, "", PAUSED, CONTINUE, true),
        ROW(FAILING, NONE, DEAD, "", DEAD, REVIVE, false),
        ROW(FAILING, NONE, FENCED, "", FENCED, REVIVE, false),
        ROW(RELEASED, NONE, FENCED, "on", RELEASED, WAIT, false),
        ROW(RELEASED, NONE, DEAD, "on", DEAD, REVIVE, false),

        ROW(KEPT, OURS, SERVING, "onlp", KEPT, PARK, false),
        ROW(KEPT, OURS, SERVING, "onl", KEPT, WAIT, false),
        ROW(KEPT, NONE, PAUSED, "onlp", PAUSED, WAIT, true),
        ROW(NEW, FOREIGN, SERVING, "nlp", FOREIGN, WAIT, true),

        ROW(KEPT, OURS, SERVING, "onlpe", KEPT, FINISH, false),
        ROW(NEW, FOREIGN, SERVING, "e", FOREIGN, FINISH, true),
        ROW(RELEASED, NONE, FENCED, "e", RELEASED, FINISH, false),
    };

    (void)state;
    assert_true(csi_keeper_awaits(CSI_KEEPER_NEW));
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
        const struct csi_keeper_plan plan =
            csi_keeper_decide((struct csi_keeper_plan){.state = rows[i].was}, &rows[i].facts);

        if (plan.state != rows[i].state || plan.action != rows[i].action ||
            csi_keeper_awaits(plan.state) != rows[i].is_awaited)
            fail_msg("row %zu: state %d, action %d", i, plan.state, plan.action);
    }
}

/* Wait until the plan allows an action, check which it is, and end it with a result. */
static void attempt(struct csi_keeper_plan *plan, struct csi_keeper_facts facts,
                    enum csi_keeper_action action, enum csi_keeper_result result)
{
    facts.now_ns = plan->retry_ns;
    *plan = csi_keeper_decide(*plan, &facts);
    assert_int_equal(plan->action, action);
    *plan = csi_keeper_conclude(*plan, result, facts.now_ns);
}

static void test_csi_keeper_plan__oldest_gives_up_after_a_minute(void **state)
{
    struct csi_keeper_plan plan = {0};

    (void)state;
    for (int i = 0; i < CSI_KEEPER_ATTEMPTS; i++)
        attempt(&plan, FACTS(NONE, PAUSED, "o"), CSI_KEEPER_REVIVE, CSI_RESULT_FAILED);
    assert_int_equal(plan.retry_ns, 63500 * MS);
    attempt(&plan, FACTS(NONE, PAUSED, "n"), CSI_KEEPER_CONTINUE, CSI_RESULT_FAILED);
    attempt(&plan, FACTS(NONE, PAUSED, "o"), CSI_KEEPER_GIVE_UP, CSI_RESULT_FAILED);

    /* The next pause has all its attempts, and only this keeper's own revivals count. */
    attempt(&plan, FACTS(OURS, SERVING, "o"), CSI_KEEPER_WAIT, CSI_RESULT_DONE);
    for (int i = 0; i < 2 * CSI_KEEPER_ATTEMPTS; i++) {
        attempt(&plan, FACTS(NONE, PAUSED, "o"), CSI_KEEPER_REVIVE, CSI_RESULT_BUSY);
        attempt(&plan, FACTS(NONE, PAUSED, "n"), CSI_KEEPER_CONTINUE, CSI_RESULT_FAILED);
    }
}

static void test_csi_keeper_plan__failure_delays_all_but_parking(void **state)
{
    const struct csi_keeper_facts dead = FACTS(NONE, DEAD, "on"), ending = FACTS(NONE, DEAD, "e");
    const struct csi_keeper_facts leaving = FACTS(OURS, SERVING, "lp");
    struct csi_keeper_plan plan = {0};

    (void)state;
    attempt(&plan, dead, CSI_KEEPER_REVIVE, CSI_RESULT_CANCELED);
    assert_int_equal(plan.retry_ns, 0);
    attempt(&plan, dead, CSI_KEEPER_REVIVE, CSI_RESULT_FAILED);
    assert_int_equal(csi_keeper_decide(plan, &dead).action, CSI_KEEPER_WAIT);
    assert_int_equal(csi_keeper_decide(plan, &ending).action, CSI_KEEPER_WAIT);
    assert_int_equal(csi_keeper_decide(plan, &leaving).action, CSI_KEEPER_PARK);
}

static void test_csi_keeper_plan__results_that_are_remembered(void **state)
{
    const struct csi_keeper_facts foreign = FACTS(FOREIGN, SERVING, "n");
    const struct csi_keeper_facts left = FACTS(NONE, PAUSED, "on");
    struct csi_keeper_plan plan = {0};

    (void)state;
    attempt(&plan, foreign, CSI_KEEPER_TAKE_OVER, CSI_RESULT_STRANDED);
    attempt(&plan, foreign, CSI_KEEPER_TAKE_OVER, CSI_RESULT_POSTPONED);
    assert_int_equal(plan.state, CSI_KEEPER_STRANDED);
    assert_int_equal(csi_keeper_decide(plan, &foreign).action, CSI_KEEPER_WAIT);
    assert_int_equal(csi_keeper_decide(plan, &left).action, CSI_KEEPER_REVIVE);
    attempt(&plan, foreign, CSI_KEEPER_TAKE_OVER, CSI_RESULT_FAILED);
    assert_int_equal(plan.state, CSI_KEEPER_FOREIGN);

    attempt(&plan, FACTS(NONE, FENCED, "on"), CSI_KEEPER_REVIVE, CSI_RESULT_FAILED);
    attempt(&plan, FACTS(NONE, FENCED, "on"), CSI_KEEPER_REVIVE, CSI_RESULT_RELEASED);
    attempt(&plan, FACTS(NONE, FENCED, "on"), CSI_KEEPER_WAIT, CSI_RESULT_DONE);
}

/* csi_keeper_decide() asserts the invariants. */
static void test_csi_keeper_plan__invariants_hold_for_all_inputs(void **state)
{
    (void)state;
    for (unsigned was = CSI_KEEPER_NEW; was <= CSI_KEEPER_RELEASED; was++)
        for (unsigned bits = 0; bits < 1U << 10; bits++) {
            const struct csi_keeper_plan plan = {.state = was,
                                                 .attempts = bits & 512 ? CSI_KEEPER_ATTEMPTS : 0};
            const struct csi_keeper_facts facts = {.mount = bits & 3,
                                                   .supervisor = bits >> 2 & 3,
                                                   .is_ending = bits & 16,
                                                   .is_oldest = bits & 32,
                                                   .is_newest = bits & 64,
                                                   .is_leaving = bits & 128,
                                                   .has_own_pod = bits & 256};

            assert_int_not_equal(csi_keeper_decide(plan, &facts).state, CSI_KEEPER_NEW);
        }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_csi_keeper_plan__states_and_actions),
        cmocka_unit_test(test_csi_keeper_plan__oldest_gives_up_after_a_minute),
        cmocka_unit_test(test_csi_keeper_plan__failure_delays_all_but_parking),
        cmocka_unit_test(test_csi_keeper_plan__results_that_are_remembered),
        cmocka_unit_test(test_csi_keeper_plan__invariants_hold_for_all_inputs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
