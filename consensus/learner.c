#include "consensus/learner.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "consensus/learner_impl.h"
#include "consensus/survey.h"

#define LEADER_TICKS 8 /* how many ticks a leader gets to announce a commit, or to complete it */

void pfs_learner_init(struct pfs_learner *l, uint64_t id, pfs_lsn have, pfs_lsn goal)
{
    assert(id != 0 && have > 0);
    memset(l, 0, sizeof(*l));
    l->id = id;
    l->have = have;
    l->goal = goal;
    if (goal != 0 && goal <= have)
        l->phase = PFS_LEARNER_DONE;
}

void pfs_learner_init_barrier(struct pfs_learner *l, uint64_t id)
{
    pfs_learner_init(l, id, PFS_LSN_MAX, 0);
    l->id |= (uint32_t)id == 0; /* so that it never becomes 0 */
    l->barrier = true;
    l->bound = PFS_LSN_MAX;
}

static struct pfs_learner_peer *find(const struct pfs_learner *l, struct pfs_peer_id node)
{
    for (unsigned i = 0; i < l->n_peers; i++)
        if (pfs_peer_id_same(l->peers[i].node, node))
            return (struct pfs_learner_peer *)&l->peers[i];
    return NULL;
}

const struct pfs_learner_peer *pfs_learner_peer(const struct pfs_learner *l,
                                                struct pfs_peer_id node)
{
    return find(l, node);
}

static bool is_done(const struct pfs_learner *l)
{
    return l->barrier ? l->committed >= l->bound : l->goal != 0 && l->have >= l->goal;
}

void pfs_learner_audit(const struct pfs_learner *l)
{
    const struct pfs_learner_peer *source = find(l, l->source);

    assert(l->source.id == 0 || (source && source->welcomed && source->commit > l->have));
    assert(l->phase != PFS_LEARNER_DONE || is_done(l));
    assert(l->phase != PFS_LEARNER_GONE || l->gone > l->have);
}

/* --- questions -------------------------------------------------------------------------------- */

static struct pfs_message *send(struct pfs_learner *l, enum pfs_message_type type,
                                struct pfs_peer_id to, struct pfs_actions *out)
{
    struct pfs_message *m = &pfs_actions_add(out, PFS_ACT_SEND, 0)->msg;

    m->type = type;
    m->from = (struct pfs_peer_id){l->id, 0};
    m->to = to;
    return m;
}

/* A member that was down whenever the branch was written has no such branch, and is silent. If a
 * barrier needs its answer, a HELLO makes it create an empty one. */
static bool may_lack_branch(const struct pfs_learner *l, const struct pfs_learner_peer *peer)
{
    return l->barrier && l->may_lead && l->ticks >= 2 * LEADER_TICKS && !peer->welcomed &&
           pfs_config_has(&l->config, peer->node) && !pfs_learner_has_quorum(l);
}

/* Ask what the acceptor holds. Once the leader has had its time, also have it fetch what it lacks.
 */
static void survey(struct pfs_learner *l, const struct pfs_learner_peer *peer,
                   struct pfs_actions *out)
{
    struct pfs_message *m = send(l, PFS_MSG_READ, peer->node, out);

    m->end = PFS_SURVEY_END;
    if (may_lack_branch(l, peer))
        (void)send(l, PFS_MSG_HELLO, peer->node, out);
    if (l->waited >= LEADER_TICKS)
        m->begin = pfs_learner_awaited(l);
}

static void read_from(struct pfs_learner *l, const struct pfs_learner_peer *peer,
                      struct pfs_actions *out)
{
    struct pfs_message *m = send(l, PFS_MSG_READ, peer->node, out);

    l->source = peer->node;
    m->term = peer->term;
    m->begin = l->have;
    m->end = peer->commit;
}

/* --- decisions -------------------------------------------------------------------------------- */

/* Whether this acceptor has dropped the journal that comes next here. */
static uint64_t say_lacks(const void *ctx, struct pfs_peer_id node)
{
    const struct pfs_learner *l = ctx;
    const struct pfs_learner_peer *peer = find(l, node);

    return peer && peer->first > l->have;
}

