/* Those who only read: they begin again and again, where they were or earlier, and whatever they
 * get has to be what was committed. A barrier has to find all that was committed when it began.
 * What a learner proves counts as committed from then on, like a leader's commit. */
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "tests/sim/quorum_world_impl.h"

/* It goes on to somewhere: as far as is known, to what is committed, or to what is yet to come. */
static pfs_lsn choose_goal(struct world *w)
{
    switch (rng_below(&w->rng, 3)) {
    case 0:
        return 0;
    case 1:
        return w->truth.end - rng_below(&w->rng, w->truth.end - QLOG_FIRST + 1);
    default:
        return w->truth.end + rng_below(&w->rng, 100);
    }
}

static void check_write(struct world *w, unsigned node, const struct pfs_action *action)
{
    struct qlog *log = &learner_of(w, node)->log;

    if (action->lsn != log->end || action->end <= action->lsn || action->end > w->truth.end ||
        memcmp(qlog_at(&w->truth, action->lsn), action->data, action->data_len) != 0)
        fail(w, "%s reads [%" PRIx64 ", %" PRIx64 "), which isn't what was committed",
             node_name(w, node), action->lsn, action->end);
    log->end = action->end;
}

/* Take the newly proven journal from an acceptor that was counted for it. If they have all lost it
 * already, the proof was wrong. */
static void note_proof(struct world *w, unsigned node)
{
    const struct pfs_learner *core = &learner_of(w, node)->core;
    const pfs_lsn end = w->truth.end;

    if (core->proven == 0 || core->proven_term >= TERMS_MAX)
        return;
    for (unsigned i = 0; i < w->n_acceptors && w->truth.end < core->proven; i++) {
        struct qacceptor *a = &w->acceptors[i];
        const struct pfs_learner_peer *peer = pfs_learner_peer(core, a->node);

        if (!peer || peer->commit < core->proven || a->log.end < core->proven || a->log.first > end)
            continue;
        memcpy(qlog_at(&w->truth, end), qlog_at(&a->log, end), core->proven - end);
        w->truth.end = core->proven;
        trace(w, "%s proves that all below %" PRIx64 " is committed", node_name(w, node),
              core->proven);
    }
    if (w->truth.end < core->proven && !w->wiped)
        fail(w, "%s proves %" PRIx64 ", which nobody has", node_name(w, node), core->proven);
    else if (w->truth.end >= core->proven)
        w->commits[core->proven_term] = pfs_max64(w->commits[core->proven_term], core->proven);
}

static void check_barrier(struct world *w, unsigned node)
{
    const struct qlearner *l = learner_of(w, node);

    trace(w, "%s passes its barrier at %" PRIx64, node_name(w, node), l->core.committed);
    if (l->core.committed < l->before)
        fail(w, "%s passes a barrier at %" PRIx64 ", but %" PRIx64 " was committed before",
             node_name(w, node), l->core.committed, l->before);
}

static void check_fetch(struct world *w, unsigned node)
{
    struct qlearner *l = learner_of(w, node);

    trace(w, "%s %s at %" PRIx64, node_name(w, node),
          l->core.phase == PFS_LEARNER_DONE ? "has all" : "is told that journal is gone",
          l->core.have);
    if (l->core.have != l->log.end)
        fail(w, "%s doesn't know its end", node_name(w, node));
    if (l->core.phase == PFS_LEARNER_GONE && l->core.gone > w->stored)
        fail(w, "%s is told to skip what isn't stored", node_name(w, node));
}

static void check_result(struct world *w, unsigned node)
{
    struct qlearner *l = learner_of(w, node);

    if (l->core.barrier)
        check_barrier(w, node);
    else
        check_fetch(w, node);
    w->result->learned++;
    l->done |= l->late && !l->core.barrier;
    l->passed |= l->late && l->core.barrier;
}

