/* Leading: sends ELECTED and APPEND, handles POSITION, and commits. */
#include <assert.h>

#include "base/bytes.h"
#include "consensus/proposer_impl.h"

void pfs_proposer_tell_elected(struct pfs_proposer *p, struct pfs_peer *peer,
                               struct pfs_actions *out)
{
    struct pfs_message *m = pfs_proposer_send(p, PFS_MSG_ELECTED, peer->node, out);

    m->first = p->first;
    m->trim = p->trim;
    m->commit = p->commit;
    m->config = &p->config;
    m->history = &p->history;
}

void pfs_proposer_lead(struct pfs_proposer *p, struct pfs_actions *out)
{
    assert(p->written == p->start);
    pfs_proposer_enter(p, PFS_PROPOSER_LEAD);
    p->barrier = p->start;
    p->changing = pfs_config_joint(&p->config); /* complete a change that the last leader began */
    pfs_proposer_set_peers(p);
    pfs_actions_add(out, PFS_ACT_LEAD, p->start);
    for (unsigned i = 0; i < p->n_peers; i++) {
        struct pfs_peer *peer = &p->peers[i];

        *peer = (struct pfs_peer){.node = peer->node, .stranger = peer->stranger};
        pfs_proposer_tell_elected(p, peer, out);
    }
}

uint64_t pfs_proposer_say_flush(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_peer *peer = pfs_proposer_peer(ctx, node);

    return peer && peer->adopted ? peer->flush : 0;
}

/* A quorum that holds bytes of an earlier term doesn't yet commit them. They are committed only
 * together with a position at or past the start of our own term: acceptors at such a position have
 * adopted our history, so no proposer with an older one can win. */
static void advance_commit(struct pfs_proposer *p, struct pfs_actions *out)
{
    pfs_lsn agreed = pfs_config_agreed(&p->config, pfs_proposer_say_flush, p);

    if (agreed < p->start || agreed <= p->commit)
        return;
    p->commit = agreed;
    pfs_actions_add(out, PFS_ACT_COMMIT, p->commit);
}

static void heartbeat(struct pfs_proposer *p, struct pfs_peer *peer, struct pfs_actions *out)
{
    struct pfs_message *m = pfs_proposer_send(p, PFS_MSG_APPEND, peer->node, out);

    m->first = p->first;
    m->trim = p->trim;
    m->commit = p->commit;
    m->begin = m->end = peer->next;
}

/* Our last APPEND didn't fit: continue from the acceptor's position. Move back at most once per
 * tick, because on a network that reorders messages, each overtaken one would otherwise cause
 * everything to be sent again. Never move below what the acceptor has on disk: such an answer is an
 * old one. */
static void move_to(struct pfs_peer *peer, pfs_lsn write)
{
    if (write < peer->flush || (write < peer->next && peer->rewound))
        return;
    peer->rewound |= write < peer->next;
    peer->next = write;
}

void pfs_proposer_on_position(struct pfs_proposer *p, const struct pfs_message *m,
                              struct pfs_actions *out)
{
    struct pfs_peer *peer = pfs_proposer_find(p, m->from);

    if (m->term > p->term)
        pfs_proposer_see_term(p, m->term, 0, out);
    /* An acceptor that doesn't follow us yet is told at the next tick; or the message is an old
     * one. */
    if (p->phase != PFS_PROPOSER_LEAD || !peer || m->term != p->term ||
        !(m->flags & PFS_MSG_ADOPTED))
        return;
    if (m->write > p->written || m->config_term != p->term ||
        m->generation > p->config.generation) {
        pfs_proposer_break(p, "an acceptor has more journal than we wrote", out);
        return;
    }
    if (!peer->adopted)
        peer->next = m->write;
    else if (m->flags & PFS_MSG_MISFIT)
        move_to(peer, m->write);
    peer->adopted = true;
    peer->stranger = 0;
    peer->write = m->write;
    peer->commit = m->commit;
    peer->flush = pfs_max64(peer->flush, m->flush);
    /* A learner may have counted what this acceptor flushed under the last configuration
     * (learner_barrier.c), so the new members must have it before the old ones are dismissed. */
    if (pfs_config_joint(&p->config) && m->generation > peer->generation)
        p->barrier = pfs_max64(p->barrier, m->flush);
    peer->generation = pfs_max64(peer->generation, m->generation);
    advance_commit(p, out);
    pfs_proposer_advance_config(p, out);
}

void pfs_proposer_remind(struct pfs_proposer *p, struct pfs_peer *peer, struct pfs_actions *out)
{
    if (!peer->adopted) {
        pfs_proposer_tell_elected(p, peer, out);
        return;
    }
    /* The heartbeat names the end of what was sent. If some of it was lost, the acceptor answers
     * MISFIT, and we continue from its position. */
    peer->rewound = false;
    heartbeat(p, peer, out);
    if (peer->generation < p->config.generation)
        pfs_proposer_tell_config(p, peer, out);
}

void pfs_proposer_lead_tick(struct pfs_proposer *p, struct pfs_actions *out)
{
    for (unsigned i = 0; i < p->n_peers; i++)
        pfs_proposer_remind(p, &p->peers[i], out);
}

void pfs_proposer_tell_commit(struct pfs_proposer *p, struct pfs_actions *out)
{
    for (unsigned i = 0; i < p->n_peers && p->phase == PFS_PROPOSER_LEAD; i++)
        if (p->peers[i].adopted)
            heartbeat(p, &p->peers[i], out);
}

void pfs_proposer_leave(struct pfs_proposer *p, struct pfs_actions *out)
{
    for (unsigned i = 0; i < p->n_peers && p->term > 0; i++)
        pfs_proposer_send(p, PFS_MSG_HELLO, p->peers[i].node, out);
}

void pfs_proposer_written(struct pfs_proposer *p, pfs_lsn lsn)
{
    if (p->phase != PFS_PROPOSER_LEAD)
        return;
    assert(lsn >= p->written);
    p->written = lsn;
}

bool pfs_proposer_pull(const struct pfs_proposer *p, struct pfs_peer_id node, struct pfs_message *m)
{
    const struct pfs_peer *peer = pfs_proposer_peer(p, node);

    if (p->phase != PFS_PROPOSER_LEAD || !peer || !peer->adopted || peer->next < p->first ||
        peer->next == p->written)
        return false;
    *m = (struct pfs_message){.type = PFS_MSG_APPEND,
                              .from = {p->id, 0},
                              .to = node,
                              .term = p->term,
                              .first = p->first,
                              .trim = p->trim,
                              .commit = p->commit,
                              .begin = peer->next,
                              .end = p->written};
    return true;
}

void pfs_proposer_sent(struct pfs_proposer *p, struct pfs_peer_id node, pfs_lsn end)
{
    struct pfs_peer *peer = pfs_proposer_find(p, node);

    assert(peer && peer->adopted && end > peer->next && end <= p->written);
    peer->next = end;
}

void pfs_proposer_trim(struct pfs_proposer *p, pfs_lsn first, pfs_lsn trim)
{
    assert(first >= p->first && first <= p->commit);
    assert(trim >= p->trim && trim <= p->commit);
    p->first = first;
    p->trim = trim;
}
