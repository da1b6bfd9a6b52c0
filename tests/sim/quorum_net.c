/* The network: messages are bytes here, as on a real one. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/quorum_world_impl.h"

/* Which machine has this identity? NODES_MAX: none any more. One that has lost its disk is reached
 * under its old incarnation too, as at an address. */
static unsigned find_node(const struct world *w, struct pfs_peer_id node)
{
    for (unsigned i = 0; i < w->n_acceptors; i++)
        if (node.incarnation != 0 && w->acceptors[i].node.id == node.id)
            return i;
    for (unsigned i = 0; i < w->n_proposers; i++)
        if (node.incarnation == 0 && w->proposers[i].up && w->proposers[i].core.id == node.id)
            return w->n_acceptors + i;
    for (unsigned i = 0; i < w->n_learners; i++)
        if (node.incarnation == 0 && w->learners[i].up &&
            (uint32_t)w->learners[i].core.id == (uint32_t)node.id)
            return w->n_acceptors + w->n_proposers + i;
    return NODES_MAX;
}

unsigned char *net_frame(const struct pfs_message *m)
{
    static unsigned char head[PFS_WIRE_HEAD_MAX];
    size_t len = pfs_wire_encode(m, &qnode_whose, head);
    unsigned char *bytes = malloc(len + m->data_len);

    if (!bytes)
        abort();
    memcpy(bytes, head, len);
    if (m->data_len > 0)
        memcpy(bytes + len, m->data, m->data_len);
    return bytes;
}

static uint64_t delay(struct world *w)
{
    uint64_t us = 50 + rng_below(&w->rng, w->delay_us);

    return w->drop && rng_one_in(&w->rng, 50) ? us * 30 : us;
}

void net_send(struct world *w, unsigned from, const struct pfs_message *m)
{
    unsigned to = find_node(w, m->to), copies = 1;

    if (w->options.trace) {
        char text[PFS_MESSAGE_STR_MAX];

        pfs_message_print(m, text);
        trace(w, "%s > %s %s", node_name(w, from), node_name(w, to), text);
    }
    if (pfs_message_check(m)) {
        fail(w, "%s sends what may not be sent: %s", node_name(w, from), pfs_err_message());
        return;
    }
    w->result->messages++;
    if (to == NODES_MAX || w->cut[from][to] || rng_one_in(&w->rng, w->drop))
        return;
    if (rng_one_in(&w->rng, w->dup))
        copies = 2;
    for (; copies > 0; copies--) {
        struct event *ev = event_make(w, EV_MESSAGE, to, delay(w));

        ev->bytes = net_frame(m);
        event_push(w, ev);
    }
}
