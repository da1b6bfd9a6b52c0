#include "consensus/proposer.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "consensus/proposer_impl.h"

void pfs_proposer_init(struct pfs_proposer *p, const struct pfs_proposer_start *start,
                       struct pfs_actions *out)
{
    assert(start->id != 0 && pfs_config_valid(start->config));
    assert(start->have > 0 && start->first <= start->have && start->trim <= start->have);
    memset(p, 0, sizeof(*p));
    p->id = start->id;
    p->config = *start->config;
    p->hint = start->config->now;
    p->first = start->first;
    p->have = p->written = start->have;
    p->commit = start->trim; /* until a quorum has reported a higher one */
    p->trim = start->trim;
    p->complete = start->complete;
    p->bare = start->bare;
    p->if_free = start->if_free;
    p->overruled = start->overruled;
    p->silence_ms = start->silence_ms;
    pfs_proposer_set_peers(p);
    pfs_proposer_ask(p, out);
    pfs_proposer_audit(p);
}

const char *pfs_proposer_phase_name(enum pfs_proposer_phase phase)
{
    static const char *const names[] = {
        [PFS_PROPOSER_ASK] = "ask",       [PFS_PROPOSER_CAMPAIGN] = "campaign",
        [PFS_PROPOSER_FETCH] = "fetch",   [PFS_PROPOSER_LEAD] = "lead",
        [PFS_PROPOSER_FENCED] = "fenced", [PFS_PROPOSER_BEHIND] = "behind",
        [PFS_PROPOSER_BROKEN] = "broken",
    };

    return names[phase];
}

void pfs_proposer_audit(const struct pfs_proposer *p)
{
    assert(p->trim <= p->commit);
    assert(p->commit <= p->written);
    assert(p->first <= p->written);
    assert(p->term <= p->seen || p->term == 0);
    assert(p->config.term <= p->seen || p->phase < PFS_PROPOSER_LEAD);
    if (p->phase != PFS_PROPOSER_LEAD)
        return;
    assert(p->config.term == p->term && p->config.generation > 0);
    assert(pfs_terms_last(&p->history) == p->term);
    assert(p->start <= p->written);
    for (unsigned i = 0; i < p->n_peers; i++) {
        const struct pfs_peer *peer = &p->peers[i];

        assert(!peer->adopted || (peer->flush <= p->written && peer->next <= p->written));
        assert(!peer->adopted || peer->generation <= p->config.generation);
    }
}

struct pfs_peer *pfs_proposer_find(struct pfs_proposer *p, struct pfs_peer_id node)
{
    for (unsigned i = 0; i < p->n_peers; i++)
        if (pfs_peer_id_same(p->peers[i].node, node))
            return &p->peers[i];
    return NULL;
}

const struct pfs_peer *pfs_proposer_peer(const struct pfs_proposer *p, struct pfs_peer_id node)
{
    return pfs_proposer_find((struct pfs_proposer *)p, node);
}

static bool wanted(const struct pfs_proposer *p, struct pfs_peer_id node)
{
    if (p->phase < PFS_PROPOSER_LEAD && pfs_members_have(&p->hint, node))
        return true;
    return pfs_config_has(&p->config, node) || pfs_members_have(&p->target, node);
}

static void add_peers(struct pfs_proposer *p, const struct pfs_members *members)
{
    for (unsigned i = 0; i < members->n; i++) {
        if (pfs_proposer_find(p, members->at[i].node))
            continue;
        assert(p->n_peers < PFS_PEERS_MAX);
        p->peers[p->n_peers++] = (struct pfs_peer){.node = members->at[i].node};
    }
}

void pfs_proposer_set_peers(struct pfs_proposer *p)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < p->n_peers; i++)
        if (wanted(p, p->peers[i].node))
            p->peers[kept++] = p->peers[i];
    p->n_peers = kept;
    add_peers(p, &p->config.now);
    add_peers(p, &p->config.next);
    add_peers(p, &p->target);
}

struct pfs_message *pfs_proposer_send(struct pfs_proposer *p, enum pfs_message_type type,
                                      struct pfs_peer_id to, struct pfs_actions *out)
{
    struct pfs_message *m = &pfs_actions_add(out, PFS_ACT_SEND, 0)->msg;

    m->type = type;
    m->from = (struct pfs_peer_id){p->id, 0};
    m->to = to;
    m->term = p->term;
    return m;
}

void pfs_proposer_enter(struct pfs_proposer *p, enum pfs_proposer_phase phase)
{
    p->phase = phase;
    p->ticks = 0;
    p->refused = false;
}

void pfs_proposer_break(struct pfs_proposer *p, const char *why, struct pfs_actions *out)
{
    pfs_proposer_enter(p, PFS_PROPOSER_BROKEN);
    p->why = why;
    pfs_actions_add(out, PFS_ACT_BROKEN, p->commit)->why = why;
}

