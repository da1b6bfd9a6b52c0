/* The proposer's rules, one by one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "consensus/proposer.h"

#define ME 70

static struct pfs_proposer p;
static struct pfs_actions out;
static struct pfs_config config; /* what the acceptors have: 4.3 of 1, 2, 3 */
static struct pfs_terms history;

static int setup(void **state)
{
    struct pfs_proposer_start start = {
        .id = ME, .config = &config, .first = 100, .have = 150, .trim = 100};

    (void)state;
    config = (struct pfs_config){.term = 4, .generation = 3, .now = {.n = 3}};
    for (unsigned i = 0; i < 3; i++)
        config.now.at[i].node = (struct pfs_peer_id){i + 1, 1};
    history = (struct pfs_terms){2, {{2, 100}, {4, 160}}};
    out.n = 0;
    pfs_proposer_init(&p, &start, &out);
    assert_int_equal(out.n, 3);
    return 0;
}

static struct pfs_message from(uint64_t acceptor, enum pfs_message_type type, pfs_term term)
{
    return (struct pfs_message){
        .type = type, .from = {acceptor, 1}, .to = {ME, 0}, .term = term, .config = &config};
}

static void give(const struct pfs_message *m)
{
    out.n = 0;
    assert_int_equal(pfs_message_check(m), 0);
    pfs_proposer_receive(&p, m, &out);
}

/* Is there an action of this kind? */
static const struct pfs_action *did(enum pfs_action_kind kind)
{
    for (unsigned i = 0; i < out.n; i++)
        if (out.at[i].kind == kind)
            return &out.at[i];
    return NULL;
}

static void welcome(uint64_t acceptor, pfs_term term)
{
    struct pfs_message m = from(acceptor, PFS_MSG_WELCOME, term);

    give(&m);
}

/* A vote in the proposer's term, of one that holds [first, flush). */
static void vote(uint64_t acceptor, pfs_lsn first, pfs_lsn flush, pfs_lsn commit)
{
    struct pfs_message m = from(acceptor, PFS_MSG_VOTE, p.term);
    struct pfs_terms h = history;

    pfs_terms_cut(&h, flush);
    m.own_term = p.term;
    m.flags = PFS_MSG_GRANTED;
    m.first = first;
    m.flush = flush;
    m.commit = commit;
    m.history = &h;
    give(&m);
}

static void position(uint64_t acceptor, pfs_lsn flush)
{
    struct pfs_message m = from(acceptor, PFS_MSG_POSITION, p.term);

    m.flags = PFS_MSG_ADOPTED;
    m.config_term = p.term;
    m.generation = p.config.generation;
    m.first = 100;
    m.commit = 100;
    m.write = m.flush = flush;
    give(&m);
}

static void data(uint64_t acceptor, pfs_lsn begin, pfs_lsn end)
{
    struct pfs_message m = from(acceptor, PFS_MSG_DATA, p.term);

    m.first = 100;
    m.begin = begin;
    m.end = end;
    m.flush = end;
    give(&m);
}

/* Elected by 1 and 2 in term 8, from 200 on, with the tail from 2. */
static void lead(void)
{
    welcome(1, 7);
    welcome(2, 6);
    assert_int_equal(p.term, 8);
    vote(1, 100, 180, 150);
    vote(2, 100, 200, 150);
    assert_int_equal(p.phase, PFS_PROPOSER_FETCH);
    data(2, 150, 170);
    data(2, 170, 200);
    assert_int_equal(p.phase, PFS_PROPOSER_LEAD);
    assert_int_equal(did(PFS_ACT_LEAD)->lsn, 200);
}

static void test_proposer__is_elected_and_fetches_from_the_donor(void **state)
{
    (void)state;
    lead();
    assert_int_equal(p.start, 200);
    assert_int_equal(pfs_terms_last(&p.history), 8);
    assert_int_equal(p.history.at[2].lsn, 200);
    assert_int_equal(p.config.term, 8);
    assert_int_equal(p.config.generation, 3);
}

static void test_proposer__the_last_term_counts_before_the_length(void **state)
{
    (void)state;
    welcome(1, 7);
    welcome(2, 7);
    history = (struct pfs_terms){1, {{2, 100}}};
    vote(1, 100, 500, 150);
    history = (struct pfs_terms){2, {{2, 100}, {4, 160}}};
    vote(2, 100, 180, 150);
    assert_int_equal(p.donor.id, 2);
    assert_int_equal(p.start, 180);
}

