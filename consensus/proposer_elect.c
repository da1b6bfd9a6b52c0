/* Winning an election: handles WELCOME and VOTE. */
#include "base/bytes.h"
#include "consensus/proposer_impl.h"

/* Add a message of this type, or with `if_free` of the other. */
static struct pfs_message *send_either(struct pfs_proposer *p, enum pfs_message_type type,
                                       enum pfs_message_type if_free, struct pfs_peer_id node,
                                       struct pfs_actions *out)
{
    struct pfs_message *m = pfs_proposer_send(p, p->if_free ? if_free : type, node, out);

    m->own_term = p->overruled;
    m->silence_ms = p->silence_ms;
    return m;
}

static void greet(struct pfs_proposer *p, struct pfs_peer_id node, struct pfs_actions *out)
{
    send_either(p, PFS_MSG_HELLO, PFS_MSG_PROBE, node, out);
}

void pfs_proposer_ask(struct pfs_proposer *p, struct pfs_actions *out)
{
    /* Journal that was fetched and is committed needn't be fetched again. */
    if (p->phase == PFS_PROPOSER_FETCH)
        p->have = pfs_max64(p->have, pfs_min64(p->written, p->votes_commit));
    pfs_proposer_enter(p, PFS_PROPOSER_ASK);
    for (unsigned i = 0; i < p->n_peers; i++) {
        p->peers[i].welcomed = false;
        greet(p, p->peers[i].node, out);
    }
}

/* Adopt an acceptor's configuration if it is newer than ours. */
static bool take_config(struct pfs_proposer *p, const struct pfs_config *config)
{
    if (pfs_config_cmp(config->term, config->generation, p->config.term, p->config.generation) <= 0)
        return false;
    p->config = *config;
    pfs_proposer_set_peers(p);
    return true;
}

static uint64_t say_welcomed(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_peer *peer = pfs_proposer_peer(ctx, node);

    return peer && peer->welcomed;
}

static uint64_t say_granted(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_peer *peer = pfs_proposer_peer(ctx, node);

    return peer && peer->granted;
}

static void request_vote(struct pfs_proposer *p, struct pfs_peer_id node, struct pfs_actions *out)
{
    struct pfs_message *m = send_either(p, PFS_MSG_VOTE_REQUEST, PFS_MSG_CLAIM, node, out);

    m->config_term = p->config.term;
    m->generation = p->config.generation;
}

void pfs_proposer_campaign(struct pfs_proposer *p, pfs_term term, struct pfs_actions *out)
{
    if (term > PFS_TERM_MAX) {
        pfs_proposer_break(
            p, "all possible terms have been used: `pagefs recover` has sealed this journal", out);
        return;
    }
    pfs_proposer_enter(p, PFS_PROPOSER_CAMPAIGN);
    p->term = term;
    p->seen = pfs_max64(p->seen, term);
    p->votes_commit = 0;
    p->donor = (struct pfs_peer_id){0, 0};
    p->donor_first = p->donor_flush = 0;
    p->history.n = 0;
    for (unsigned i = 0; i < p->n_peers; i++) {
        p->peers[i].granted = false;
        if (pfs_config_has(&p->config, p->peers[i].node))
            request_vote(p, p->peers[i].node, out);
    }
}

void pfs_proposer_ask_one(struct pfs_proposer *p, struct pfs_peer *peer, struct pfs_actions *out)
{
    if (p->phase == PFS_PROPOSER_ASK && !peer->welcomed)
        greet(p, peer->node, out);
    else if (p->phase == PFS_PROPOSER_CAMPAIGN && !peer->granted &&
             pfs_config_has(&p->config, peer->node))
        request_vote(p, peer->node, out);
}

struct pfs_peer *pfs_proposer_welcome(struct pfs_proposer *p, const struct pfs_message *m,
                                      struct pfs_actions *out)
{
    const bool changed = take_config(p, m->config);
    struct pfs_peer *peer = pfs_proposer_find(p, m->from);

