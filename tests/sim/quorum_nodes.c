/* What machines do: give events to their cores, and carry out what those want. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "consensus/survey.h"
#include "tests/sim/quorum_world_impl.h"

static void run_actions(struct world *w, unsigned node);

/* --- proposers -------------------------------------------------------------------------------- */

/* A writer starts, on this machine or on an empty one: where its journal is that of `stored`, or
 * goes on to where it has known it to be committed. */
void start_proposer(struct world *w, unsigned node)
{
    struct qproposer *p = proposer_of(w, node);
    struct node *n = &w->nodes[node];
    struct pfs_config hint = {.generation = 0};
    struct pfs_proposer_start start = {.id = w->next_id++, .trim = w->stored, .if_free = w->polite};
    pfs_lsn known = pfs_max64(n->commit, w->stored);

    known = w->stored + rng_below(&w->rng, known - w->stored + 1);
    start.have = qlog_recover(&w->truth, known);
    start.have = pfs_max64(start.have, w->stored);
    start.first = rng_one_in(&w->rng, 2) ? w->stored : start.have;
    p->log = w->truth;
    p->log.first = start.first;
    p->log.end = start.have;
    for (unsigned i = 0; i < w->n_acceptors; i++)
        if (hint.now.n < PFS_MEMBERS_MAX)
            hint.now.at[hint.now.n++].node = w->acceptors[i].node;
    /* Who has lost its disk can't tell where the members went any more: then it takes a new
     * hint. */
    start.config =
        newest_config(w) && (w->wiped || rng_one_in(&w->rng, 2)) ? &hint : &w->first_config;

    n->life++;
    n->busy = false;
    n->commit = start.trim;
    n->actions.n = n->next = 0;
    p->up = true;
    trace(w, "%s starts as %" PRIu64 ": first=%" PRIx64 " have=%" PRIx64, node_name(w, node),
          start.id, start.first, start.have);
    presence_begin(w, node);
    pfs_proposer_init(&p->core, &start, &n->actions);
    run_actions(w, node);
    event_push(w, event_make(w, EV_TICK, node, 1000));
    event_push(w, event_make(w, EV_CLIENT, node, 1000));
}

static bool another_is_up(const struct world *w, unsigned node)
{
    for (unsigned i = 0; i < w->n_proposers; i++)
        if (w->proposers[i].up && w->n_acceptors + i != node)
            return true;
    return false;
}

/* It is over for this one; another takes its place some time later. */
static void end_proposer(struct world *w, unsigned node)
{
    bool again = proposer_of(w, node)->core.phase == PFS_PROPOSER_BEHIND ||
                 !another_is_up(w, node) || (!w->healing && rng_one_in(&w->rng, 2));

    node_crash(w, node);
    if (again)
        event_push(w, event_make(w, EV_START, node, 1000 + rng_below(&w->rng, 300000)));
}

/* What the leader has for its acceptors goes out. */
static void pump(struct world *w, unsigned node)
{
    struct qproposer *p = proposer_of(w, node);

    for (unsigned i = 0; i < p->core.n_peers; i++) {
        struct pfs_peer_id peer = p->core.peers[i].node;
        struct pfs_message m;

        for (int k = 0; k < 3 && pfs_proposer_pull(&p->core, peer, &m); k++) {
            qnode_load(&p->log, &m, 8 + rng_below(&w->rng, 200));
            pfs_proposer_sent(&p->core, peer, m.end);
            net_send(w, node, &m);
        }
    }
}

/* A change that makes up for members that have lost their disks. */
static void replace_lost(struct world *w, unsigned node)
{
    struct qproposer *p = proposer_of(w, node);
    struct pfs_members members = p->core.config.now;
    bool lost = false;

    if (pfs_config_joint(&p->core.config))
        return;
    for (unsigned i = 0; i < members.n; i++)
        for (unsigned k = 0; k < w->n_acceptors; k++)
            if (w->acceptors[k].node.id == members.at[i].node.id &&
                w->acceptors[k].node.incarnation != members.at[i].node.incarnation) {
                members.at[i].node = w->acceptors[k].node;
                lost = true;
            }
    if (lost && !pfs_members_same(&p->core.target, &members)) {
        w->result->changes++;
        trace(w, "%s is to replace who has lost its disk", node_name(w, node));
        if (pfs_proposer_change(&p->core, &members, &w->nodes[node].actions))
            fail(w, "a change is refused: %s", pfs_err_message());
        run_actions(w, node);
    }
}

