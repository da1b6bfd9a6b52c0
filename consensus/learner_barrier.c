/* Determines a branch's commit LSN from the acceptors' replies, without contacting the leader. Rule
 * 1 gives a lower limit and rule 2 an upper limit. A barrier is done when the limits meet.
 *
 * 1. What a quorum has flushed in one term, at or past that term's start, is committed, whether or
 *    not its leader knows: every later election has a voter with that journal. This is the leader's
 *    own rule (proposer_lead.c). The quorum is that of the newest configuration that the answers
 *    name, which must be of the same term. The leader may have replaced it meanwhile, but hands on
 *    whatever an acceptor had flushed before it heard of that (pfs_proposer_on_position()).
 * 2. What was committed before a quorum answered is on the disk of one of them. So it ends at or
 *    below the highest flush in that quorum, and any quorum will do. Answers from before the
 *    configuration existed don't count: its members may still have been catching up.
 *
 * With all answers the limits meet at once, unless an election is under way. If an acceptor is
 * missing, it may have helped to commit records that only one of the other acceptors has. These
 * records must then be copied to a quorum: from the leader, from peers (survey.h), or by an
 * election. */
#include "base/bytes.h"
#include "consensus/learner_impl.h"

/* These decide only how long the leader gets before others do its work. The second is about six
 * seconds: a mount gives up a call after ten, and the barrier of its next call counts from 0. */
#define ELECT_TICKS    16 /* if fetching from peers can't help */
#define HOPELESS_TICKS 24 /* if it should have helped, but hasn't */

static uint64_t say_welcomed(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_learner_peer *peer = pfs_learner_peer(ctx, node);

    return peer && peer->welcomed;
}

bool pfs_learner_has_quorum(const struct pfs_learner *l)
{
    return pfs_config_agreed(&l->config, say_welcomed, l);
}

/* --- rule 1: at least this much is committed -------------------------------------------------- */

static uint64_t say_flushed_in_term(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_learner *l = ctx;
    const struct pfs_learner_peer *peer = pfs_learner_peer(l, node);

    return peer && peer->adopted == l->config.term && peer->in_term ? peer->flush : 0;
}

static void find_committed(struct pfs_learner *l)
{
    const pfs_lsn agreed = pfs_config_agreed(&l->config, say_flushed_in_term, l);

    if (agreed > l->proven) {
        l->proven = agreed;
        l->proven_term = l->config.term;
    }
    l->committed = pfs_max64(l->committed, l->proven);
    for (unsigned i = 0; i < l->n_peers; i++) {
        struct pfs_learner_peer *peer = &l->peers[i];

        /* Its journal is a prefix of that of a leader who has all that was proven. */
        if (peer->adopted >= l->proven_term)
            peer->commit = pfs_max64(peer->commit, pfs_min64(peer->flush, l->proven));
    }
}

/* --- rule 2: at most this much was committed -------------------------------------------------- */

/* An acceptor that hasn't answered may have anything. */
static uint64_t say_at_most(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_learner_peer *peer = pfs_learner_peer(ctx, node);

    return peer && peer->current ? peer->flush : PFS_LSN_MAX;
}

static uint64_t say_current(const void *ctx, struct pfs_peer_id node)
{
    return say_at_most(ctx, node) != PFS_LSN_MAX;
}

/* Either set of a joint configuration may have committed alone, before it or after it. */
static void find_bound(struct pfs_learner *l)
{
    const pfs_lsn now = pfs_members_agreed(&l->config.now, say_at_most, l);
    const pfs_lsn next = pfs_members_agreed(&l->config.next, say_at_most, l);

    if (pfs_config_agreed(&l->config, say_current, l))
        l->bound = pfs_min64(l->bound, pfs_max64(now, next));
}

void pfs_learner_conclude(struct pfs_learner *l)
{
    if (!l->barrier) /* the acceptor that knew it may be gone, and others must be read instead */
        l->committed = 0;
    for (unsigned i = 0; i < l->n_peers; i++)
        l->committed = pfs_max64(l->committed, l->peers[i].commit);
    if (l->barrier || l->goal > l->committed)
        find_committed(l);
    if (l->barrier)
        find_bound(l);
}

/* --- when the limits don't meet --------------------------------------------------------------- */

/* The longest journal of a member. in_term: only those that rule 1 counts. */
static pfs_lsn longest(const struct pfs_learner *l, bool in_term)
{
    pfs_lsn end = 0;

    for (unsigned i = 0; i < l->n_peers; i++) {
        const struct pfs_learner_peer *peer = &l->peers[i];

        if (pfs_config_has(&l->config, peer->node))
            end = pfs_max64(end, in_term ? say_flushed_in_term(l, peer->node) : peer->flush);
    }
    return end;
}

pfs_lsn pfs_learner_awaited(const struct pfs_learner *l)
{
    const pfs_lsn lsn = l->barrier ? l->bound : l->goal;

    if (l->phase != PFS_LEARNER_READ || lsn <= l->committed || lsn == PFS_LSN_MAX ||
        !pfs_learner_has_quorum(l))
        return 0;
    return l->barrier || lsn <= longest(l, false) ? lsn : 0; /* else it isn't written yet */
}

/* Whether this acceptor has the awaited journal, or would fetch it. */
static uint64_t say_will_have(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_learner *l = ctx;
    const struct pfs_learner_peer *peer = pfs_learner_peer(l, node);

    return say_flushed_in_term(l, node) >= pfs_learner_awaited(l) ||
           (peer && peer->surveyed && peer->term == l->config.term && peer->adopted == peer->term);
}

bool pfs_learner_needs_leader(const struct pfs_learner *l)
{
    const pfs_lsn awaited = pfs_learner_awaited(l);

    if (awaited == 0 || l->waited < ELECT_TICKS)
        return false;
    return l->waited >= HOPELESS_TICKS || longest(l, true) < awaited ||
           !pfs_config_agreed(&l->config, say_will_have, l);
}