void pfs_proposer_see_term(struct pfs_proposer *p, pfs_term term, uint64_t leader,
                           struct pfs_actions *out)
{
    p->seen = pfs_max64(p->seen, term);
    if (term <= p->term)
        return;
    if (p->phase != PFS_PROPOSER_LEAD) {
        p->refused = true;
        return;
    }
    pfs_proposer_enter(p, PFS_PROPOSER_FENCED);
    pfs_actions_add(out, PFS_ACT_FENCED, p->commit)->who = leader;
}

void pfs_proposer_see_stranger(struct pfs_proposer *p, struct pfs_peer_id node)
{
    for (unsigned i = 0; i < p->n_peers; i++)
        if (p->peers[i].node.id == node.id && !pfs_proposer_find(p, node))
            p->peers[i].stranger = node.incarnation;
}

/* An acceptor has refused a message. It doesn't say which one, and that doesn't matter. */
static void on_refused(struct pfs_proposer *p, const struct pfs_message *m, struct pfs_actions *out)
{
    switch (m->reason) {
    case PFS_REFUSED_TERM:
        pfs_proposer_see_term(p, m->term, m->leader, out);
        break;
    case PFS_REFUSED_NODE:
        pfs_proposer_see_stranger(p, m->from);
        break;
    case PFS_REFUSED_BEHIND: {
        struct pfs_peer *peer = pfs_proposer_find(p, m->from);

        if (p->phase == PFS_PROPOSER_LEAD && peer && !peer->adopted)
            pfs_proposer_tell_elected(p, peer, out);
        break;
    }
    case PFS_REFUSED_SPACE:
        break; /* treat the message as lost, for now */
    default:
        if (m->term <= p->term && p->phase == PFS_PROPOSER_LEAD)
            pfs_proposer_break(p, "an acceptor refused a message that would break an invariant",
                               out);
    }
}

void pfs_proposer_receive(struct pfs_proposer *p, const struct pfs_message *m,
                          struct pfs_actions *out)
{
    pfs_lsn commit = p->commit;

    pfs_proposer_audit(p);
    if (p->phase > PFS_PROPOSER_LEAD || !pfs_peer_id_same(m->to, (struct pfs_peer_id){p->id, 0}))
        return;
    switch (m->type) {
    case PFS_MSG_WELCOME:
        pfs_proposer_on_welcome(p, m, out);
        break;
    case PFS_MSG_PRESENCE:
        pfs_proposer_on_presence(p, m, out);
        break;
    case PFS_MSG_VOTE:
        pfs_proposer_on_vote(p, m, out);
        break;
    case PFS_MSG_DATA:
        pfs_proposer_on_data(p, m, out);
        break;
    case PFS_MSG_POSITION:
        pfs_proposer_on_position(p, m, out);
        break;
    case PFS_MSG_REFUSED:
        on_refused(p, m, out);
        break;
    default:
        break;
    }
    pfs_proposer_audit(p);
    assert(p->commit >= commit);
}

#define CAMPAIGN_TICKS 2
#define FETCH_TICKS    4

void pfs_proposer_tick(struct pfs_proposer *p, struct pfs_actions *out)
{
    unsigned limit = p->phase == PFS_PROPOSER_FETCH ? FETCH_TICKS : CAMPAIGN_TICKS;

    pfs_proposer_audit(p);
    p->ticks++;
    if (p->phase == PFS_PROPOSER_LEAD)
        pfs_proposer_lead_tick(p, out);
    else if (p->phase < PFS_PROPOSER_LEAD && (p->refused || p->ticks >= limit))
        pfs_proposer_ask(p, out);
    else if (p->phase == PFS_PROPOSER_FETCH)
        pfs_proposer_read(p, out);
    pfs_proposer_audit(p);
}

void pfs_proposer_connected(struct pfs_proposer *p, struct pfs_peer_id node,
                            struct pfs_actions *out)
{
    pfs_proposer_audit(p);
    for (unsigned i = 0; i < p->n_peers; i++) {
        struct pfs_peer *peer = &p->peers[i];

        if (peer->node.id != node.id) /* send to other incarnations, too: only the id counts */
            continue;
        peer->commit = 0;
        if (p->phase == PFS_PROPOSER_LEAD)
            pfs_proposer_remind(p, peer, out);
        else if (p->phase == PFS_PROPOSER_FETCH && pfs_peer_id_same(node, p->donor))
            pfs_proposer_read(p, out);
        else
            pfs_proposer_ask_one(p, peer, out);
    }
    pfs_proposer_audit(p);
}

void pfs_proposer_disconnected(struct pfs_proposer *p, struct pfs_peer_id node)
{
    if (p->phase == PFS_PROPOSER_FETCH && pfs_peer_id_same(node, p->donor))
        p->refused = true;
}
