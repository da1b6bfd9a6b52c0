/* Runs of the protocol, message by message, as golden/consensus_NAME.trace has them: to be read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/golden.h"
#include "tests/lib/qscript.h"

/* Show the first line that differs. */
static void show_difference(const char *name, const char *want, const char *got)
{
    unsigned line = 1;

    for (; *want && *want == *got; want++, got++)
        line += *want == '\n';
    print_error("%s differs from line %u on: ...%.200s\nnow it is: ...%.200s\n", name, line, want,
                got);
}

static void compare(struct qscript *s, const char *name)
{
    static char golden[QSCRIPT_TEXT];
    const char *text = qscript_text(s);
    char file[64];

    snprintf(file, sizeof(file), "consensus_%s.trace", name);
    if (getenv("WRITE_GOLDEN"))
        assert_int_equal(golden_write(file, text, strlen(text)), 0);
    golden[golden_read(file, golden, sizeof(golden) - 1)] = 0;
    if (strcmp(golden, text) != 0)
        show_difference(file, golden, text);
    assert_string_equal(golden, text);
    qscript_destroy(s);
}

/* Three acceptors, p1 elected, two records committed. */
static struct qscript *begin(void)
{
    struct qscript *s = qscript_create(3);

    for (unsigned n = 1; n <= 3; n++)
        qscript_start_acceptor(s, n);
    qscript_start_proposer(s, 1, QLOG_FIRST, 0);
    qscript_run(s);
    qscript_write(s, 1, 2);
    qscript_run(s);
    qscript_write(s, 1, 1);
    qscript_run(s);
    qscript_tick(s, 1);
    qscript_run(s);
    return s;
}

/* Everybody ends with the same journal. */
static void assert_same_journals(struct qscript *s, unsigned leader, unsigned n_acceptors)
{
    struct qlog *want = &qscript_proposer(s, leader)->log;

    for (unsigned n = 1; n <= n_acceptors; n++) {
        struct qlog *log = &qscript_acceptor(s, n)->log;
        pfs_lsn from = log->first > want->first ? log->first : want->first;

        assert_int_equal(log->end, want->end);
        assert_int_equal(log->durable, want->end);
        assert_memory_equal(qlog_at(log, from), qlog_at(want, from), want->end - from);
        assert_int_equal(qscript_acceptor(s, n)->core.state.commit, want->end);
    }
}

static void test_trace__election_and_commit(void **state)
{
    struct qscript *s = begin();

    (void)state;
    assert_int_equal(qscript_proposer(s, 1)->core.commit, QLOG_FIRST + 3 * QCELL);
    assert_same_journals(s, 1, 3);
    compare(s, "election_and_commit");
}

/* p1 gets a record to a1 alone and is not heard of any more. p2, elected without a1, writes another
 * there. Then a1 drops its own and follows, and p1 is fenced. */
static void test_trace__takeover(void **state)
{
    struct qscript *s = begin();

    (void)state;
    qscript_say(s, "p1 reaches a1 only");
    qscript_hold(s, 2, true);
    qscript_hold(s, 3, true);
    qscript_write(s, 1, 1);
    qscript_run(s);
    qscript_say(s, "p2 takes over, a1 is not reached");
    qscript_hold(s, 1, true);
    qscript_hold(s, 2, false);
    qscript_hold(s, 3, false);
    qscript_crash_acceptor(s, 2, 0); /* what is on its way to them is lost with the connections */
    qscript_crash_acceptor(s, 3, 0);
    qscript_run(s);
    qscript_start_acceptor(s, 2);
    qscript_start_acceptor(s, 3);
    qscript_start_proposer(s, 2, QLOG_FIRST, 0);
    qscript_run(s);
    qscript_write(s, 2, 2);
    qscript_run(s);
    assert_int_equal(qscript_proposer(s, 2)->core.commit, QLOG_FIRST + 5 * QCELL);
    qscript_say(s, "a1 is reached again, and p1 writes on");
    qscript_hold(s, 1, false);
    qscript_run(s);
    qscript_write(s, 1, 1);
    qscript_run(s);
    qscript_tick(s, 2);
    qscript_run(s);
    assert_int_equal(qscript_proposer(s, 1)->core.phase, PFS_PROPOSER_FENCED);
    assert_same_journals(s, 2, 3);
    compare(s, "takeover");
}

/* A record is on two disks, and p1 doesn't know yet: who comes next has it. */
static void test_trace__the_tail_comes_from_the_donor(void **state)
{
    struct qscript *s = begin();

    (void)state;
    qscript_hold(s, 3, true);
    qscript_write(s, 1, 1);
    qscript_write(s, 1, 3);
    qscript_run(s);
    qscript_crash_proposer(s, 1);
    qscript_say(s, "p1 is gone, and so is its disk");
    qscript_start_proposer(s, 2, QLOG_FIRST, 0);
    qscript_hold(s, 1, true); /* a2 and a3 vote: a2 is the donor */
    qscript_hold(s, 3, false);
    qscript_run(s);
    qscript_hold(s, 1, false);
    qscript_run(s);
    qscript_tick(s, 2);
    qscript_run(s);
    assert_int_equal(qscript_proposer(s, 2)->core.start, QLOG_FIRST + 7 * QCELL);
    assert_same_journals(s, 2, 3);
    compare(s, "donor");
}

