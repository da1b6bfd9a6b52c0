/* Handles the messages of proposers that want to lead: HELLO, PROBE, VOTE_REQUEST, CLAIM. */
#include "consensus/acceptor_impl.h"

/* Answered even if it was addressed to another node: a proposer with an old list of members learns
 * from it which node is here now. */
void pfs_acceptor_on_hello(struct pfs_acceptor *a, const struct pfs_message *m,
                           struct pfs_actions *out)
{
    struct pfs_message *answer = pfs_acceptor_send(a, PFS_MSG_WELCOME, m->from, out);

    answer->config = &a->state.config;
    answer->commit = a->state.commit;
    answer->flush = a->flush;
}

void pfs_acceptor_on_probe(struct pfs_acceptor *a, const struct pfs_message *m,
                           struct pfs_actions *out)
{
    struct pfs_message *answer = pfs_acceptor_send(a, PFS_MSG_PRESENCE, m->from, out);

    answer->term = m->term;
    answer->own_term = a->state.term;
    answer->flags = m->flags;
    answer->config = &a->state.config;
}

/* Whether to vote for this proposer. Not in a term that was already promised, even to the same
 * proposer, which may have restarted since. And not for an older configuration, whose quorum may
 * not overlap with that of ours. */
static bool may_lead(const struct pfs_acceptor_state *state, const struct pfs_message *m)
{
    return m->term > state->term &&
           pfs_config_cmp(m->config_term, m->generation, state->config.term,
                          state->config.generation) >= 0;
}

void pfs_acceptor_on_vote_request(struct pfs_acceptor *a, const struct pfs_message *m,
                                  struct pfs_actions *out)
{
    bool granted = may_lead(&a->state, m) && !(m->flags & (PFS_MSG_WRITTEN | PFS_MSG_UNSURE));
    struct pfs_message *vote;

    if (granted) {
        pfs_acceptor_sync(a, out);
        a->state.term = m->term;
        a->state.leader = m->from.id;
        a->fetch_end = 0;
        pfs_actions_add(out, PFS_ACT_PERSIST, 0);
    }
    a->scratch = a->state.history;
    pfs_terms_cut(&a->scratch, a->flush);

    vote = pfs_acceptor_send(a, PFS_MSG_VOTE, m->from, out);
    vote->flags = granted ? PFS_MSG_GRANTED : 0;
    vote->term = m->term;
    vote->own_term = a->state.term;
    vote->config = &a->state.config;
    vote->history = &a->scratch;
    vote->first = a->state.first;
    vote->commit = a->state.commit;
    vote->flush = a->flush;
}