static void carry_out(struct world *w, unsigned node)
{
    struct pfs_actions *actions = &w->nodes[node].actions;

    for (unsigned i = 0; i < actions->n && !w->result->failure[0]; i++)
        if (actions->at[i].kind == PFS_ACT_SEND)
            net_send(w, node, &actions->at[i].msg);
        else
            check_write(w, node, &actions->at[i]);
    actions->n = 0;
}

/* Connections lead to all acceptors, as they are now. */
static void connect_all(struct world *w, unsigned node)
{
    struct pfs_learner *core = &learner_of(w, node)->core;

    for (unsigned i = 0; i < core->n_peers;) {
        const struct pfs_peer_id peer = core->peers[i].node;
        bool there = !rng_one_in(&w->rng, 50);

        for (unsigned k = 0; k < w->n_acceptors && there; k++)
            if (w->acceptors[k].node.id == peer.id)
                there = pfs_peer_id_same(w->acceptors[k].node, peer);
        if (there) {
            i++;
            continue;
        }
        pfs_learner_disconnected(core, peer, &w->nodes[node].actions);
        carry_out(w, node);
    }
    for (unsigned i = 0; i < w->n_acceptors; i++) {
        if (pfs_learner_peer(core, w->acceptors[i].node))
            continue;
        pfs_learner_connected(core, w->acceptors[i].node, &w->nodes[node].actions);
        carry_out(w, node);
    }
}

static void begin(struct world *w, unsigned node)
{
    struct qlearner *l = learner_of(w, node);
    const uint64_t id = w->next_id++;
    pfs_lsn have = l->up ? l->log.end : QLOG_FIRST;

    if (l->up && rng_one_in(&w->rng, 4)) /* what was known of the end is forgotten */
        have -= rng_below(&w->rng, have - QLOG_FIRST + 1);
    have = pfs_max64(qlog_recover(&w->truth, have), w->stored);
    l->log = w->truth;
    l->log.end = have;
    l->up = true;
    l->late = w->healing;
    l->before = w->truth.end > QLOG_FIRST ? w->truth.end : 0;
    if (w->healing ? l->done : rng_one_in(&w->rng, 2)) {
        pfs_learner_init_barrier(&l->core, id);
        trace(w, "%s begins a barrier", node_name(w, node));
    } else {
        pfs_learner_init(&l->core, id, have, choose_goal(w));
        trace(w, "%s reads from %" PRIx64 " to %" PRIx64, node_name(w, node), have, l->core.goal);
    }
    l->core.may_lead = true;
}

void learner_begin(struct world *w, unsigned node)
{
    w->nodes[node].life++;
    learner_of(w, node)->up = false;
    begin(w, node);
    event_push(w, event_make(w, EV_TICK, node, 1000));
}

static void receive(struct world *w, unsigned node, const struct event *ev)
{
    struct pfs_wire_header header;
    struct pfs_message m;

    if (pfs_wire_decode_header(ev->bytes, &header) ||
        pfs_wire_decode(ev->bytes, &header, &w->nodes[node].storage, &m)) {
        fail(w, "a message is not understood: %s", pfs_err_message());
        return;
    }
    pfs_learner_receive(&learner_of(w, node)->core, &m, &w->nodes[node].actions);
    note_proof(w, node);
}

void learner_event(struct world *w, const struct event *ev)
{
    struct qlearner *l = learner_of(w, ev->node);

    if (ev->kind == EV_START) {
        learner_begin(w, ev->node);
    } else if (ev->kind == EV_MESSAGE) {
        receive(w, ev->node, ev);
    } else {
        event_push(w, event_make(w, EV_TICK, ev->node, 1000 + rng_below(&w->rng, 20000)));
        if (l->core.phase != PFS_LEARNER_READ) {
            check_result(w, ev->node);
            begin(w, ev->node);
        }
        connect_all(w, ev->node);
        pfs_learner_tick(&l->core, &w->nodes[ev->node].actions);
    }
    carry_out(w, ev->node);
}

bool learners_are_well(const struct world *w)
{
    for (unsigned i = 0; i < w->n_learners; i++)
        if (!w->learners[i].done || !w->learners[i].passed)
            return false;
    return true;
}
