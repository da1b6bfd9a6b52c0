/* The acceptor's rules, one by one: what it does, and in which order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "consensus/acceptor.h"

#define ME   ((struct pfs_peer_id){1, 1})
#define P(n) ((struct pfs_peer_id){n, 0})

static struct pfs_acceptor a;
static struct pfs_actions out;
static struct pfs_config config;
static struct pfs_terms history;

/* An acceptor in term 5, led by 70: journal [100, 200), committed below 150, term 3 from 100, term
 * 5 from 180; configuration 5.2 of 1, 2, 3. */
static int setup(void **state)
{
    struct pfs_acceptor_state s;

    (void)state;
    pfs_acceptor_state_init(&s, ME);
    s.term = 5;
    s.leader = 70;
    s.first = 100;
    s.commit = 150;
    s.history = (struct pfs_terms){2, {{3, 100}, {5, 180}}};
    s.config = (struct pfs_config){.term = 5, .generation = 2, .now = {.n = 3}};
    for (unsigned i = 0; i < 3; i++)
        s.config.now.at[i].node = (struct pfs_peer_id){i + 1, 1};
    config = s.config;
    history = s.history;
    return pfs_acceptor_init(&a, &s, 200);
}

static void give(const struct pfs_message *m)
{
    out.n = 0;
    assert_int_equal(pfs_message_check(m), 0);
    pfs_acceptor_receive(&a, m, &out);
}

/* The kinds of the actions, in order: 's' for SEND ... */
static void assert_actions(const char *want)
{
    static const char letters[] = {
        [PFS_ACT_SEND] = 's',  [PFS_ACT_PERSIST] = 'P', [PFS_ACT_WRITE] = 'w',
        [PFS_ACT_SYNC] = 'S',  [PFS_ACT_FLUSH] = 'f',   [PFS_ACT_TRUNCATE] = 't',
        [PFS_ACT_RESET] = 'r', [PFS_ACT_TRIM] = 'm',    [PFS_ACT_COMMIT] = 'c',
    };
    char got[PFS_ACTIONS_MAX + 1] = "";

    for (unsigned i = 0; i < out.n; i++)
        got[i] = letters[out.at[i].kind];
    assert_string_equal(got, want);
}

/* What was sent last. */
static const struct pfs_message *sent(enum pfs_message_type type)
{
    assert_true(out.n > 0 && out.at[out.n - 1].kind == PFS_ACT_SEND);
    assert_int_equal(out.at[out.n - 1].msg.type, type);
    assert_int_equal(pfs_message_check(&out.at[out.n - 1].msg), 0);
    return &out.at[out.n - 1].msg;
}

static void assert_refused(enum pfs_refusal reason)
{
    assert_actions("s");
    assert_int_equal(sent(PFS_MSG_REFUSED)->reason, reason);
}

static struct pfs_message from(uint64_t proposer, enum pfs_message_type type, pfs_term term)
{
    return (struct pfs_message){.type = type, .from = P(proposer), .to = ME, .term = term};
}

static void append(pfs_term term, pfs_lsn begin, pfs_lsn end, pfs_lsn commit)
{
    struct pfs_message m = from(70, PFS_MSG_APPEND, term);

    m.begin = begin;
    m.end = end;
    m.first = m.trim = 100;
    m.commit = commit;
    give(&m);
}

static void ask_for_vote(pfs_term term, pfs_term config_term, uint64_t generation)
{
    struct pfs_message m = from(80, PFS_MSG_VOTE_REQUEST, term);

    m.config_term = config_term;
    m.generation = generation;
    give(&m);
}

/* --- votes ------------------------------------------------------------------------------------ */

