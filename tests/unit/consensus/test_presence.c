/* When an acceptor finds its leader gone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "consensus/presence.h"

#define LEADER 100
#define ASKER  200

static const struct pfs_acceptor_state five = {.term = 5, .leader = LEADER};

static uint32_t judge(const struct pfs_presence *p, uint64_t limit_ms,
                      struct pfs_presence_timing timing)
{
    const struct pfs_message probe = {
        .type = PFS_MSG_PROBE, .from.id = ASKER, .silence_ms = limit_ms};

    return pfs_presence_judge(p, &five, &probe, &timing);
}

static void hear(struct pfs_presence *p, enum pfs_message_type type, pfs_term term)
{
    const struct pfs_message m = {.type = type, .from.id = LEADER, .term = term};

    pfs_presence_note_leave(p, &five, &m);
    pfs_presence_note(p, &five, &m);
}

static void test_presence__after_a_start_the_leader_has_time_to_return(void **state)
{
    struct pfs_presence p = {0};
    const struct pfs_message successor = {.type = PFS_MSG_PROBE, .from.id = ASKER, .own_term = 5};
    const struct pfs_presence_timing early = {.now_ms = 1000, .return_ms = 2000};

    (void)state;
    assert_int_equal(judge(&p, 0, early), PFS_MSG_UNSURE);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.now_ms = 2000, .return_ms = 2000}),
                     0);
    assert_int_equal(pfs_presence_judge(&p, &five, &successor, &early), 0);
    hear(&p, PFS_MSG_APPEND, 5); /* it has returned, and then dies */
    pfs_presence_lose(&p, 0);
    assert_int_equal(judge(&p, 0, early), 0);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.now_ms = 1000, .doubt_ms = 2000}),
                     PFS_MSG_UNSURE);
}

static void test_presence__silence_counts_only_if_the_asker_says_so(void **state)
{
    struct pfs_presence p = {0};

    (void)state;
    hear(&p, PFS_MSG_APPEND, 5);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.silence_ms = 99999}),
                     PFS_MSG_WRITTEN);
    assert_int_equal(judge(&p, 3000, (struct pfs_presence_timing){.silence_ms = 1000}),
                     PFS_MSG_WRITTEN);
    assert_int_equal(judge(&p, 3000, (struct pfs_presence_timing){.silence_ms = 2500}),
                     PFS_MSG_UNSURE);
    assert_int_equal(judge(&p, 3000, (struct pfs_presence_timing){.silence_ms = 3001}), 0);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.brief = true}), PFS_MSG_UNSURE);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.brief = true, .silence_ms = 99999}),
                     0);
}

static void test_presence__leaving_is_certain_and_a_lost_connection_is_not(void **state)
{
    struct pfs_presence p = {0};

    (void)state;
    hear(&p, PFS_MSG_CLAIM, 5);
    hear(&p, PFS_MSG_PROBE, 4); /* from before its campaign */
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){0}), PFS_MSG_UNSURE);
    hear(&p, PFS_MSG_PROBE, 5);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.doubt_ms = 1}), 0);
    hear(&p, PFS_MSG_ELECTED, 5);
    pfs_presence_lose(&p, 1000);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.now_ms = 1100}), PFS_MSG_UNSURE);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.now_ms = 2000}), 0);
    hear(&p, PFS_MSG_APPEND, 5);
    hear(&p, PFS_MSG_HELLO, 5);
    pfs_presence_lose(&p, 1000);
    assert_int_equal(judge(&p, 0, (struct pfs_presence_timing){.now_ms = 1100}), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_presence__after_a_start_the_leader_has_time_to_return),
        cmocka_unit_test(test_presence__silence_counts_only_if_the_asker_says_so),
        cmocka_unit_test(test_presence__leaving_is_certain_and_a_lost_connection_is_not),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