static bool can_give(const struct pfs_learner *l, const struct pfs_learner_peer *peer)
{
    return peer->welcomed && !peer->failed && peer->commit > l->have && peer->first <= l->have &&
           pfs_config_has(&l->config, peer->node);
}

/* Choose the acceptor with the highest commit LSN. Among equals, the learner's id decides, to
 * spread the load. */
static const struct pfs_learner_peer *choose_source(const struct pfs_learner *l)
{
    const struct pfs_learner_peer *best = NULL;

    for (unsigned i = 0; i < l->n_peers; i++) {
        const struct pfs_learner_peer *peer = &l->peers[(l->id + i) % l->n_peers];

        if (can_give(l, peer) && (!best || peer->commit > best->commit))
            best = peer;
    }
    return best;
}

static void find_goal(struct pfs_learner *l)
{
    if (l->barrier || l->goal != 0 || !pfs_learner_has_quorum(l))
        return;
    l->goal = l->have;
    for (unsigned i = 0; i < l->n_peers; i++)
        if (l->peers[i].welcomed && pfs_config_has(&l->config, l->peers[i].node))
            l->goal = pfs_max64(l->goal, l->peers[i].commit);
}

/* Decide what to do next, after any change. */
static void proceed(struct pfs_learner *l, struct pfs_actions *out)
{
    const struct pfs_learner_peer *peer;

    find_goal(l);
    pfs_learner_conclude(l);
    if (is_done(l)) {
        l->phase = PFS_LEARNER_DONE;
        l->source.id = 0;
    } else if (l->source.id == 0 && (peer = choose_source(l)) != NULL) {
        read_from(l, peer, out);
    }
}

/* --- answers ---------------------------------------------------------------------------------- */

static void take_config(struct pfs_learner *l, const struct pfs_config *config)
{
    l->config = *config;
    for (unsigned i = 0; i < l->n_peers; i++)
        l->peers[i].current = false;
    if (l->barrier)
        l->id += UINT64_C(1) << 32;
}

static bool is_addressee(const struct pfs_learner *l, struct pfs_peer_id to)
{
    return to.incarnation == 0 &&
           (l->barrier ? (uint32_t)to.id == (uint32_t)l->id : to.id == l->id);
}

/* A WELCOME or a VOTE. An acceptor gets its configuration together with a leader's history, so the
 * configuration's term is the one that it has adopted. */
static void on_state(struct pfs_learner *l, struct pfs_learner_peer *peer,
                     const struct pfs_message *m)
{
    const bool vote = m->type == PFS_MSG_VOTE;
    const int age = pfs_config_cmp(m->config->term, m->config->generation, l->config.term,
                                   l->config.generation);

    if (age > 0)
        take_config(l, m->config);
    peer->current = age >= 0 || m->to.id == l->id;
    peer->welcomed = true;
    peer->surveyed |= vote;
    peer->in_term = vote ? pfs_terms_last(m->history) == m->config->term
                         : peer->in_term && peer->adopted == m->config->term;
    peer->term = vote ? m->own_term : m->term;
    peer->adopted = m->config->term;
    peer->commit = pfs_max64(peer->commit, m->commit);
    peer->flush = m->flush;
}

static void on_refused(struct pfs_learner *l, struct pfs_learner_peer *peer,
                       const struct pfs_message *m, struct pfs_actions *out)
{
    if (m->reason != PFS_REFUSED_TERM && m->reason != PFS_REFUSED_BEHIND)
        return;
    if (m->term != peer->term) { /* otherwise a survey has reported that term already */
        peer->welcomed = false;
        if (pfs_peer_id_same(peer->node, l->source))
            l->source.id = 0;
    }
    (void)send(l, PFS_MSG_HELLO, peer->node, out);
}