static void test_acceptor__votes_once_a_term(void **state)
{
    (void)state;
    ask_for_vote(6, 5, 2);
    assert_actions("Ps"); /* first persisted, then told */
    assert_true(sent(PFS_MSG_VOTE)->flags & PFS_MSG_GRANTED);
    ask_for_vote(6, 5, 2); /* the same one again: it may have forgotten */
    assert_actions("s");
    assert_false(sent(PFS_MSG_VOTE)->flags & PFS_MSG_GRANTED);
    ask_for_vote(5, 5, 2);
    assert_false(sent(PFS_MSG_VOTE)->flags & PFS_MSG_GRANTED);
    assert_int_equal(sent(PFS_MSG_VOTE)->own_term, 6);
}

static void test_acceptor__syncs_before_it_votes(void **state)
{
    const struct pfs_message *vote;

    (void)state;
    append(5, 200, 240, 150);
    assert_actions("wf");
    ask_for_vote(6, 5, 2);
    assert_actions("SPs");
    vote = sent(PFS_MSG_VOTE);
    assert_int_equal(vote->flush, 240);
    assert_int_equal(pfs_terms_last(vote->history), 5);
}

static void test_acceptor__does_not_vote_for_an_older_configuration(void **state)
{
    (void)state;
    ask_for_vote(6, 5, 1);
    assert_false(sent(PFS_MSG_VOTE)->flags & PFS_MSG_GRANTED);
    assert_int_equal(sent(PFS_MSG_VOTE)->config->generation, 2);
    ask_for_vote(6, 4, 9);
    assert_false(sent(PFS_MSG_VOTE)->flags & PFS_MSG_GRANTED);
    ask_for_vote(6, 5, 3);
    assert_true(sent(PFS_MSG_VOTE)->flags & PFS_MSG_GRANTED);
}

static void test_acceptor__a_vote_is_the_end_for_the_old_leader(void **state)
{
    (void)state;
    ask_for_vote(6, 5, 2);
    append(5, 200, 240, 150);
    assert_refused(PFS_REFUSED_TERM);
    assert_int_equal(sent(PFS_MSG_REFUSED)->leader, 80);
    append(6, 200, 240, 150); /* nor yet for the new one */
    assert_refused(PFS_REFUSED_BEHIND);
}

/* --- appends ---------------------------------------------------------------------------------- */

static void test_acceptor__appends_where_the_journal_ends_only(void **state)
{
    static const pfs_lsn bad[][2] = {{190, 240}, {210, 240}, {180, 200}};

    (void)state;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        append(5, bad[i][0], bad[i][1], 150);
        assert_actions("s");
        assert_true(sent(PFS_MSG_POSITION)->flags & PFS_MSG_MISFIT);
        assert_int_equal(sent(PFS_MSG_POSITION)->write, 200);
    }
    append(5, 200, 240, 150);
    assert_actions("wf"); /* no answer before the sync */
    assert_int_equal(a.flush, 200);
    out.n = 0;
    pfs_acceptor_flushed(&a, 240, a.epoch, &out);
    assert_actions("s");
    assert_int_equal(sent(PFS_MSG_POSITION)->flush, 240);
}

static void test_acceptor__takes_appends_of_its_own_leader_only(void **state)
{
    struct pfs_message m;

    (void)state;
    append(4, 200, 240, 150);
    assert_refused(PFS_REFUSED_TERM);
    append(6, 200, 240, 150);
    assert_refused(PFS_REFUSED_BEHIND);
    m = from(71, PFS_MSG_APPEND, 5);
    m.begin = m.end = 200;
    give(&m);
    assert_refused(PFS_REFUSED_BROKEN);
    m = from(70, PFS_MSG_APPEND, 5);
    m.begin = m.end = 200;
    m.to.incarnation = 2;
    give(&m);
    assert_refused(PFS_REFUSED_NODE);
}

static void test_acceptor__commit_is_what_it_has_on_disk(void **state)
{
    (void)state;
    append(5, 200, 240, 300);
    assert_actions("wfc");
    assert_int_equal(a.state.commit, 200);
    out.n = 0;
    pfs_acceptor_flushed(&a, 240, a.epoch, &out);
    assert_actions("cs");
    assert_int_equal(a.state.commit, 240);
    append(5, 240, 240, 180); /* commit doesn't fall */
    assert_int_equal(a.state.commit, 240);
}

