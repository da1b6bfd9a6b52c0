#include "tests/sim/quorum_world.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/quorum_world_impl.h"

#define HEAL_AFTER   UINT64_C(3000000)  /* microseconds */
#define WRITE_AFTER  UINT64_C(500000)   /* healed: so long there are new records */
#define SETTLE_LIMIT UINT64_C(30000000) /* and by then all must be settled */

static struct world world; /* one at a time */

const char *quorum_plant_name(enum quorum_plant plant)
{
    static const char *const names[QUORUM_PLANTS] = {
        [QUORUM_HONEST] = "honest",
        [QUORUM_FORGETS_PERSIST] = "forgets-persist",
        [QUORUM_FORGETS_SYNC] = "forgets-sync",
        [QUORUM_ANSWERS_FIRST] = "answers-first",
        [QUORUM_FLUSH_LIES] = "flush-lies",
        [QUORUM_SAME_NODE] = "same-node",
    };

    return names[plant];
}

void fail(struct world *w, const char *fmt, ...)
{
    va_list ap;

    if (w->result->failure[0])
        return;
    va_start(ap, fmt);
    vsnprintf(w->result->failure, sizeof(w->result->failure), fmt, ap);
    va_end(ap);
    trace(w, "FAILURE: %s", w->result->failure);
}

void trace(struct world *w, const char *fmt, ...)
{
    va_list ap;

    if (!w->options.trace)
        return;
    printf("# %8" PRIu64 " ", w->now);
    va_start(ap, fmt);
    vprintf(fmt, ap);
    va_end(ap);
    putchar('\n');
}

const char *node_name(const struct world *w, unsigned node)
{
    static const char *const names[] = {"a1", "a2", "a3", "a4", "a5", "a6", "p1", "p2", "p3"};
    static const char *const learners[LEARNERS_MAX + 1] = {"l1", "l2", "f"};

    if (node >= n_nodes(w))
        return "nobody";
    if (node >= w->n_acceptors + w->n_proposers)
        return learners[is_follower(w, node) ? LEARNERS_MAX
                                             : node - w->n_acceptors - w->n_proposers];
    return is_acceptor(w, node) ? names[node] : names[ACCEPTORS_MAX + node - w->n_acceptors];
}

static void reset_nodes(struct world *w)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        free(w->nodes[i].bytes);
        w->nodes[i].bytes = NULL;
        w->nodes[i].life = w->nodes[i].next = w->nodes[i].actions.n = 0;
        w->nodes[i].busy = false;
        w->nodes[i].slow = 1;
        w->nodes[i].commit = 0;
    }
    for (unsigned i = 0; i < ACCEPTORS_MAX; i++) {
        qacceptor_init(&w->acceptors[i], (struct pfs_peer_id){i + 1, 1});
        w->acceptors[i].core.state.config.generation = 0;
    }
    for (unsigned i = 0; i < PROPOSERS_MAX; i++)
        w->proposers[i].up = false;
    for (unsigned i = 0; i < LEARNERS_MAX; i++)
        w->learners[i].up = w->learners[i].done = false;
}

static void reset(struct world *w, const struct quorum_options *options,
                  struct quorum_result *result)
{
    unsigned members;

    w->options = *options;
    w->result = result;
    w->rng = rng_make(options->seed);
    w->now = w->order = w->counter = 0;
    w->n_events = 0;
    w->healing = w->wiped = false;
    w->n_acceptors = 3 + (unsigned)rng_below(&w->rng, ACCEPTORS_MAX - 2);
    w->n_proposers = 1 + (unsigned)rng_below(&w->rng, PROPOSERS_MAX);
    w->n_learners = options->seed % 4 == 0 ? LEARNERS_MAX : 0;
    w->follows = options->seed % 4 == 1;
    w->claimed = 0;
    w->fight = rng_one_in(&w->rng, 3);
    if (w->fight) {
        w->n_acceptors = 3;
        w->n_proposers = 3;
    }
    memset(w->cut, 0, sizeof(w->cut));
    w->drop = w->dup = 0;
    w->delay_us = 1000;
    w->pace_us = rng_one_in(&w->rng, 2) ? 120000 : 4000 + rng_below(&w->rng, 40000);
    w->next_id = 100;
    w->stored = QLOG_FIRST;
    w->truth.first = w->truth.end = QLOG_FIRST;
    memset(w->leaders, 0, sizeof(w->leaders));
    memset(w->commits, 0, sizeof(w->commits));
    reset_nodes(w);
    members = w->n_acceptors >= 5 && rng_one_in(&w->rng, 2) ? 5 : 3;
    memset(&w->first_config, 0, sizeof(w->first_config));
    w->first_config.generation = 1;
    for (unsigned i = 0; i < members; i++)
        w->first_config.now.at[w->first_config.now.n++].node = w->acceptors[i].node;
}

static void begin(struct world *w)
{
    for (unsigned i = 0; i < n_nodes(w); i++)
        event_push(w, event_make(w, EV_START, i, rng_below(&w->rng, 20000)));
    event_push(w, event_make(w, EV_FAULT, NODES_MAX, rng_below(&w->rng, 300000)));
}

static void step(struct world *w, struct event *ev)
{
    w->now = ev->at;
    w->result->events++;
    if (ev->node == NODES_MAX) {
        event_free(ev);
        fault_event(w);
    } else {
        node_event(w, ev);
    }
}

static void run(const struct quorum_options *options, bool polite, struct quorum_result *result)
{
    struct world *w = &world;
    struct event *ev;

    result->failure[0] = 0;
    reset(w, options, result);
    w->polite = polite;
    begin(w);
    while (!result->failure[0] && (ev = event_pop(w))) {
        step(w, ev);
        if (!w->healing && w->now > HEAL_AFTER)
            heal(w);
        if (w->now > HEAL_AFTER + SETTLE_LIMIT)
            fail(w, "faults are over, and nobody gets anything done");
        if (w->now > HEAL_AFTER + WRITE_AFTER && is_settled(w))
            break;
    }
    if (!result->failure[0])
        check_end(w);
    while ((ev = event_pop(w)))
        event_free(ev);
}

void quorum_run(const struct quorum_options *options, struct quorum_result *result)
{
    run(options, false, result);
    if (!result->failure[0] && options->seed % 5 == 2)
        run(options, true, result);
}
