/* The consensus under all that can happen to it, decided by a seed: acceptors, proposers and
 * learners of consensus/, with a simulated network, disks, and time.
 *
 * In a first part messages are lost, duplicated, delayed, reordered, links cut one way or both,
 * machines crash and lose what they hadn't synced, disks are slow or hang, one comes back empty,
 * and members change; proposers fight, are fenced, and come back. In a second part everything
 * works, and within a bounded time somebody must lead, commit, and have all members caught up.
 *
 * Checked at each event of the node it happens to:
 *   - at most one leader is elected in a term; a new one has every committed byte
 *   - two committed bytes at one LSN are equal, whoever says so
 *   - what a leader commits is durable, the same, on a quorum's disks
 *   - terms don't fall along a journal
 *   - trim <= commit <= flush <= write on an acceptor; commit doesn't fall in a life
 *   - nothing committed is cut off
 *   - what a learner reads or a follower is sent is a beginning of what is committed, and no
 *     acceptor is another for it
 *   - where proposers take only a free branch: a term is claimed only on a quorum's word that the
 *     leader of the one before is gone, and no acceptor votes while its leader is there
 * and nobody finds an invariant broken. */
#ifndef PFS_TESTS_SIM_QUORUM_WORLD_H
#define PFS_TESTS_SIM_QUORUM_WORLD_H

#include <stdbool.h>
#include <stdint.h>

/* Faults of the runtime that the simulation must find; those of the core are made by
 * tests/sim/plant.sh. */
enum quorum_plant {
    QUORUM_HONEST,
    QUORUM_FORGETS_PERSIST, /* the control file isn't synced */
    QUORUM_FORGETS_SYNC,    /* what a vote says isn't */
    QUORUM_ANSWERS_FIRST,   /* messages leave before what they depend on is on disk */
    QUORUM_FLUSH_LIES,      /* a flush is reported before it is done */
    QUORUM_SAME_NODE,       /* who lost its disk comes back under its old incarnation */
    QUORUM_PLANTS,
};

const char *quorum_plant_name(enum quorum_plant plant);

struct quorum_options {
    uint64_t seed;
    enum quorum_plant plant;
    bool trace; /* to standard output */
};

/* Sums over all runs, but failure, which is of the last one; empty: none. */
struct quorum_result {
    char failure[256];
    uint64_t events, messages, leaders, commits, crashes, changes, wipes, fenced, resets, fetches,
        learned, followed;
};

void quorum_run(const struct quorum_options *options, struct quorum_result *result);

#endif
