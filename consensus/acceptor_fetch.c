/* Catching up from peers when the leader no longer has the missing journal, and answering READ.
 *
 * The journal of an acceptor that has adopted term t is a prefix of the journal of t's leader. So
 * two acceptors that have adopted the same term may exchange any journal, committed or not, as if
 * the leader had sent it. A new leader reads in the same way from the *donor*, the voter with the
 * most advanced journal. After voting, the donor is in the new leader's term and accepts no
 * appends, so its journal doesn't change. */
#include "base/bytes.h"
#include "consensus/acceptor_impl.h"
#include "consensus/survey.h"

/* Number of ticks to wait for an answer. Journal takes time on a slow link, and asking again would
 * have it sent twice. A peer that refuses, has nothing or can't be reached isn't waited for. */
#define FETCH_TICKS 10

static void ask_next_peer(struct pfs_acceptor *a, struct pfs_actions *out)
{
    a->fetch_ticks = 0;
    a->fetch_peer++;
    pfs_acceptor_fetch(a, out);
}

static void on_survey(struct pfs_acceptor *a, const struct pfs_message *m, struct pfs_actions *out)
{
    struct pfs_message *answer = pfs_acceptor_send(a, PFS_MSG_VOTE, m->from, out);

    a->scratch = a->state.history;
    pfs_terms_cut(&a->scratch, a->flush);
    answer->term = 0;
    answer->own_term = a->state.term;
    answer->config = &a->state.config;
    answer->history = &a->scratch;
    answer->first = a->state.first;
    answer->commit = a->state.commit;
    answer->flush = a->flush;
    if (m->begin <= a->write || !pfs_acceptor_adopted(a))
        return;
    if (a->fetch_end != 0 && a->fetch_ticks >= FETCH_TICKS)
        ask_next_peer(a, out);
    pfs_acceptor_fetch_below(a, pfs_max64(m->begin, a->fetch_end), out);
}

void pfs_acceptor_on_read(struct pfs_acceptor *a, const struct pfs_message *m,
                          struct pfs_actions *out)
{
    struct pfs_message *data;

    if (pfs_is_survey(m)) {
        on_survey(a, m, out);
        return;
    }
    /* An acceptor that has voted but not adopted the leader's history may have a different journal
     * than its peers, so it refuses them. The leader, which has no incarnation, may still read from
     * it as its donor. */
    if (m->term != a->state.term || (m->from.incarnation && !pfs_acceptor_adopted(a))) {
        pfs_acceptor_refuse(a, m->from,
                            m->term < a->state.term ? PFS_REFUSED_TERM : PFS_REFUSED_BEHIND, out);
        return;
    }
    data = pfs_acceptor_send(a, PFS_MSG_DATA, m->from, out);
    data->flags = pfs_acceptor_adopted(a) ? PFS_MSG_ADOPTED : 0;
    data->first = a->state.first;
    data->flush = a->flush;
    data->begin = data->end = m->begin;
    if (m->begin >= a->state.first && m->begin < a->flush && m->end > m->begin)
        data->end = pfs_min64(pfs_min64(m->end, a->flush), m->begin + PFS_MESSAGE_SPAN_MAX);
}

/* The members of both sets are numbered through. */
static struct pfs_peer_id member(const struct pfs_config *config, unsigned at)
{
    return at < config->now.n ? config->now.at[at].node : config->next.at[at - config->now.n].node;
}

/* Choose the next peer in turn: another member, of either set. */
static bool choose_peer(struct pfs_acceptor *a, struct pfs_peer_id *node_out)
{
    const struct pfs_config *config = &a->state.config;
    const unsigned n = config->now.n + config->next.n;

    for (unsigned i = 0; i < n; i++) {
        const unsigned at = (a->fetch_peer + i) % n;
        const struct pfs_peer_id node = member(config, at);

        if (!pfs_peer_id_same(node, a->state.node)) {
            a->fetch_peer = at;
            *node_out = node;
            return true;
        }
    }
    return false;
}

void pfs_acceptor_fetch(struct pfs_acceptor *a, struct pfs_actions *out)
{
    struct pfs_peer_id peer;
    struct pfs_message *m;

    if (!choose_peer(a, &peer))
        return;
    m = pfs_acceptor_send(a, PFS_MSG_READ, peer, out);
    m->begin = a->write;
    m->end = pfs_max64(a->fetch_end, a->write);
}

void pfs_acceptor_fetch_below(struct pfs_acceptor *a, pfs_lsn first, struct pfs_actions *out)
{
    bool fetching = a->fetch_end != 0;

    a->fetch_end = a->write < first ? first : 0;
    if (a->fetch_end != 0 && !fetching) {
        a->fetch_seen = a->write;
        a->fetch_ticks = 0;
        pfs_acceptor_fetch(a, out);
    }
}

void pfs_acceptor_fetch_failed(struct pfs_acceptor *a)
{
    a->fetch_ticks = FETCH_TICKS;
}

void pfs_acceptor_unreachable(struct pfs_acceptor *a, struct pfs_peer_id node)
{
    const struct pfs_config *config = &a->state.config;

    if (a->fetch_end != 0 && a->fetch_peer < config->now.n + config->next.n &&
        pfs_peer_id_same(member(config, a->fetch_peer), node))
        pfs_acceptor_fetch_failed(a);
}

void pfs_acceptor_tick(struct pfs_acceptor *a, struct pfs_actions *out)
{
    pfs_acceptor_audit(a);
    if (a->fetch_end == 0 || a->write != a->fetch_seen) {
        a->fetch_ticks = 0;
    } else if (++a->fetch_ticks >= FETCH_TICKS) {
        ask_next_peer(a, out);
    }
    a->fetch_seen = a->write;
}