static void test_acceptor__a_sync_of_what_was_cut_off_counts_for_nothing(void **state)
{
    struct pfs_message m = from(80, PFS_MSG_ELECTED, 6);
    uint64_t epoch = a.epoch;

    (void)state;
    append(5, 200, 240, 150);
    history = (struct pfs_terms){2, {{3, 100}, {6, 180}}};
    config.term = 6;
    m.history = &history;
    m.config = &config;
    m.first = 100;
    give(&m);
    assert_actions("StPs");
    assert_int_equal(a.write, 180);
    m = from(80, PFS_MSG_APPEND, 6);
    m.begin = 180;
    m.end = 260;
    give(&m);
    out.n = 0;
    pfs_acceptor_flushed(&a, 240, epoch, &out);
    assert_int_equal(out.n, 0);
    assert_int_equal(a.flush, 180);
}

/* --- following -------------------------------------------------------------------------------- */

/* ELECTED in term 6 with this history; first and trim 100. */
static void elect(struct pfs_terms h, pfs_lsn first, pfs_lsn trim, pfs_lsn commit)
{
    struct pfs_message m = from(80, PFS_MSG_ELECTED, 6);

    history = h;
    config.term = 6;
    m.history = &history;
    m.config = &config;
    m.first = first;
    m.trim = trim;
    m.commit = commit;
    give(&m);
}

static void test_acceptor__follows_without_a_cut(void **state)
{
    (void)state;
    elect((struct pfs_terms){3, {{3, 100}, {5, 180}, {6, 250}}}, 100, 100, 100);
    assert_actions("Ps");
    assert_true(sent(PFS_MSG_POSITION)->flags & PFS_MSG_ADOPTED);
    assert_int_equal(sent(PFS_MSG_POSITION)->config_term, 6);
    assert_int_equal(a.write, 200);
}

static void test_acceptor__cuts_nothing_that_is_committed(void **state)
{
    (void)state;
    elect((struct pfs_terms){2, {{3, 100}, {6, 140}}}, 100, 100, 100);
    assert_refused(PFS_REFUSED_BROKEN);
    assert_int_equal(a.state.term, 5);
    elect((struct pfs_terms){2, {{3, 120}, {6, 190}}}, 100, 100, 100);
    assert_refused(PFS_REFUSED_BROKEN); /* one term begins in two places */
    elect((struct pfs_terms){2, {{3, 100}, {6, 150}}}, 100, 100, 100);
    assert_actions("tPs");
    assert_int_equal(a.write, 150);
}

static void test_acceptor__without_a_term_in_common_goes_back_to_commit(void **state)
{
    (void)state;
    elect((struct pfs_terms){2, {{4, 100}, {6, 190}}}, 100, 100, 100);
    assert_actions("tPs");
    assert_int_equal(a.write, 150);
}

static void test_acceptor__skips_what_is_elsewhere(void **state)
{
    (void)state;
    elect((struct pfs_terms){2, {{3, 100}, {6, 170}}}, 400, 400, 400);
    assert_actions("tPrs"); /* cut, then the state says where it begins anew */
    assert_int_equal(a.write, 400);
    assert_int_equal(a.state.first, 400);
    assert_int_equal(a.state.commit, 400);
}

