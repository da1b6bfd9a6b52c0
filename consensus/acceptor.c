#include "consensus/acceptor.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "consensus/acceptor_impl.h"

void pfs_acceptor_state_init(struct pfs_acceptor_state *state, struct pfs_peer_id node)
{
    assert(node.id != 0 && node.incarnation != 0);
    memset(state, 0, sizeof(*state));
    state->node = node;
}

int pfs_acceptor_init(struct pfs_acceptor *a, const struct pfs_acceptor_state *state, pfs_lsn end)
{
    memset(a, 0, sizeof(*a));
    a->state = *state;
    a->write = a->flush = pfs_max64(end, state->first);
    if (state->commit > a->flush)
        return pfs_fail(PFS_ECORRUPT,
                        "the journal ends at %s, but was committed up to %s: its disk has lost "
                        "data, replace this safekeeper",
                        pfs_lsn_print(a->flush).s, pfs_lsn_print(state->commit).s);
    pfs_acceptor_audit(a);
    return 0;
}

bool pfs_acceptor_adopted(const struct pfs_acceptor *a)
{
    return a->state.term > 0 && pfs_terms_last(&a->state.history) == a->state.term;
}

void pfs_acceptor_audit(const struct pfs_acceptor *a)
{
    const struct pfs_acceptor_state *s = &a->state;

    assert(s->first <= s->commit);
    assert(s->commit <= a->flush);
    assert(a->flush <= a->write);
    assert(pfs_terms_last(&s->history) <= s->term);
    assert(s->config.term <= s->term);
    /* Only an acceptor that follows a leader may have journal that isn't durable: a vote syncs
     * it. */
    assert(a->flush == a->write || pfs_acceptor_adopted(a));
}

struct pfs_message *pfs_acceptor_send(struct pfs_acceptor *a, enum pfs_message_type type,
                                      struct pfs_peer_id to, struct pfs_actions *out)
{
    struct pfs_message *m = &pfs_actions_add(out, PFS_ACT_SEND, 0)->msg;

    m->type = type;
    m->from = a->state.node;
    m->to = to;
    m->term = a->state.term;
    return m;
}

void pfs_acceptor_refuse(struct pfs_acceptor *a, struct pfs_peer_id to, enum pfs_refusal reason,
                         struct pfs_actions *out)
{
    struct pfs_message *m = pfs_acceptor_send(a, PFS_MSG_REFUSED, to, out);

    m->reason = reason;
    m->leader = a->state.leader;
}

void pfs_acceptor_full(struct pfs_acceptor *a, const struct pfs_message *m, struct pfs_actions *out)
{
    pfs_acceptor_refuse(a, m->from, PFS_REFUSED_SPACE, out);
}

void pfs_acceptor_tell_position(struct pfs_acceptor *a, uint32_t flags, struct pfs_actions *out)
{
    struct pfs_peer_id leader = {a->state.leader, 0};
    struct pfs_message *m = pfs_acceptor_send(a, PFS_MSG_POSITION, leader, out);

    m->flags = flags | (pfs_acceptor_adopted(a) ? PFS_MSG_ADOPTED : 0);
    m->config_term = a->state.config.term;
    m->generation = a->state.config.generation;
    m->first = a->state.first;
    m->commit = a->state.commit;
    m->write = a->write;
    m->flush = a->flush;
}

void pfs_acceptor_sync(struct pfs_acceptor *a, struct pfs_actions *out)
{
    if (a->flush == a->write)
        return;
    pfs_actions_add(out, PFS_ACT_SYNC, a->write);
    a->flush = a->write;
}

void pfs_acceptor_receive(struct pfs_acceptor *a, const struct pfs_message *m,
                          struct pfs_actions *out)
{
    static void (*const steps[PFS_MSG_LIMIT])(struct pfs_acceptor *, const struct pfs_message *,
                                              struct pfs_actions *) = {
        [PFS_MSG_HELLO] = pfs_acceptor_on_hello,
        [PFS_MSG_VOTE_REQUEST] = pfs_acceptor_on_vote_request,
        [PFS_MSG_PROBE] = pfs_acceptor_on_probe,
        [PFS_MSG_CLAIM] = pfs_acceptor_on_vote_request,
        [PFS_MSG_ELECTED] = pfs_acceptor_on_elected,
        [PFS_MSG_CONFIGURE] = pfs_acceptor_on_configure,
        [PFS_MSG_APPEND] = pfs_acceptor_on_append,
        [PFS_MSG_READ] = pfs_acceptor_on_read,
        [PFS_MSG_DATA] = pfs_acceptor_on_data,
    };
    bool for_us = m->type == PFS_MSG_HELLO || m->type == PFS_MSG_PROBE ||
                  pfs_peer_id_same(m->to, a->state.node);
    pfs_lsn commit = a->state.commit;

    pfs_acceptor_audit(a);
    if (!steps[m->type]) {
        if (m->type == PFS_MSG_REFUSED)
            pfs_acceptor_fetch_failed(a);
        return;
    }
    if (!for_us) {
        pfs_acceptor_refuse(a, m->from, PFS_REFUSED_NODE, out);
        return;
    }
    steps[m->type](a, m, out);
    pfs_acceptor_audit(a);
    assert(a->state.commit >= commit);
}