static void test_proposer__commits_nothing_of_older_terms_by_count(void **state)
{
    (void)state;
    lead();
    position(1, 180);
    position(3, 190);
    position(2, 190); /* three have 180, but it isn't of this term */
    assert_null(did(PFS_ACT_COMMIT));
    position(1, 200);
    assert_null(did(PFS_ACT_COMMIT));
    position(2, 200);
    assert_int_equal(did(PFS_ACT_COMMIT)->lsn, 200);
    pfs_proposer_written(&p, 240);
    position(1, 240);
    assert_null(did(PFS_ACT_COMMIT));
    position(3, 220);
    assert_int_equal(did(PFS_ACT_COMMIT)->lsn, 220);
}

static void test_proposer__counts_members_only(void **state)
{
    struct pfs_message m;

    (void)state;
    lead();
    position(1, 200);
    m = from(2, PFS_MSG_POSITION, p.term);
    m.flags = PFS_MSG_ADOPTED;
    m.config_term = 8;
    m.generation = 3;
    m.write = m.flush = 200;
    m.from.incarnation = 2; /* it has lost its disk */
    give(&m);
    assert_null(did(PFS_ACT_COMMIT));
    m.from = (struct pfs_peer_id){9, 1};
    give(&m);
    assert_null(did(PFS_ACT_COMMIT));
    m.from = (struct pfs_peer_id){2, 1};
    m.flags = 0; /* it doesn't follow */
    give(&m);
    assert_null(did(PFS_ACT_COMMIT));
}

static void test_proposer__is_fenced_for_good(void **state)
{
    struct pfs_message m;

    (void)state;
    lead();
    m = from(3, PFS_MSG_REFUSED, 9);
    m.reason = PFS_REFUSED_TERM;
    m.leader = 99;
    give(&m);
    assert_int_equal(did(PFS_ACT_FENCED)->who, 99);
    assert_int_equal(p.phase, PFS_PROPOSER_FENCED);
    position(1, 200);
    position(2, 200);
    assert_int_equal(out.n, 0);
    out.n = 0;
    pfs_proposer_tick(&p, &out);
    assert_int_equal(out.n, 0);
}

static void test_proposer__tries_again_with_a_higher_term(void **state)
{
    struct pfs_message m;

    (void)state;
    welcome(1, 7);
    welcome(2, 7);
    m = from(3, PFS_MSG_VOTE, 8);
    m.own_term = 12;
    m.history = &(struct pfs_terms){0};
    give(&m);
    assert_int_equal(p.phase, PFS_PROPOSER_CAMPAIGN);
    out.n = 0;
    pfs_proposer_tick(&p, &out);
    assert_int_equal(p.phase, PFS_PROPOSER_ASK);
    welcome(1, 7);
    welcome(2, 7);
    assert_int_equal(p.term, 13);
}

static void test_proposer__takes_over_a_newer_configuration(void **state)
{
    struct pfs_message m;

    (void)state;
    config.generation = 4; /* a joint one: 4 and 5 have to agree too */
    config.next = (struct pfs_members){.n = 2, .at = {{{4, 1}, ""}, {{5, 1}, ""}}};
    m = from(1, PFS_MSG_WELCOME, 7);
    give(&m);
    assert_int_equal(p.n_peers, 5);
    welcome(2, 7);
    assert_int_equal(p.phase, PFS_PROPOSER_ASK);
    welcome(4, 0);
    welcome(5, 0);
    assert_int_equal(p.phase, PFS_PROPOSER_CAMPAIGN);
    assert_int_equal(out.at[0].msg.generation, 4);
}

static void test_proposer__says_when_acknowledged_data_are_missing(void **state)
{
    (void)state;
    welcome(1, 7);
    welcome(2, 7);
    vote(1, 100, 140, 100);
    vote(2, 100, 140, 100); /* and here 150 is known to be committed */
    assert_non_null(did(PFS_ACT_BROKEN));
    assert_int_equal(p.phase, PFS_PROPOSER_BROKEN);
}

static void test_proposer__is_behind_what_the_acceptors_trimmed(void **state)
{
    (void)state;
    welcome(1, 7);
    welcome(2, 7);
    vote(1, 180, 200, 180);
    vote(2, 180, 200, 180);
    assert_int_equal(did(PFS_ACT_BEHIND)->lsn, 180);
}

