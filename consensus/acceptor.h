/* The acceptor of one branch: the safekeeper's side of consensus, which stores the branch's journal
 * and its own votes. Names in capitals are messages (message.h) or actions (actions.h). A *history*
 * lists the LSN at which each term began (terms.h).
 *
 * A pure state machine: events in (a message, a finished sync, a tick), actions out (actions.h). It
 * uses no clock, I/O, threads, or memory outside the struct.
 *
 * - It grants a vote iff the requested term is greater than its own and its own configuration isn't
 *   newer. Before answering it syncs the journal and persists the term (acceptor_vote.c).
 * - It grants a CLAIM only if its leader is gone, too. The caller finds that out (presence.h), and
 *   says it in the flags of the CLAIM, or of a PROBE, which changes nothing.
 * - On ELECTED it truncates the journal where it diverges from the leader's, never below commit,
 *   then persists the leader's history and configuration (acceptor_follow.c).
 * - It accepts an append only in its own term, after adopting that term's history, and only at the
 *   journal's end (acceptor_log.c).
 * - first <= commit <= flush <= write, and commit never decreases (pfs_acceptor_audit()).
 *
 * A message that would break a rule is refused, not asserted: it comes from outside, and a
 * safekeeper serves many volumes. The acceptor's own state is asserted before and after each
 * step. */
#ifndef PFS_CONSENSUS_ACCEPTOR_H
#define PFS_CONSENSUS_ACCEPTOR_H

#include "consensus/actions.h"

/* The acceptor's persistent state, stored in its control file (control_file.h). */
struct pfs_acceptor_state {
    struct pfs_peer_id node;
    pfs_term term;
    uint64_t leader; /* id of the proposer that this term belongs to; 0: none */
    pfs_lsn first;   /* where the journal begins; everything below was trimmed or never stored */
    pfs_lsn commit;  /* the commit LSN when the file was last written for another reason */
    struct pfs_config config;
    struct pfs_terms history; /* may extend past the journal's end: see terms.h */
};

struct pfs_acceptor {
    struct pfs_acceptor_state state; /* state.commit is always the newest value known */
    pfs_lsn write;                   /* end of the journal */
    pfs_lsn flush;                   /* end of the durable part */
    uint64_t epoch;                  /* incremented whenever the journal is truncated */
    pfs_lsn leader_commit;           /* the commit LSN that the leader has reported */
    pfs_lsn fetch_end;               /* fetch journal from peers up to here; 0: nothing to fetch */
    pfs_lsn fetch_seen;              /* `write` at the last tick, to notice progress */
    unsigned fetch_peer;             /* index of the peer that was asked */
    unsigned fetch_ticks;            /* number of ticks without progress */
    struct pfs_terms scratch;        /* the history up to `flush`, sent in a VOTE */
};

/* Initialize the state of a new, empty acceptor. */
void pfs_acceptor_state_init(struct pfs_acceptor_state *state, struct pfs_peer_id node);

/* Start from a state read from disk (or a new one) and a recovered journal that ends at `end`, the
 * end of a whole record (0: there is no journal). If the journal ends below state->first, a crash
 * came between PERSIST and RESET, and the caller must first carry out that RESET. Errors:
 * PFS_ECORRUPT the journal ends before the committed LSN: this disk has lost data. */
int pfs_acceptor_init(struct pfs_acceptor *a, const struct pfs_acceptor_state *state,
                      pfs_lsn end) PFS_MUST_USE;

/* Handle a message that has passed pfs_message_check(). */
void pfs_acceptor_receive(struct pfs_acceptor *a, const struct pfs_message *m,
                          struct pfs_actions *out);

/* Call this instead of pfs_acceptor_receive() if there is no disk space for the journal in an
 * APPEND. Sends a refusal, and changes nothing. */
void pfs_acceptor_full(struct pfs_acceptor *a, const struct pfs_message *m,
                       struct pfs_actions *out);

/* Drop the journal below `lsn`, as far as it is known here to be committed. Call this when a node
 * other than the leader reports that everything below `lsn` is durable elsewhere. */
void pfs_acceptor_trim(struct pfs_acceptor *a, pfs_lsn lsn, struct pfs_actions *out);

/* A FLUSH has finished: the journal is durable up to lsn. Calls for an older epoch, and repeated
 * calls, are harmless. */
void pfs_acceptor_flushed(struct pfs_acceptor *a, pfs_lsn lsn, uint64_t epoch,
                          struct pfs_actions *out);

/* Report that there is no connection to `node`, or that the connection has broken. If journal was
 * requested from that node, the next tick requests it from another peer. */
void pfs_acceptor_unreachable(struct pfs_acceptor *a, struct pfs_peer_id node);

/* Call this about once a second. If a fetch is stuck, asks another peer. */
void pfs_acceptor_tick(struct pfs_acceptor *a, struct pfs_actions *out);

/* Whether the acceptor has adopted the history of its current term's leader, so that its journal is
 * a prefix of that leader's. */
bool pfs_acceptor_adopted(const struct pfs_acceptor *a);

/* Assert all invariants of an acceptor. Every step calls this; tests also call it directly. */
void pfs_acceptor_audit(const struct pfs_acceptor *a);

#endif