    if (peer)
        peer->welcomed = true;
    else
        pfs_proposer_see_stranger(p, m->from);
    for (unsigned i = 0; changed && i < p->n_peers; i++)
        if (!p->peers[i].welcomed)
            greet(p, p->peers[i].node, out);
    return peer;
}

void pfs_proposer_on_welcome(struct pfs_proposer *p, const struct pfs_message *m,
                             struct pfs_actions *out)
{
    if (p->phase != PFS_PROPOSER_ASK || p->if_free)
        return;
    p->seen = pfs_max64(p->seen, m->term);
    pfs_proposer_welcome(p, m, out);
    if (p->config.generation > 0 && pfs_config_agreed(&p->config, say_welcomed, p))
        pfs_proposer_campaign(p, p->seen + 1, out);
}

/* Whether this vote's journal is ahead of the best one so far. */
static bool is_better(const struct pfs_proposer *p, const struct pfs_message *m)
{
    pfs_term last = pfs_terms_last(m->history), best = pfs_terms_last(&p->history);

    return p->donor.id == 0 || last > best || (last == best && m->flush > p->donor_flush);
}

/* A quorum has voted for us. The donor alone decides where the journal continues. */
static void win(struct pfs_proposer *p, struct pfs_actions *out)
{
    if (p->bare && p->history.n == 0) {
        pfs_proposer_break(p, "the acceptors don't have this journal", out);
        return;
    }
    if (p->bare)
        p->first = p->have = p->donor_flush;
    if (p->history.n == 0 || (p->complete && p->donor_flush <= p->have)) {
        p->donor_flush =
            p->have; /* nobody else has ever led: continue at the end of the local journal */
    } else if (p->donor_flush < p->have || p->donor_flush < p->votes_commit) {
        pfs_proposer_break(p, "the acceptors hold less than was committed", out);
        return;
    }
    p->start = p->donor_flush;
    /* If the donor has dropped some journal, or never had it, an earlier leader knew that it is
     * durable elsewhere. */
    if (p->donor_first <= p->have)
        p->trim = pfs_max64(p->trim, p->donor_first);
    p->commit = pfs_max64(p->commit, p->trim);
    p->config.term = p->term;
    if (p->history.n == PFS_HISTORY_MAX)
        pfs_terms_forget(&p->history, p->votes_commit);
    if (!pfs_terms_begin(&p->history, p->term, p->start)) {
        pfs_proposer_break(p, "too many writers were elected without committing anything", out);
        return;
    }
    pfs_proposer_fetch(p, out);
}

void pfs_proposer_on_vote(struct pfs_proposer *p, const struct pfs_message *m,
                          struct pfs_actions *out)
{
    struct pfs_peer *peer = pfs_proposer_find(p, m->from);

    if (m->own_term > p->term)
        pfs_proposer_see_term(p, m->own_term, 0, out);
    if (p->phase != PFS_PROPOSER_CAMPAIGN || m->term != p->term || !peer)
        return;
    if (!(m->flags & PFS_MSG_GRANTED)) {
        if (take_config(p, m->config))
            p->refused = true;
        return;
    }
    /* If a vote was refused, the configuration may have changed. */
    if (p->refused || !pfs_config_has(&p->config, m->from))
        return;
    peer->granted = true;
    /* The last leader is fenced now, if only by one acceptor, so giving up would help nobody. */
    if (p->if_free && !p->levels)
        p->overruled = pfs_max64(p->overruled, p->term - 1);
    p->votes_commit = pfs_max64(p->votes_commit, m->commit);
    if (is_better(p, m)) {
        p->donor = m->from;
        p->donor_first = m->first;
        p->donor_flush = m->flush;
        p->history = *m->history;
    }
    if (pfs_config_agreed(&p->config, say_granted, p))
        win(p, out);
    else if (p->levels)
        pfs_proposer_ask(p, out);
}
