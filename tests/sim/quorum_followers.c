/* One that follows the journal on all acceptors (consensus/subscription.h), and what those owe it
 * (consensus/feed.h). Unlike the others it has connections: what is sent on one arrives in order,
 * or the connection is lost with all that is on its way. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "consensus/feed.h"
#include "consensus/subscription.h"
#include "tests/sim/quorum_world_impl.h"

#define WINDOW 200

static struct {
    struct pfs_subscription core;
    pfs_lsn consumed;
    pfs_lsn goal; /* all was well again, and so much was committed; 0: not yet */
    struct connection {
        bool up;
        bool lost;            /* and we haven't noticed yet */
        uint64_t number;      /* grows with each */
        uint64_t last_at[2];  /* what was sent last arrives then: to the acceptor, to us */
        struct pfs_feed feed; /* the acceptor's */
    } links[ACCEPTORS_MAX];
} f;

static unsigned follower_node(const struct world *w)
{
    return n_nodes(w) - 1;
}

/* --- connections ------------------------------------------------------------------------------ */

void follower_hang_up(struct world *w, unsigned acceptor)
{
    if (!w->follows || !f.links[acceptor].up)
        return;
    f.links[acceptor].up = false;
    f.links[acceptor].lost = true;
    f.links[acceptor].number++;
}

static void send_message(struct world *w, unsigned acceptor, bool to_us, struct pfs_message *m)
{
    const unsigned node = follower_node(w), to = to_us ? node : acceptor;
    struct connection *link = &f.links[acceptor];
    struct pfs_peer_id us = {1, 0};
    struct event *ev;

    m->from = to_us ? w->acceptors[acceptor].node : us;
    m->to = to_us ? us : w->acceptors[acceptor].node;
    if (pfs_message_check(m))
        fail(w, "what is followed: %s", pfs_err_message());
    if (w->options.trace) {
        char text[PFS_MESSAGE_STR_MAX];

        pfs_message_print(m, text);
        trace(w, "%s > %s %s", node_name(w, to_us ? acceptor : node), node_name(w, to), text);
    }
    if (!link->up || w->cut[acceptor][node] || w->cut[node][acceptor] ||
        rng_one_in(&w->rng, w->drop)) {
        follower_hang_up(w, acceptor);
        return;
    }
    ev = event_make(w, EV_MESSAGE, to, 50 + rng_below(&w->rng, w->delay_us));
    ev->at = link->last_at[to_us] = pfs_max64(ev->at, link->last_at[to_us] + 1);
    ev->epoch = link->number;
    ev->bytes = net_frame(m);
    event_push(w, ev);
}

static void carry_out(struct world *w, const struct pfs_follows *follows)
{
    for (unsigned i = 0; i < follows->n; i++) {
        struct pfs_message m = {
            .type = PFS_MSG_FOLLOW, .begin = follows->at[i].begin, .end = follows->at[i].end};

        send_message(w, follows->at[i].source, false, &m);
    }
}

static bool decode(struct world *w, unsigned node, const struct event *ev, struct pfs_message *m)
{
    struct pfs_wire_header header;

    if (pfs_wire_decode_header(ev->bytes, &header) ||
        pfs_wire_decode(ev->bytes, &header, &w->nodes[node].storage, m)) {
        fail(w, "a message is not understood: %s", pfs_err_message());
        return false;
    }
    return true;
}

/* --- acceptors -------------------------------------------------------------------------------- */

void follower_feed(struct world *w, unsigned acceptor)
{
    struct qacceptor *a = &w->acceptors[acceptor];
    struct connection *link = &f.links[acceptor];
    struct pfs_message m;

    while (w->follows && link->up &&
           pfs_feed_pull(&link->feed, a->core.state.first, a->core.state.commit, &m)) {
        qnode_load(&a->log, &m, 8 + rng_below(&w->rng, 100));
        pfs_feed_sent(&link->feed, &m);
        send_message(w, acceptor, true, &m);
    }
}