static void test_proposer__begins_where_it_is_when_nobody_led_before(void **state)
{
    struct pfs_terms none = {0};
    struct pfs_proposer_start start = {
        .id = ME, .config = &config, .first = 100, .have = 150, .trim = 100};

    (void)state;
    config.term = 0;
    config.generation = 1;
    out.n = 0;
    pfs_proposer_init(&p, &start, &out);
    history = none;
    welcome(1, 0);
    welcome(3, 0);
    vote(1, 0, 0, 0);
    vote(3, 0, 0, 0);
    assert_int_equal(did(PFS_ACT_LEAD)->lsn, 150);
}

/* --- sending ---------------------------------------------------------------------------------- */

static void test_proposer__sends_each_acceptor_what_it_lacks(void **state)
{
    struct pfs_message m;

    (void)state;
    lead();
    assert_false(pfs_proposer_pull(&p, (struct pfs_peer_id){1, 1}, &m)); /* doesn't follow yet */
    position(1, 180);
    assert_true(pfs_proposer_pull(&p, (struct pfs_peer_id){1, 1}, &m));
    assert_int_equal(m.begin, 180);
    assert_int_equal(m.end, 200);
    pfs_proposer_sent(&p, (struct pfs_peer_id){1, 1}, 190);
    assert_true(pfs_proposer_pull(&p, (struct pfs_peer_id){1, 1}, &m));
    assert_int_equal(m.begin, 190);
    pfs_proposer_sent(&p, (struct pfs_peer_id){1, 1}, 200);
    assert_false(pfs_proposer_pull(&p, (struct pfs_peer_id){1, 1}, &m));

    m = from(1, PFS_MSG_POSITION, 8); /* it was lost: go back, but once */
    m.flags = PFS_MSG_ADOPTED | PFS_MSG_MISFIT;
    m.config_term = 8;
    m.generation = 3;
    m.first = 100;
    m.commit = 100;
    m.write = m.flush = 180;
    give(&m);
    assert_int_equal(pfs_proposer_peer(&p, (struct pfs_peer_id){1, 1})->next, 180);
    pfs_proposer_sent(&p, (struct pfs_peer_id){1, 1}, 200);
    give(&m);
    assert_int_equal(pfs_proposer_peer(&p, (struct pfs_peer_id){1, 1})->next, 200);
    out.n = 0;
    pfs_proposer_tick(&p, &out);
    give(&m);
    assert_int_equal(pfs_proposer_peer(&p, (struct pfs_peer_id){1, 1})->next, 180);
}

/* --- members ---------------------------------------------------------------------------------- */

/* What was sent is lost with a connection: a new one gets it anew, and at once. */
static void test_proposer__says_again_what_got_lost(void **state)
{
    const struct pfs_peer_id one = {1, 1}, two = {2, 1}, three = {3, 1};

    (void)state;
    out.n = 0;
    pfs_proposer_connected(&p, three, &out);
    assert_int_equal(out.n, 1);
    assert_int_equal(did(PFS_ACT_SEND)->msg.type, PFS_MSG_HELLO);
    assert_int_equal(did(PFS_ACT_SEND)->msg.to.id, 3);
    welcome(1, 7);
    out.n = 0;
    pfs_proposer_connected(&p, one, &out); /* it has answered */
    assert_int_equal(out.n, 0);
    welcome(2, 6);
    out.n = 0;
    pfs_proposer_connected(&p, three, &out);
    assert_int_equal(out.n, 1);
    assert_int_equal(did(PFS_ACT_SEND)->msg.type, PFS_MSG_VOTE_REQUEST);
    assert_int_equal(did(PFS_ACT_SEND)->msg.term, 8);
    vote(1, 100, 180, 150);
    vote(2, 100, 200, 150);
    data(2, 150, 170);
    out.n = 0;
    pfs_proposer_connected(&p, one, &out);
    assert_int_equal(out.n, 0);
    pfs_proposer_connected(&p, two, &out); /* the donor */
    assert_int_equal(did(PFS_ACT_SEND)->msg.type, PFS_MSG_READ);
    assert_int_equal(did(PFS_ACT_SEND)->msg.begin, 170);
    data(2, 170, 200);
    position(1, 200);
    out.n = 0;
    pfs_proposer_connected(&p, three, &out);
    assert_int_equal(did(PFS_ACT_SEND)->msg.type, PFS_MSG_ELECTED);
    out.n = 0;
    pfs_proposer_connected(&p, one, &out);
    assert_int_equal(out.n, 1);
    assert_int_equal(did(PFS_ACT_SEND)->msg.type, PFS_MSG_APPEND);
    assert_int_equal(did(PFS_ACT_SEND)->msg.begin, 200);
    assert_int_equal(did(PFS_ACT_SEND)->msg.end, 200);
    out.n = 0;
    pfs_proposer_connected(&p, (struct pfs_peer_id){9, 1}, &out);
    assert_int_equal(out.n, 0);
}