static void client_event(struct world *w, unsigned node)
{
    struct qproposer *p = proposer_of(w, node);

    event_push(w, event_make(w, EV_CLIENT, node, 2000 + rng_below(&w->rng, 20000)));
    if (p->core.phase != PFS_PROPOSER_LEAD)
        return;
    for (uint64_t n = rng_below(&w->rng, 3); n > 0 && p->log.end < QLOG_FIRST + QLOG_MAX - 4096;
         n--) {
        unsigned cells = 1 + (unsigned)rng_below(&w->rng, 4);

        qlog_append(&p->log, p->core.term, w->counter, cells);
        w->counter += cells;
        pfs_proposer_written(&p->core, p->log.end);
    }
    if (rng_one_in(&w->rng, 20) && p->core.commit >= p->core.start) {
        pfs_lsn trim =
            qlog_recover(&p->log, p->core.commit - rng_below(&w->rng, 64) % p->core.commit);

        if (trim > w->stored) {
            trace(w, "everything below %" PRIx64 " is stored", trim);
            w->stored = trim;
        }
        if (w->stored > p->core.trim && w->stored <= p->core.commit) {
            pfs_lsn first = rng_one_in(&w->rng, 2) ? w->stored : p->core.first;

            p->log.first = pfs_max64(first, p->core.first);
            pfs_proposer_trim(&p->core, p->log.first, w->stored);
        }
    }
    if (w->healing || rng_one_in(&w->rng, 10))
        replace_lost(w, node);
    pump(w, node);
}

/* --- actions ---------------------------------------------------------------------------------- */

static bool takes_time(const struct pfs_action *action)
{
    return action->kind == PFS_ACT_PERSIST || action->kind == PFS_ACT_SYNC ||
           action->kind == PFS_ACT_TRUNCATE || action->kind == PFS_ACT_RESET;
}

static bool forgets(const struct world *w, const struct pfs_action *action)
{
    return (w->options.plant == QUORUM_FORGETS_PERSIST && action->kind == PFS_ACT_PERSIST) ||
           (w->options.plant == QUORUM_FORGETS_SYNC && action->kind == PFS_ACT_SYNC);
}

static uint64_t disk_time(struct world *w, unsigned node)
{
    unsigned slow = w->nodes[node].slow;

    return (50 + rng_below(&w->rng, 300)) * (slow ? slow : 1);
}

static void send_action(struct world *w, unsigned node, struct pfs_action *action)
{
    struct pfs_message m = action->msg;

    if (m.type == PFS_MSG_DATA)
        qnode_load(&w->acceptors[node].log, &m, 8 + rng_below(&w->rng, 200));
    net_send(w, node, &m);
}

static void acceptor_action(struct world *w, unsigned node, struct pfs_action *action)
{
    struct qacceptor *a = &w->acceptors[node];
    struct event *ev;

    switch (action->kind) {
    case PFS_ACT_SEND:
        if (w->options.plant != QUORUM_ANSWERS_FIRST)
            send_action(w, node, action);
        break;
    case PFS_ACT_FLUSH:
        ev = event_make(w, EV_FLUSHED, node,
                        disk_time(w, node) * (rng_one_in(&w->rng, 20) ? 50 : 1));
        ev->lsn = action->lsn;
        ev->epoch = action->epoch;
        event_push(w, ev);
        break;
    case PFS_ACT_COMMIT:
        break;
    default:
        qacceptor_do(a, action, forgets(w, action));
    }
}

static void proposer_action(struct world *w, unsigned node, struct pfs_action *action)
{
    switch (action->kind) {
    case PFS_ACT_SEND:
        presence_check_claim(w, node, &action->msg);
        net_send(w, node, &action->msg);
        break;
    case PFS_ACT_WRITE:
    case PFS_ACT_TRUNCATE:
        qproposer_do(proposer_of(w, node), action);
        break;
    case PFS_ACT_BROKEN:
        fail(w, "%s finds an invariant broken: %s", node_name(w, node), action->why);
        break;
    default:
        break;
    }
}

