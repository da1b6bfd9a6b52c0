/* The proposer of one branch: wins an election by a quorum of acceptors, then leads its term and
 * replicates the journal's new bytes to a quorum.
 *
 * A pure state machine, like the acceptor (acceptor.h). It keeps nothing on disk that the consensus
 * needs: after a restart it is a new proposer, with a new random id and a higher term.
 *
 *   ASK       HELLO to all known acceptors; when a quorum of the newest configuration has answered:
 *   CAMPAIGN  VOTE_REQUEST in the highest term seen + 1; when a quorum has granted it:
 *   FETCH     READ missing journal from the donor, the voter with the highest (last term, flush)
 *   LEAD      ELECTED to all; then APPEND, and commit what a quorum has on disk
 *   FENCED, BEHIND, BROKEN     final; see actions.h
 *
 * The first three fall back to ASK at the next tick if they are refused or stuck. Competing
 * proposers should tick at random times, so that one of them wins. A leader that hears of a higher
 * term is fenced permanently.
 *
 * With `if_free`, the proposer must not fence an active leader. It then sends PROBE instead of
 * HELLO, and CLAIM instead of VOTE_REQUEST (message.h, proposer_probe.c). It requests a new term
 * only after a quorum has reached the previous term, and has found that term's leader gone.
 *
 * - Votes and positions count only from members with the right incarnation (config.h).
 * - A newer configuration is adopted before an election is won (proposer_elect.c).
 * - The leader's history is the donor's plus (term, the donor's flush) (proposer_elect.c).
 * - commit is the quorum-th highest flush of the acceptors that have adopted the term, if that is
 *   at or past the term's start (proposer_lead.c).
 * - A configuration is replaced only after a quorum of it has it on disk, together with everything
 *   committed before it (proposer_members.c).
 * - commit <= written, and commit never decreases (pfs_proposer_audit()). */
#ifndef PFS_CONSENSUS_PROPOSER_H
#define PFS_CONSENSUS_PROPOSER_H

#include "consensus/actions.h"

enum pfs_proposer_phase {
    PFS_PROPOSER_ASK,
    PFS_PROPOSER_CAMPAIGN,
    PFS_PROPOSER_FETCH,
    PFS_PROPOSER_LEAD,
    PFS_PROPOSER_FENCED,
    PFS_PROPOSER_BEHIND,
    PFS_PROPOSER_BROKEN,
};

/* An acceptor as the proposer sees it. */
struct pfs_peer {
    struct pfs_peer_id node;
    bool welcomed; /* has answered HELLO or PROBE since ASK began */
    /* If `welcomed`: whether the acceptor considers its leader active (presence.h). */
    uint32_t finding;
    pfs_term term; /* if `welcomed`: the acceptor's term */
    bool granted;  /* has given us its vote in this term */
    bool adopted;  /* follows us in this term; the fields below are valid only then */
    bool rewound;  /* `next` was moved back since the last tick */
    /* Generation (config.h) of the configuration on its disk, if that is from our term. */
    uint64_t generation;
    pfs_lsn write;     /* end of its journal, as last reported */
    pfs_lsn flush;     /* end of its durable journal; never decreases */
    pfs_lsn commit;    /* as last reported on the current connection */
    pfs_lsn next;      /* the LSN to send from next */
    uint64_t stranger; /* if another incarnation of this node has answered, that incarnation */
};

struct pfs_proposer {
    uint64_t id;
    enum pfs_proposer_phase phase;
    pfs_term term; /* the term that we campaign for or lead */
    pfs_term seen; /* the highest term seen anywhere */
    pfs_lsn first; /* where the local journal begins */
    bool complete; /* the local journal is complete: see pfs_proposer_start */
    bool bare;     /* there is no local journal: see pfs_proposer_start */
    bool if_free;  /* see pfs_proposer_start, also for the next two */
    pfs_term overruled;
    uint64_t silence_ms;
    /* CAMPAIGN: this campaign only raises lagging acceptors to the term of the others. */
    bool levels;
    /* Before the election: end of the local journal that is known to be committed. */
    pfs_lsn have;
    pfs_lsn start;   /* LEAD: where this term began */
    pfs_lsn written; /* LEAD: the journal's end. FETCH: how far it was fetched */
    pfs_lsn commit;
    pfs_lsn trim; /* everything below is durable elsewhere */
    struct pfs_config config;
    /* The nodes given at the start; any of them may know a newer configuration. */
    struct pfs_members hint;
    /* The term history (terms.h). CAMPAIGN: the donor's. LEAD: our own. */
    struct pfs_terms history;
    struct pfs_peer_id donor; /* the voter with the highest (last term, flush) so far */
    pfs_lsn donor_first, donor_flush;
    pfs_lsn votes_commit; /* the highest commit LSN in any vote */

    struct pfs_members target; /* the requested new members; n is 0 if no change was requested */
    bool changing;             /* the change isn't complete yet */
    /* The LSN that a quorum must have on disk before `config` may be replaced. It is at least the
     * commit LSN at the time when `config` was created. */
    pfs_lsn barrier;

    unsigned ticks;  /* since the phase began, or since FETCH last made progress */
    bool refused;    /* go back to ASK at the next tick */
    const char *why; /* the reason for BROKEN */
    unsigned n_peers;
    struct pfs_peer peers[PFS_PEERS_MAX];
};