void follower_asks(struct world *w, unsigned acceptor, const struct event *ev)
{
    struct connection *link = &f.links[acceptor];
    struct pfs_message m;

    if (!decode(w, acceptor, ev, &m) || !link->up || ev->epoch != link->number)
        return;
    pfs_feed_follow(&link->feed, &m);
    if (!w->nodes[acceptor].busy)
        follower_feed(w, acceptor);
}

/* --- the follower ----------------------------------------------------------------------------- */

static void begin(struct world *w, pfs_lsn from)
{
    for (unsigned i = 0; i < w->n_acceptors; i++) {
        f.links[i].up = f.links[i].lost = false;
        f.links[i].number++;
    }
    pfs_subscription_init(&f.core, from, WINDOW, 1 + (unsigned)rng_below(&w->rng, w->n_acceptors));
    f.consumed = from;
    trace(w, "the follower begins at %" PRIx64, from);
}

static void receive(struct world *w, const struct event *ev)
{
    struct pfs_follows follows = {.n = 0};
    struct pfs_subscription before;
    struct pfs_message m;
    unsigned source = 0;

    if (!decode(w, ev->node, ev, &m))
        return;
    while (source < w->n_acceptors && w->acceptors[source].node.id != m.from.id)
        source++;
    if (!f.links[source].up || ev->epoch != f.links[source].number)
        return;
    before = f.core;
    switch (pfs_subscription_receive(&f.core, source, &m, &follows)) {
    case PFS_SUBSCRIPTION_JOURNAL:
        w->result->followed++;
        if (rng_one_in(&w->rng, 50)) { /* it is found to be damaged */
            f.core = before;
            follows.n = 0;
            pfs_subscription_damaged(&f.core, source, &follows);
        } else if (m.begin != before.have || m.end > w->truth.end ||
                   m.data_len != m.end - m.begin ||
                   memcmp(qlog_at(&w->truth, m.begin), m.data, m.data_len) != 0)
            fail(w, "the follower gets [%" PRIx64 ", %" PRIx64 "), which isn't what was committed",
                 m.begin, m.end);
        break;
    case PFS_SUBSCRIPTION_GONE:
        if (f.core.first > w->stored)
            fail(w, "the follower is told to skip what isn't stored");
        begin(w, w->stored);
        return;
    case PFS_SUBSCRIPTION_NOTHING:
        break;
    }
    carry_out(w, &follows);
}

static void tick(struct world *w, unsigned node)
{
    struct pfs_follows follows = {.n = 0};

    for (unsigned i = 0; i < w->n_acceptors; i++) {
        if (f.links[i].lost) {
            f.links[i].lost = false;
            pfs_subscription_disconnected(&f.core, i, &follows);
            carry_out(w, &follows);
            follows.n = 0;
        }
        if (f.links[i].up || !w->acceptors[i].up || w->cut[i][node] || w->cut[node][i])
            continue;
        f.links[i].up = true;
        f.links[i].feed = (struct pfs_feed){0};
        pfs_subscription_connected(&f.core, i, &follows);
        carry_out(w, &follows);
        follows.n = 0;
    }
    pfs_subscription_tick(&f.core, false, &follows);
    carry_out(w, &follows);
    if (w->healing) { /* it hears that there may be a single member by now */
        f.core.n_members = 1;
        f.goal = f.goal ? f.goal : w->truth.end;
    }
}

void follower_event(struct world *w, const struct event *ev)
{
    struct pfs_follows follows = {.n = 0};

    if (ev->kind == EV_START) {
        memset(&f, 0, sizeof(f));
        begin(w, QLOG_FIRST);
        event_push(w, event_make(w, EV_TICK, ev->node, 1000));
    } else if (ev->kind == EV_MESSAGE) {
        receive(w, ev);
    } else {
        event_push(w, event_make(w, EV_TICK, ev->node, 20000 + rng_below(&w->rng, 50000)));
        tick(w, ev->node);
    }
    if (rng_one_in(&w->rng, 3)) {
        f.consumed = f.core.have;
        pfs_subscription_consumed(&f.core, f.consumed, &follows);
        carry_out(w, &follows);
    }
}

bool follower_is_well(const struct world *w)
{
    return !w->follows || (f.goal && f.core.have >= f.goal);
}