static void end_actions(struct world *w, unsigned node)
{
    struct node *n = &w->nodes[node];

    n->actions.n = n->next = 0;
    n->busy = false;
    free(n->bytes);
    n->bytes = NULL;
}

/* Carry on until one takes time: then an EV_DISK will. */
static void run_actions(struct world *w, unsigned node)
{
    struct node *n = &w->nodes[node];

    for (; n->next < n->actions.n && !w->result->failure[0]; n->next++) {
        struct pfs_action *action = &n->actions.at[n->next];

        if (is_acceptor(w, node) && takes_time(action) && !n->busy) {
            n->busy = true;
            if (n->slow > 0)
                event_push(w, event_make(w, EV_DISK, node, disk_time(w, node)));
            return;
        }
        n->busy = false;
        check_action(w, node, action);
        if (is_acceptor(w, node))
            acceptor_action(w, node, action);
        else
            proposer_action(w, node, action);
    }
    end_actions(w, node);
    if (is_acceptor(w, node)) {
        check_acceptor(w, node);
        follower_feed(w, node);
    } else if (proposer_of(w, node)->core.phase > PFS_PROPOSER_LEAD) {
        trace(w, "%s is %s", node_name(w, node),
              pfs_proposer_phase_name(proposer_of(w, node)->core.phase));
        w->result->fenced++;
        end_proposer(w, node);
    } else {
        pump(w, node);
    }
}

static void answer_first(struct world *w, unsigned node)
{
    struct pfs_actions *actions = &w->nodes[node].actions;

    if (w->options.plant != QUORUM_ANSWERS_FIRST || !is_acceptor(w, node))
        return;
    for (unsigned i = 0; i < actions->n; i++)
        if (actions->at[i].kind == PFS_ACT_SEND)
            send_action(w, node, &actions->at[i]);
}

/* --- life and death --------------------------------------------------------------------------- */

void node_crash(struct world *w, unsigned node)
{
    struct node *n = &w->nodes[node];

    if (is_acceptor(w, node)) {
        struct qacceptor *a = &w->acceptors[node];

        /* What the disk was busy with may have been done, or not. */
        if (n->busy && rng_one_in(&w->rng, 2)) {
            check_action(w, node, &n->actions.at[n->next]);
            qacceptor_do(a, &n->actions.at[n->next], forgets(w, &n->actions.at[n->next]));
        }
        qacceptor_crash(a, rng_below(&w->rng, 200));
        follower_hang_up(w, node);
    } else if (learner_of(w, node)) {
        learner_of(w, node)->up = false;
    } else {
        proposer_of(w, node)->up = false;
    }
    end_actions(w, node);
    n->life++;
}

void node_begin(struct world *w, unsigned node)
{
    struct node *n = &w->nodes[node];

    if (!is_acceptor(w, node)) {
        start_proposer(w, node);
        return;
    }
    n->life++;
    n->slow = 1;
    presence_begin(w, node);
    if (qacceptor_start(&w->acceptors[node])) {
        fail(w, "%s doesn't start: %s", node_name(w, node), pfs_err_message());
        return;
    }
    n->commit = w->acceptors[node].core.state.commit;
    trace(w, "%s starts: term %" PRIu64 ", end %" PRIx64, node_name(w, node),
          w->acceptors[node].core.state.term, w->acceptors[node].log.end);
    event_push(w, event_make(w, EV_TICK, node, 1000));
}

/* --- events ----------------------------------------------------------------------------------- */

bool is_up(struct world *w, unsigned node)
{
    if (is_follower(w, node))
        return true;
    if (learner_of(w, node))
        return learner_of(w, node)->up;
    return is_acceptor(w, node) ? w->acceptors[node].up : proposer_of(w, node)->up;
}