static void test_trace__a_lagging_acceptor_reads_from_its_peers(void **state)
{
    struct qscript *s = begin();
    pfs_lsn commit;

    (void)state;
    qscript_crash_acceptor(s, 3, 0);
    for (int i = 0; i < 5; i++)
        qscript_write(s, 1, 3);
    qscript_run(s);
    commit = qscript_proposer(s, 1)->core.commit;
    qscript_say(s, "p1 lets go of its journal; a3 comes back");
    qscript_trim(s, 1, commit, QLOG_FIRST);
    qscript_start_acceptor(s, 3);
    qscript_tick(s, 1);
    qscript_run(s);
    qscript_tick(s, 1);
    qscript_run(s);
    qscript_tick(s, 1);
    qscript_run(s);
    assert_same_journals(s, 1, 3);
    compare(s, "catch_up");
}

static void test_trace__what_is_stored_elsewhere_is_skipped(void **state)
{
    struct qscript *s = begin();
    pfs_lsn commit;

    (void)state;
    qscript_crash_acceptor(s, 3, 0);
    for (int i = 0; i < 5; i++)
        qscript_write(s, 1, 3);
    qscript_run(s);
    commit = qscript_proposer(s, 1)->core.commit;
    qscript_say(s, "everything is stored elsewhere; a3 comes back");
    qscript_trim(s, 1, commit, commit);
    qscript_start_acceptor(s, 3);
    qscript_tick(s, 1);
    qscript_run(s);
    qscript_write(s, 1, 1);
    qscript_run(s);
    qscript_tick(s, 1);
    qscript_run(s);
    assert_int_equal(qscript_acceptor(s, 3)->log.first, commit);
    assert_same_journals(s, 1, 3);
    compare(s, "skip");
}

/* a3 has lost its disk: nobody takes it for the member it was, until it is replaced. */
static void test_trace__replace(void **state)
{
    struct qscript *s = begin();

    (void)state;
    qscript_crash_acceptor(s, 3, 0);
    qscript_wipe_acceptor(s, 3);
    qscript_start_acceptor(s, 3);
    qscript_write(s, 1, 1);
    qscript_run(s);
    qscript_tick(s, 1);
    qscript_run(s);
    assert_int_equal(
        pfs_proposer_peer(&qscript_proposer(s, 1)->core, (struct pfs_peer_id){3, 1})->stranger, 2);
    qscript_change(s, 1, (unsigned[]){1, 2, 3}, 3);
    qscript_run(s);
    qscript_tick(s, 1);
    qscript_run(s);
    assert_false(qscript_proposer(s, 1)->core.changing);
    assert_int_equal(qscript_proposer(s, 1)->core.config.generation, 3);
    assert_same_journals(s, 1, 3);
    compare(s, "replace");
}

/* The leader of a change is gone in its middle; the next one completes it. */
static void test_trace__a_change_is_completed_by_the_next_leader(void **state)
{
    struct qscript *s = begin();

    (void)state;
    qscript_start_acceptor(s, 4);
    qscript_start_acceptor(s, 5);
    qscript_hold(s, 1, true);
    qscript_hold(s, 2, true);
    qscript_change(s, 1, (unsigned[]){3, 4, 5}, 3);
    qscript_run(s); /* the new set has the joint configuration, of the old one a3 alone */
    assert_true(pfs_config_joint(&qscript_proposer(s, 1)->core.config));
    qscript_crash_proposer(s, 1);
    qscript_crash_acceptor(s, 1, 0);
    qscript_crash_acceptor(s, 2, 0);
    qscript_hold(s, 1, false);
    qscript_hold(s, 2, false);
    qscript_run(s);
    qscript_say(s, "p1 is gone, and a1; a2 has not heard of the change");
    qscript_start_acceptor(s, 2);
    qscript_start_proposer(s, 2, QLOG_FIRST, 0);
    qscript_run(s);
    qscript_write(s, 2, 1);
    qscript_run(s);
    assert_false(qscript_proposer(s, 2)->core.changing);
    assert_true(pfs_config_has(&qscript_proposer(s, 2)->core.config, (struct pfs_peer_id){4, 1}));
    assert_false(pfs_config_has(&qscript_proposer(s, 2)->core.config, (struct pfs_peer_id){1, 1}));
    compare(s, "change_completed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_trace__election_and_commit),
        cmocka_unit_test(test_trace__takeover),
        cmocka_unit_test(test_trace__the_tail_comes_from_the_donor),
        cmocka_unit_test(test_trace__a_lagging_acceptor_reads_from_its_peers),
        cmocka_unit_test(test_trace__what_is_stored_elsewhere_is_skipped),
        cmocka_unit_test(test_trace__replace),
        cmocka_unit_test(test_trace__a_change_is_completed_by_the_next_leader),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