static void on_data(struct pfs_learner *l, struct pfs_learner_peer *peer,
                    const struct pfs_message *m, struct pfs_actions *out)
{
    struct pfs_action *action;

    if (!pfs_peer_id_same(peer->node, l->source) || m->begin != l->have || m->end > peer->commit)
        return;
    l->source.id = 0;
    peer->first = m->first;
    if (m->end == m->begin) {
        peer->failed = true;
        return;
    }
    action = pfs_actions_add(out, PFS_ACT_WRITE, m->begin);
    action->end = m->end;
    action->data = m->data;
    action->data_len = m->data_len;
    l->have = m->end;
    l->ticks = 0;
}

void pfs_learner_receive(struct pfs_learner *l, const struct pfs_message *m,
                         struct pfs_actions *out)
{
    struct pfs_learner_peer *peer = find(l, m->from);
    const pfs_lsn have = l->have;

    pfs_learner_audit(l);
    if (l->phase != PFS_LEARNER_READ || !peer || !is_addressee(l, m->to))
        return;
    if (m->type == PFS_MSG_WELCOME || m->type == PFS_MSG_VOTE)
        on_state(l, peer, m);
    else if (m->type == PFS_MSG_REFUSED)
        on_refused(l, peer, m, out);
    else if (m->type == PFS_MSG_DATA)
        on_data(l, peer, m, out);
    proceed(l, out);
    pfs_learner_audit(l);
    assert(l->have >= have);
}

/* --- connections and time --------------------------------------------------------------------- */

static void forget(struct pfs_learner *l, struct pfs_peer_id node)
{
    struct pfs_learner_peer *peer = find(l, node);

    if (!peer)
        return;
    *peer = l->peers[--l->n_peers];
    if (pfs_peer_id_same(node, l->source))
        l->source.id = 0;
}

void pfs_learner_connected(struct pfs_learner *l, struct pfs_peer_id node, struct pfs_actions *out)
{
    pfs_learner_audit(l);
    forget(l, node);
    if (l->phase == PFS_LEARNER_READ && l->n_peers < PFS_PEERS_MAX) {
        l->peers[l->n_peers++] = (struct pfs_learner_peer){.node = node};
        survey(l, find(l, node), out);
        proceed(l, out);
    }
    pfs_learner_audit(l);
}

void pfs_learner_disconnected(struct pfs_learner *l, struct pfs_peer_id node,
                              struct pfs_actions *out)
{
    pfs_learner_audit(l);
    forget(l, node);
    if (l->phase == PFS_LEARNER_READ)
        proceed(l, out);
    pfs_learner_audit(l);
}

/* The lowest LSN at which any acceptor's journal still begins. */
static pfs_lsn lowest_first(const struct pfs_learner *l)
{
    pfs_lsn first = PFS_LSN_MAX;

    for (unsigned i = 0; i < l->n_peers; i++)
        if (l->peers[i].first > l->have && pfs_config_has(&l->config, l->peers[i].node))
            first = pfs_min64(first, l->peers[i].first);
    return first;
}

#define GONE_TICKS 8 /* how many ticks to wait for an acceptor that may still have it */

void pfs_learner_tick(struct pfs_learner *l, struct pfs_actions *out)
{
    struct pfs_learner_peer *source = find(l, l->source);

    pfs_learner_audit(l);
    if (l->phase != PFS_LEARNER_READ)
        return;
    l->source.id = 0;
    for (unsigned i = 0; i < l->n_peers; i++)
        l->peers[i].failed = &l->peers[i] == source;
    if (++l->ticks >= GONE_TICKS && !choose_source(l) &&
        pfs_config_agreed(&l->config, say_lacks, l)) {
        l->phase = PFS_LEARNER_GONE;
        l->gone = lowest_first(l);
        return;
    }
    l->waited = pfs_learner_awaited(l) ? l->waited + 1 : 0;
    proceed(l, out);
    for (unsigned i = 0; i < l->n_peers; i++)
        if (!pfs_peer_id_same(l->peers[i].node, l->source))
            survey(l, &l->peers[i], out);
    pfs_learner_audit(l);
}