static void test_acceptor__asks_peers_for_what_the_leader_has_not(void **state)
{
    struct pfs_peer_id asked;
    struct pfs_message m;

    (void)state;
    elect((struct pfs_terms){3, {{3, 100}, {5, 180}, {6, 300}}}, 260, 100, 260);
    assert_actions("Pcss");
    assert_int_equal(out.at[2].msg.type, PFS_MSG_READ);
    assert_int_equal(out.at[2].msg.begin, 200);
    assert_int_equal(out.at[2].msg.end, 260);
    assert_int_equal(out.at[2].msg.to.id, 2);
    asked = out.at[2].msg.to;
    out.n = 0;
    pfs_acceptor_tick(&a, &out); /* an answer takes time */
    assert_actions("");
    pfs_acceptor_unreachable(&a, (struct pfs_peer_id){3, 1}); /* it wasn't asked */
    pfs_acceptor_tick(&a, &out);
    assert_actions("");
    pfs_acceptor_unreachable(&a, asked);
    pfs_acceptor_tick(&a, &out); /* the next one is asked */
    assert_actions("s");
    assert_int_equal(out.at[0].msg.to.id, 3);

    m = (struct pfs_message){.type = PFS_MSG_DATA, .from = {3, 1}, .to = ME, .term = 6};
    m.begin = 200;
    m.end = m.flush = 240;
    give(&m); /* it hasn't adopted the term: what it has may be anything */
    assert_int_equal(out.n, 0);
    m.flags = PFS_MSG_ADOPTED;
    give(&m);
    assert_actions("wfs");
    assert_int_equal(sent(PFS_MSG_READ)->begin, 240);
    m.begin = 240;
    m.end = m.flush = 300;
    give(&m);
    assert_actions("wfs");
    assert_int_equal(sent(PFS_MSG_POSITION)->write, 300);
}

static void test_acceptor__configurations(void **state)
{
    struct pfs_message m = from(70, PFS_MSG_CONFIGURE, 5);

    (void)state;
    m.config = &config;
    give(&m); /* the one it has */
    assert_actions("s");
    config.generation = 3;
    config.now.n = 2;
    give(&m);
    assert_actions("Ps");
    assert_int_equal(sent(PFS_MSG_POSITION)->generation, 3);
    config.now.n = 1; /* another of the same name */
    give(&m);
    assert_refused(PFS_REFUSED_BROKEN);
    config.generation = 2; /* an older one, late: nothing changes */
    give(&m);
    assert_actions("s");
    assert_int_equal(sent(PFS_MSG_POSITION)->generation, 3);
}

static void test_acceptor__a_disk_that_lost_data_is_not_used(void **state)
{
    struct pfs_acceptor_state s = a.state;
    struct pfs_acceptor b;

    (void)state;
    assert_int_equal(pfs_acceptor_init(&b, &s, 149), PFS_ECORRUPT);
    assert_int_equal(pfs_acceptor_init(&b, &s, 150), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_acceptor__votes_once_a_term, setup),
        cmocka_unit_test_setup(test_acceptor__syncs_before_it_votes, setup),
        cmocka_unit_test_setup(test_acceptor__does_not_vote_for_an_older_configuration, setup),
        cmocka_unit_test_setup(test_acceptor__a_vote_is_the_end_for_the_old_leader, setup),
        cmocka_unit_test_setup(test_acceptor__appends_where_the_journal_ends_only, setup),
        cmocka_unit_test_setup(test_acceptor__takes_appends_of_its_own_leader_only, setup),
        cmocka_unit_test_setup(test_acceptor__commit_is_what_it_has_on_disk, setup),
        cmocka_unit_test_setup(test_acceptor__a_sync_of_what_was_cut_off_counts_for_nothing, setup),
        cmocka_unit_test_setup(test_acceptor__follows_without_a_cut, setup),
        cmocka_unit_test_setup(test_acceptor__cuts_nothing_that_is_committed, setup),
        cmocka_unit_test_setup(test_acceptor__without_a_term_in_common_goes_back_to_commit, setup),
        cmocka_unit_test_setup(test_acceptor__skips_what_is_elsewhere, setup),
        cmocka_unit_test_setup(test_acceptor__asks_peers_for_what_the_leader_has_not, setup),
        cmocka_unit_test_setup(test_acceptor__configurations, setup),
        cmocka_unit_test_setup(test_acceptor__a_disk_that_lost_data_is_not_used, setup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
