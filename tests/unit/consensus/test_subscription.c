/* Following a branch, as messages: what each side says, and when it says nothing. Losses and
 * crashes are tests/sim/quorum_followers.c's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "consensus/feed.h"
#include "consensus/subscription.h"

#define FIRST  1000
#define WINDOW 400

/* Three safekeepers and one who follows; journal is any bytes, and records have 100. */
struct scene {
    struct pfs_subscription s;
    struct pfs_feed feeds[3];
    pfs_lsn commit[3];
    bool frozen[3];
    unsigned asked, said; /* messages in both directions */
};

static void deliver(struct scene *x, const struct pfs_follows *follows)
{
    for (unsigned i = 0; i < follows->n; i++) {
        const struct pfs_message m = {
            .type = PFS_MSG_FOLLOW, .begin = follows->at[i].begin, .end = follows->at[i].end};

        assert_in_range(follows->at[i].source, 0, 2);
        pfs_feed_follow(&x->feeds[follows->at[i].source], &m);
        x->asked++;
    }
}

/* The next message of any safekeeper arrives. False: there is none. */
static bool say(struct scene *x)
{
    static unsigned char bytes[10000];
    struct pfs_follows follows = {.n = 0};
    struct pfs_message m;
    unsigned i = 0;

    while (i < 3 && (x->frozen[i] || !pfs_feed_pull(&x->feeds[i], FIRST, x->commit[i], &m)))
        i++;
    if (i == 3)
        return false;
    if (m.end > m.begin)
        m.end = m.begin + 100;
    m.data = bytes;
    m.data_len = (uint32_t)(m.end - m.begin);
    pfs_feed_sent(&x->feeds[i], &m);
    x->said++;
    (void)pfs_subscription_receive(&x->s, i, &m, &follows);
    pfs_subscription_consumed(&x->s, x->s.have, &follows);
    deliver(x, &follows);
    return true;
}

static void talk(struct scene *x)
{
    while (say(x))
        continue;
}

static void commit(struct scene *x, pfs_lsn lsn)
{
    for (unsigned i = 0; i < 3; i++)
        x->commit[i] = lsn;
    talk(x);
}

static void tick(struct scene *x)
{
    struct pfs_follows follows = {.n = 0};

    pfs_subscription_tick(&x->s, false, &follows);
    deliver(x, &follows);
    talk(x);
}

static void begin(struct scene *x)
{
    memset(x, 0, sizeof(*x));
    pfs_subscription_init(&x->s, FIRST, WINDOW, 3);
    for (unsigned i = 0; i < 3; i++) {
        struct pfs_follows follows = {.n = 0};

        pfs_subscription_connected(&x->s, i, &follows);
        deliver(x, &follows);
    }
    commit(x, FIRST + 2000);
    assert_int_equal(x->s.have, FIRST + 2000);
    assert_int_equal(x->s.source, 0);
}

static void test_subscription__idle_branches_cost_nothing(void **state)
{
    struct scene x;

    (void)state;
    begin(&x);
    tick(&x); /* the watches are set again */
    x.asked = x.said = 0;
    for (unsigned i = 0; i < 10; i++)
        tick(&x);
    assert_int_equal(x.asked, 0);
    assert_int_equal(x.said, 0);
    commit(&x, FIRST + 2100);
    assert_int_equal(x.s.have, FIRST + 2100);
    assert_int_equal(x.said, 3); /* the journal, and that the branch has moved */
}

static void test_subscription__leaves_a_source_that_lags(void **state)
{
    struct scene x;

    (void)state;
    begin(&x);
    tick(&x);
    x.frozen[0] = true;
    commit(&x, FIRST + 2100);
    assert_int_equal(x.s.have, FIRST + 2000);
    tick(&x);
    assert_int_equal(x.s.source, 0); /* it may be about to send */
    tick(&x);
    assert_int_equal(x.s.source, 1);
    assert_int_equal(x.s.have, FIRST + 2100);
}

static void test_subscription__a_slow_user_is_no_reason(void **state)
{
    struct pfs_follows follows = {.n = 0};
    struct pfs_message m = {.type = PFS_MSG_JOURNAL,
                            .first = FIRST,
                            .commit = FIRST + 5000,
                            .begin = FIRST,
                            .end = FIRST + WINDOW};
    struct pfs_subscription s;

    (void)state;
    pfs_subscription_init(&s, FIRST, WINDOW, 3);
    for (unsigned i = 0; i < 3; i++)
        pfs_subscription_connected(&s, i, &follows);
    assert_int_equal(pfs_subscription_receive(&s, 0, &m, &follows), PFS_SUBSCRIPTION_JOURNAL);
    for (unsigned i = 0; i < 10; i++) {
        follows.n = 0;
        pfs_subscription_tick(&s, false, &follows);
        assert_int_equal(follows.n, 0);
    }
    pfs_subscription_consumed(&s, FIRST + WINDOW, &follows);
    assert_int_equal(follows.n, 1);
    assert_int_equal(follows.at[0].source, 0);
    assert_int_equal(follows.at[0].end, FIRST + 2 * WINDOW);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_subscription__idle_branches_cost_nothing),
        cmocka_unit_test(test_subscription__leaves_a_source_that_lags),
        cmocka_unit_test(test_subscription__a_slow_user_is_no_reason),
    };

    return cmocka_run_group_tests_name("subscription", tests, NULL, NULL);
}