/* What a writer knows when it starts. */
struct pfs_proposer_start {
    uint64_t id; /* random, not 0: never used before */
    /* One of: the first configuration of a new branch, with generation 1 and term 0, which must be
     * the same for everyone who may start the branch; the last known configuration; a list of nodes
     * to ask, with generation 0. If the acceptors know a newer one, that one counts. */
    const struct pfs_config *config;
    pfs_lsn first; /* where the local journal begins */
    pfs_lsn have;  /* where it ends, counting only what is known to be committed */
    pfs_lsn trim;  /* everything below is durable elsewhere; at most `have` */
    /* Only this writer, on this disk, has ever appended to the journal, and the acceptors hold at
     * most a prefix of it. So the journal continues at its local end (`have`), whatever the
     * acceptors report. This is how a local journal is first replicated; the flag applies until the
     * quorum first acknowledges anything. */
    bool complete;
    /* There is no local journal, and nothing will be written; `first` and `have` are
     * PFS_LSN_FIRST. The leader fetches nothing, and acceptors get what they lack from each
     * other. */
    bool bare;
    /* Don't disturb a leader that is still there: stay in ASK until a quorum finds it gone. */
    bool if_free;
    pfs_term overruled; /* with `if_free`: ignore the leaders of this and earlier terms */
    /* With `if_free`: ignore a connected leader that is silent for longer than this; 0: no
     * limit. */
    uint64_t silence_ms;
};

/* Initialize a proposer, and send HELLO. */
void pfs_proposer_init(struct pfs_proposer *p, const struct pfs_proposer_start *start,
                       struct pfs_actions *out);

/* Handle a message that has passed pfs_message_check(). */
void pfs_proposer_receive(struct pfs_proposer *p, const struct pfs_message *m,
                          struct pfs_actions *out);

/* Call this regularly. Repeats messages that may have been lost, and gives up what is stuck. */
void pfs_proposer_tick(struct pfs_proposer *p, struct pfs_actions *out);

/* With `if_free`, before a tick: whether the answers to the last PROBE say that the branch has a
 * writer. The caller may then give up, or let the proposer go on asking. */
bool pfs_proposer_finds_writer(const struct pfs_proposer *p);

/* A new connection to this node was made, so earlier messages may be lost. Repeats at once what the
 * node must know, instead of at a later tick. */
void pfs_proposer_connected(struct pfs_proposer *p, struct pfs_peer_id node,
                            struct pfs_actions *out);
/* The connection to this node was lost. The next tick doesn't wait for its answers. */
void pfs_proposer_disconnected(struct pfs_proposer *p, struct pfs_peer_id node);

/* LEAD: announce the commit LSN now, instead of with the next journal or at the next tick, because
 * others who read from the acceptors wait for it. */
void pfs_proposer_tell_commit(struct pfs_proposer *p, struct pfs_actions *out);

/* Announce that this proposer is shutting down, by a HELLO, which a leader never sends
 * otherwise. */
void pfs_proposer_leave(struct pfs_proposer *p, struct pfs_actions *out);

/* LEAD: the local journal was appended to, up to lsn, the end of a record. */
void pfs_proposer_written(struct pfs_proposer *p, pfs_lsn lsn);

/* LEAD: get the next message for an acceptor. Call this when its connection can accept more data. m
 * is an APPEND of [begin, end), to which the caller adds the journal. To keep the limits of
 * message.h the caller may lower m->end to the end of an earlier record. After sending, it reports
 * the end with pfs_proposer_sent(). Returns false if there is nothing to send. Each connection thus
 * sets its own pace: a slow acceptor neither delays the others nor fills the memory. */
bool pfs_proposer_pull(const struct pfs_proposer *p, struct pfs_peer_id node,
                       struct pfs_message *m);
void pfs_proposer_sent(struct pfs_proposer *p, struct pfs_peer_id node, pfs_lsn end);

/* LEAD: the local journal now begins at `first`, and everything below `trim` is durable elsewhere,
 * so acceptors may drop it. Both are ends of records, at most commit, and never decrease. */
void pfs_proposer_trim(struct pfs_proposer *p, pfs_lsn first, pfs_lsn trim);

/* LEAD: change the members, by way of a joint configuration. New members first receive the journal;
 * the configuration changes when a majority of the new set has it. A CONFIG action reports each
 * step; the last one has `done` set. A new request may replace one that hasn't led to a joint
 * configuration yet. Errors: PFS_EINVAL the members are missing or invalid; PFS_EBUSY a change is
 * in progress, or this proposer doesn't lead. */
int pfs_proposer_change(struct pfs_proposer *p, const struct pfs_members *members,
                        struct pfs_actions *out) PFS_MUST_USE;

/* The peer for this node, or NULL. */
const struct pfs_peer *pfs_proposer_peer(const struct pfs_proposer *p, struct pfs_peer_id node);

/* The phase's name, such as "lead". */
const char *pfs_proposer_phase_name(enum pfs_proposer_phase phase);

/* Assert all invariants of a proposer. Every step calls this; tests also call it directly. */
void pfs_proposer_audit(const struct pfs_proposer *p);

#endif
