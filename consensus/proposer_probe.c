/* Implements the pre-vote of an election that must not fence an active writer. Handles PRESENCE, in
 * which an acceptor reports whether its leader is gone.
 *
 * One acceptor in a higher term is enough to fence a leader. So term T + 1 is requested only after
 * a quorum of acceptors, each in term T or later, has reported that the leader is gone. For every
 * leader up to term T, such a quorum includes an acceptor that voted for it. If the acceptors that
 * report no leader are in different terms, the lagging ones are first raised to the term of the
 * others, which fences no additional leader. So when two proposers compete, the loser never
 * requests a term that would fence the winner. */
#include "base/bytes.h"
#include "consensus/proposer_impl.h"

static bool finds_free(const struct pfs_peer *peer)
{
    return peer && peer->welcomed && peer->finding == 0;
}

/* The term that a peer allows to request; 0: none. */
static uint64_t say_next_term(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_peer *peer = pfs_proposer_peer(ctx, node);

    return finds_free(peer) ? peer->term + 1 : 0;
}

static uint64_t say_written(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_peer *peer = pfs_proposer_peer(ctx, node);

    return peer && peer->welcomed && peer->finding & PFS_MSG_WRITTEN;
}

static uint64_t say_answered(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_peer *peer = pfs_proposer_peer(ctx, node);

    return peer && peer->welcomed;
}

void pfs_proposer_on_presence(struct pfs_proposer *p, const struct pfs_message *m,
                              struct pfs_actions *out)
{
    pfs_term next, highest = 0;
    struct pfs_peer *peer;

    /* An answer from before our last campaign says nothing about who has won it. */
    if (p->phase != PFS_PROPOSER_ASK || !p->if_free || m->term != p->term)
        return;
    p->seen = pfs_max64(p->seen, m->own_term);
    peer = pfs_proposer_welcome(p, m, out);
    if (peer) {
        peer->finding = m->flags;
        peer->term = m->own_term;
    }
    next = p->config.generation > 0 ? pfs_config_agreed(&p->config, say_next_term, p) : 0;
    if (next == 0)
        return;
    for (unsigned i = 0; i < p->n_peers; i++)
        if (finds_free(&p->peers[i]))
            highest = pfs_max64(highest, p->peers[i].term);
    p->levels = next <= highest;
    pfs_proposer_campaign(p, pfs_max64(p->term, pfs_max64(next, highest)), out);
}

bool pfs_proposer_finds_writer(const struct pfs_proposer *p)
{
    uint32_t findings = 0;

    if (p->phase != PFS_PROPOSER_ASK || !p->if_free || p->config.generation == 0)
        return false;
    for (unsigned i = 0; i < p->n_peers; i++)
        if (p->peers[i].welcomed && pfs_config_has(&p->config, p->peers[i].node))
            findings |= p->peers[i].finding;
    return pfs_config_agreed(&p->config, say_written, p) ||
           (findings == PFS_MSG_WRITTEN && pfs_config_agreed(&p->config, say_answered, p));
}
