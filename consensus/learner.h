/* The learner of one branch: reads committed journal from the acceptors and changes nothing there.
 * Any number of learners may read while a proposer leads.
 *
 * A pure state machine, like the acceptor (acceptor.h).
 *
 * - Whatever an acceptor holds below its stated commit LSN is committed, whatever term the acceptor
 *   is in, and never changes. So a learner needs no vote, and takes journal
 *   only from below what is known to be committed on that same acceptor.
 * - It uses only members of the newest configuration that it has heard of. Others may have been
 *   left behind long ago.
 * - READ names the acceptor's term. An acceptor that has moved to another term refuses, and the
 *   learner sends it HELLO again.
 * - It begins with a survey (survey.h), which never creates a branch.
 *
 *     survey ──▶ VOTE: term, commit, flush ──▶ READ … DATA …
 *     READ ──▶ REFUSED ──▶ HELLO ──▶ WELCOME: term, commit, flush ──▶ READ … DATA …
 *
 * Acceptors hear of a commit with the leader's next message, and never if it dies first. So if the
 * *goal*, the LSN up to which the learner is to read, lies past their commit LSNs, the learner
 * proves from a quorum's answers that it is committed (learner_barrier.c). With a goal of 0 it
 * reads up to the highest commit LSN that a quorum states.
 *
 * A barrier is a learner that reads no journal. It finds an LSN that is committed, and is at or
 * past everything that was committed when it began. */
#ifndef PFS_CONSENSUS_LEARNER_H
#define PFS_CONSENSUS_LEARNER_H

#include "consensus/actions.h"

enum pfs_learner_phase {
    PFS_LEARNER_READ, /* reading */
    PFS_LEARNER_DONE, /* the local journal has reached the goal, or the barrier has its result */
    /* A quorum has dropped the journal needed next; what remains begins at `gone`. */
    PFS_LEARNER_GONE,
};

/* An acceptor that the learner is connected to. */
struct pfs_learner_peer {
    struct pfs_peer_id node;
    bool welcomed; /* the fields below are known, and no other term was heard of since */
    /* The acceptor had no journal to send, or took too long. It isn't asked again before the next
     * tick. */
    bool failed;
    bool surveyed; /* it has answered a survey (survey.h) */
    bool in_term;  /* `flush` is known to be at or past the start of the term `adopted` */
    bool current;  /* the acceptor replied after the learner's `config` was created */
    pfs_term term;
    pfs_term adopted; /* the last term whose history (terms.h) the acceptor has adopted */
    /* Its journal below this LSN is committed, as it has reported or the learner has proven. */
    pfs_lsn commit;
    pfs_lsn flush; /* end of its data on disk at its last answer, committed or not */
    pfs_lsn first; /* where its journal begins; 0: not known */
};

struct pfs_learner {
    /* A barrier changes the upper 32 bits of its id with each new configuration, to recognize
     * answers to requests that were sent after the change. */
    uint64_t id;
    enum pfs_learner_phase phase;
    pfs_lsn have; /* end of the local journal, all of which is committed */
    pfs_lsn goal; /* 0: not known yet */
    pfs_lsn gone;
    bool barrier;
    /* Set by the caller if it has the right to lead. A barrier may then have an acceptor create
     * the branch, by a HELLO. */
    bool may_lead;
    pfs_lsn committed; /* everything below is committed; the result of a barrier */
    pfs_lsn bound;  /* barriers only: nothing above this LSN was committed when the barrier began */
    pfs_lsn proven; /* a quorum has flushed this much in proven_term */
    pfs_term proven_term;
    unsigned waited;          /* number of ticks for which a quorum's answers haven't been enough */
    struct pfs_config config; /* the newest one known; generation 0: none */
    struct pfs_peer_id source; /* the acceptor that was asked for journal; id 0: none */
    unsigned ticks;            /* number of ticks without progress */
    unsigned n_peers;
    struct pfs_learner_peer peers[PFS_PEERS_MAX];
};

/* Initialize a learner. id: random, not 0, never used before. The local journal ends at `have`, the
 * end of a record, and is known to be committed. */
void pfs_learner_init(struct pfs_learner *l, uint64_t id, pfs_lsn have, pfs_lsn goal);
/* Initialize a barrier. */
void pfs_learner_init_barrier(struct pfs_learner *l, uint64_t id);

/* A connection to this acceptor was made, or was lost. */
void pfs_learner_connected(struct pfs_learner *l, struct pfs_peer_id node, struct pfs_actions *out);
void pfs_learner_disconnected(struct pfs_learner *l, struct pfs_peer_id node,
                              struct pfs_actions *out);

/* What the learner knows about this acceptor; NULL if it isn't connected. */
const struct pfs_learner_peer *pfs_learner_peer(const struct pfs_learner *l,
                                                struct pfs_peer_id node);

/* Handle a message that has passed pfs_message_check(). Actions: SEND and WRITE. */
void pfs_learner_receive(struct pfs_learner *l, const struct pfs_message *m,
                         struct pfs_actions *out);

/* Call this when no journal has arrived for a while. Repeats requests, and switches to another
 * acceptor as the source of journal. */
void pfs_learner_tick(struct pfs_learner *l, struct pfs_actions *out);

/* Whether the learner is stuck until a leader commits or discards the journal's last records. If
 * the journal has no leader, the caller should start an election. */
bool pfs_learner_needs_leader(const struct pfs_learner *l);

/* Assert all invariants of a learner. Every step calls this. */
void pfs_learner_audit(const struct pfs_learner *l);

#endif
