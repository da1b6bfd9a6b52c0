/* What the files of the quorum simulation share. */
#ifndef PFS_TESTS_SIM_QUORUM_WORLD_IMPL_H
#define PFS_TESTS_SIM_QUORUM_WORLD_IMPL_H

#include "consensus/learner.h"
#include "consensus/presence.h"
#include "consensus/wire.h"
#include "tests/lib/qnode.h"
#include "tests/sim/quorum_world.h"
#include "tests/sim/rng.h"

#define ACCEPTORS_MAX 6
#define PROPOSERS_MAX 3
#define LEARNERS_MAX  2
#define NODES_MAX     (ACCEPTORS_MAX + PROPOSERS_MAX + LEARNERS_MAX + 1)
#define TERMS_MAX     4096
#define EVENTS_MAX    8192

enum event_kind { EV_MESSAGE, EV_TICK, EV_DISK, EV_FLUSHED, EV_CLIENT, EV_START, EV_FAULT };

struct event {
    uint64_t at;    /* microseconds */
    uint64_t order; /* of those at one time */
    enum event_kind kind;
    unsigned node;        /* whose */
    uint64_t life;        /* of that node: it is void if it has another by then */
    pfs_lsn lsn;          /* EV_FLUSHED */
    uint64_t epoch;       /* EV_FLUSHED; EV_MESSAGE: number of the connection, 0 for none */
    unsigned char *bytes; /* EV_MESSAGE: owned */
};

/* One that only reads: what it has read is in log. */
struct qlearner {
    bool up;
    struct pfs_learner core;
    struct qlog log;
    bool late;      /* it began when all was well again */
    bool done;      /* and such a one came to its end */
    bool passed;    /* and such a barrier */
    pfs_lsn before; /* what was committed when it began */
};

/* A machine: acceptor i at i, proposer i behind all acceptors, then the learners, then the
 * follower. */
struct node {
    uint64_t life;
    bool busy;     /* carrying out actions */
    unsigned next; /* of them */
    struct pfs_actions actions;
    unsigned char *bytes; /* the message they came of: what they borrow */
    struct pfs_wire_storage storage;
    unsigned slow;  /* a disk action takes that many times as long; 0: it hangs */
    pfs_lsn commit; /* last known in this life */
};

struct world {
    struct quorum_options options;
    struct quorum_result *result;
    struct rng rng;
    uint64_t now, order;
    bool healing; /* the second part */
    unsigned n_acceptors, n_proposers, n_learners;
    bool follows; /* there is a follower */
    struct node nodes[NODES_MAX];
    struct qacceptor acceptors[ACCEPTORS_MAX];
    struct qproposer proposers[PROPOSERS_MAX];
    struct qlearner learners[LEARNERS_MAX];
    struct event *heap[EVENTS_MAX];
    unsigned n_events;
    bool cut[NODES_MAX][NODES_MAX]; /* from, to */
    unsigned drop, dup;             /* one in so many; 0 never */
    bool fight;                     /* writers come and go; members stay */
    uint64_t delay_us;
    uint64_t pace_us; /* of faults: up to so long between two */
    bool wiped;       /* somebody has lost its disk */
    uint64_t counter; /* of records */
    uint64_t next_id; /* of proposers, incarnations */
    pfs_lsn stored;   /* elsewhere: durable without any acceptor */
    struct pfs_config first_config;

    bool polite; /* proposers disturb no writer (quorum_polite.c) */
    struct pfs_presence presences[ACCEPTORS_MAX];
    uint64_t doubts_ms[ACCEPTORS_MAX];
    /* For each proposer and acceptor: the highest term in which that has told it that the branch is
     * free, plus one. */
    pfs_term words[PROPOSERS_MAX][ACCEPTORS_MAX];
    pfs_term claimed; /* the highest term that anybody has */

    /* what is true for ever */
    struct qlog truth;           /* [QLOG_FIRST, end): committed */
    pfs_lsn commits[TERMS_MAX];  /* by the leader of each term */
    uint64_t leaders[TERMS_MAX]; /* of each term */
};

static inline bool is_acceptor(const struct world *w, unsigned node)
{
    return node < w->n_acceptors;
}

static inline unsigned n_nodes(const struct world *w)
{
    return w->n_acceptors + w->n_proposers + w->n_learners + w->follows;
}

/* NULL: it is none. */
static inline struct qlearner *learner_of(struct world *w, unsigned node)
{
    const unsigned first = w->n_acceptors + w->n_proposers;

    return node >= first && node < first + w->n_learners ? &w->learners[node - first] : NULL;
}

static inline bool is_follower(const struct world *w, unsigned node)
{
    return w->follows && node == n_nodes(w) - 1;
}

static inline struct qproposer *proposer_of(struct world *w, unsigned node)
{
    return &w->proposers[node - w->n_acceptors];
}

void fail(struct world *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void trace(struct world *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
const char *node_name(const struct world *w, unsigned node);

/* quorum_events.c: ownership of the event moves. */
struct event *event_make(struct world *w, enum event_kind kind, unsigned node, uint64_t after_us);
void event_push(struct world *w, struct event *ev);
struct event *event_pop(struct world *w);
void event_free(struct event *ev);

/* quorum_net.c */
void net_send(struct world *w, unsigned from, const struct pfs_message *m);
unsigned char *net_frame(const struct pfs_message *m); /* as bytes */

/* quorum_nodes.c */
void node_begin(struct world *w, unsigned node);
void node_crash(struct world *w, unsigned node);
void node_event(struct world *w, struct event *ev);
void start_proposer(struct world *w, unsigned node);
bool is_up(struct world *w, unsigned node);

/* quorum_learners.c: the same as quorum_nodes.c does for the others. */
void learner_begin(struct world *w, unsigned node);
void learner_event(struct world *w, const struct event *ev);
/* Does everybody who reads get what there is? */
bool learners_are_well(const struct world *w);

/* quorum_followers.c */
void follower_event(struct world *w, const struct event *ev);
/* An acceptor has crashed; may have more that is committed; has got a FOLLOW. */
void follower_hang_up(struct world *w, unsigned acceptor);
void follower_feed(struct world *w, unsigned acceptor);
void follower_asks(struct world *w, unsigned acceptor, const struct event *ev);
bool follower_is_well(const struct world *w);

/* quorum_polite.c */
void presence_begin(struct world *w, unsigned node);
/* Let an acceptor handle a message, with what it knows of its leader. */
void presence_receive(struct world *w, unsigned node, const struct pfs_message *m);
/* Call this for each message that a proposer sends. */
void presence_check_claim(struct world *w, unsigned node, const struct pfs_message *m);
/* Whether a proposer is refused, and ends. */
bool presence_gives_up(struct world *w, unsigned node);

/* quorum_faults.c */
void fault_event(struct world *w);
void heal(struct world *w);
/* The newest configuration that is anywhere; NULL: none. */
const struct pfs_config *newest_config(const struct world *w);

/* quorum_check.c */
void check_acceptor(struct world *w, unsigned node);
void check_action(struct world *w, unsigned node, const struct pfs_action *action);
void check_end(struct world *w);
bool is_settled(struct world *w); /* healed: all is as it has to be */

#endif