/* Who only asks and reads leaves no trace, except that a survey may start a fetch. */
static void acceptor_receive(struct world *w, unsigned node, const struct pfs_message *m)
{
    static unsigned char before[sizeof(struct pfs_acceptor)];
    struct pfs_acceptor *core = &w->acceptors[node].core;
    const unsigned char *bytes = (const unsigned char *)core;
    const bool asks =
        m->type == PFS_MSG_HELLO || m->type == PFS_MSG_PROBE || m->type == PFS_MSG_READ;
    const size_t len = pfs_is_survey(m) ? offsetof(struct pfs_acceptor, fetch_end) : sizeof(before);

    if (asks)
        memcpy(before, bytes, sizeof(before));
    presence_receive(w, node, m);
    if (asks && memcmp(before, bytes, len) != 0)
        fail(w, "%s is another after a question", node_name(w, node));
}

static void receive(struct world *w, unsigned node, struct event *ev)
{
    struct node *n = &w->nodes[node];
    struct pfs_wire_header header;
    struct pfs_message m;

    if (pfs_wire_decode_header(ev->bytes, &header) ||
        pfs_wire_decode(ev->bytes, &header, &n->storage, &m)) {
        fail(w, "a message is not understood: %s", pfs_err_message());
        return;
    }
    n->bytes = ev->bytes;
    ev->bytes = NULL;
    if (is_acceptor(w, node))
        acceptor_receive(w, node, &m);
    else
        pfs_proposer_receive(&proposer_of(w, node)->core, &m, &n->actions);
}

static void flushed(struct world *w, unsigned node, const struct event *ev)
{
    struct qacceptor *a = &w->acceptors[node];

    if (ev->epoch == a->core.epoch && w->options.plant != QUORUM_FLUSH_LIES)
        qacceptor_synced(a, ev->lsn);
    pfs_acceptor_flushed(&a->core, ev->lsn, ev->epoch, &w->nodes[node].actions);
}

/* A connection to one of the acceptors is lost, and made anew. */
static void reconnect(struct world *w, struct pfs_proposer *p, struct pfs_actions *actions)
{
    struct pfs_peer_id node = p->peers[rng_below(&w->rng, p->n_peers)].node;

    pfs_proposer_disconnected(p, node);
    pfs_proposer_connected(p, node, actions);
}

static void tick(struct world *w, unsigned node)
{
    uint64_t after = is_acceptor(w, node) ? 50000 : 20000;
    struct pfs_actions *actions = &w->nodes[node].actions;

    event_push(w, event_make(w, EV_TICK, node, after + rng_below(&w->rng, 3 * after)));
    if (is_acceptor(w, node))
        pfs_acceptor_tick(&w->acceptors[node].core, actions);
    else if (proposer_of(w, node)->core.n_peers > 0 && rng_one_in(&w->rng, 8))
        reconnect(w, &proposer_of(w, node)->core, actions);
    else
        pfs_proposer_tick(&proposer_of(w, node)->core, actions);
}

/* Consumes the event. */
void node_event(struct world *w, struct event *ev)
{
    unsigned node = ev->node;
    struct node *n = &w->nodes[node];
    bool stale = ev->kind != EV_MESSAGE && ev->life != n->life;

    if (stale || (!is_up(w, node) && ev->kind != EV_START)) {
        event_free(ev);
        return;
    }
    if (learner_of(w, node) || is_follower(w, node)) {
        (is_follower(w, node) ? follower_event : learner_event)(w, ev);
        event_free(ev);
        return;
    }
    if (ev->kind == EV_MESSAGE && ev->epoch) { /* on a connection: others don't overtake it */
        follower_asks(w, node, ev);
        event_free(ev);
        return;
    }
    if (n->busy && ev->kind != EV_DISK) { /* it waits */
        ev->at = w->now + (n->slow ? 200 : 5000);
        event_push(w, ev);
        return;
    }
    if (ev->kind == EV_TICK && presence_gives_up(w, node)) {
        event_free(ev);
        end_proposer(w, node);
        return;
    }
    switch (ev->kind) {
    case EV_MESSAGE:
        receive(w, node, ev);
        break;
    case EV_TICK:
        tick(w, node);
        break;
    case EV_FLUSHED:
        flushed(w, node, ev);
        break;
    case EV_START:
        node_begin(w, node);
        break;
    case EV_CLIENT:
        client_event(w, node);
        break;
    default:
        break;
    }
    event_free(ev);
    if (w->result->failure[0])
        return;
    if (!n->busy)
        answer_first(w, node);
    run_actions(w, node);
}