static void test_proposer__doesnt_wait_for_a_donor_that_is_gone(void **state)
{
    (void)state;
    welcome(1, 7);
    welcome(2, 6);
    vote(1, 100, 180, 150);
    vote(2, 100, 200, 150);
    pfs_proposer_disconnected(&p, (struct pfs_peer_id){1, 1});
    out.n = 0;
    pfs_proposer_tick(&p, &out);
    assert_int_equal(p.phase, PFS_PROPOSER_FETCH);
    pfs_proposer_disconnected(&p, (struct pfs_peer_id){2, 1});
    out.n = 0;
    pfs_proposer_tick(&p, &out);
    assert_int_equal(p.phase, PFS_PROPOSER_ASK);
    assert_int_equal(did(PFS_ACT_SEND)->msg.type, PFS_MSG_HELLO);
}

static void test_proposer__changes_in_steps(void **state)
{
    struct pfs_members target = {.n = 3, .at = {{{3, 1}, ""}, {{4, 1}, ""}, {{5, 1}, ""}}};

    (void)state;
    lead();
    assert_int_equal(pfs_proposer_change(&p, &target, &out), 0);
    position(1, 200);
    position(2, 200);
    assert_int_equal(p.config.generation, 3); /* the new ones have nothing yet */
    position(4, 200);
    assert_int_equal(p.config.generation, 3);
    position(5, 200);
    assert_int_equal(p.config.generation, 4); /* a majority of them has: joint */
    assert_true(pfs_config_joint(&p.config));
    assert_int_equal(pfs_proposer_change(&p, &target, &out), PFS_EBUSY);

    pfs_proposer_written(&p, 240);
    position(1, 240);
    position(2, 240);
    assert_null(did(PFS_ACT_COMMIT)); /* both sets have to agree */
    position(4, 240);
    assert_true(pfs_config_joint(&p.config)); /* 5 hasn't the configuration yet */
    position(5, 240);
    assert_int_equal(did(PFS_ACT_COMMIT)->lsn, 240);
    assert_int_equal(p.config.generation, 5);
    assert_false(pfs_config_joint(&p.config));
    assert_true(p.changing);
    position(4, 240);
    position(5, 240);
    assert_true(did(PFS_ACT_CONFIG)->done);
    assert_int_equal(p.n_peers, 3);
    assert_null(pfs_proposer_peer(&p, (struct pfs_peer_id){1, 1}));
}

static void test_proposer__refuses_bad_changes(void **state)
{
    struct pfs_members target = {.n = 0};

    (void)state;
    out.n = 0;
    assert_int_equal(pfs_proposer_change(&p, &target, &out), PFS_EINVAL);
    target = (struct pfs_members){.n = 2, .at = {{{3, 1}, ""}, {{3, 2}, ""}}};
    assert_int_equal(pfs_proposer_change(&p, &target, &out), PFS_EINVAL);
    target.n = 1;
    assert_int_equal(pfs_proposer_change(&p, &target, &out), PFS_EBUSY); /* we don't lead */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_proposer__is_elected_and_fetches_from_the_donor, setup),
        cmocka_unit_test_setup(test_proposer__the_last_term_counts_before_the_length, setup),
        cmocka_unit_test_setup(test_proposer__commits_nothing_of_older_terms_by_count, setup),
        cmocka_unit_test_setup(test_proposer__counts_members_only, setup),
        cmocka_unit_test_setup(test_proposer__is_fenced_for_good, setup),
        cmocka_unit_test_setup(test_proposer__tries_again_with_a_higher_term, setup),
        cmocka_unit_test_setup(test_proposer__takes_over_a_newer_configuration, setup),
        cmocka_unit_test_setup(test_proposer__says_when_acknowledged_data_are_missing, setup),
        cmocka_unit_test_setup(test_proposer__is_behind_what_the_acceptors_trimmed, setup),
        cmocka_unit_test_setup(test_proposer__begins_where_it_is_when_nobody_led_before, setup),
        cmocka_unit_test_setup(test_proposer__sends_each_acceptor_what_it_lacks, setup),
        cmocka_unit_test_setup(test_proposer__says_again_what_got_lost, setup),
        cmocka_unit_test_setup(test_proposer__doesnt_wait_for_a_donor_that_is_gone, setup),
        cmocka_unit_test_setup(test_proposer__changes_in_steps, setup),
        cmocka_unit_test_setup(test_proposer__refuses_bad_changes, setup),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
