/* Functions shared by the proposer's files. A *peer* is the proposer's state for one acceptor
 * (proposer.h). Private to consensus/. */
#ifndef PFS_CONSENSUS_PROPOSER_IMPL_H
#define PFS_CONSENSUS_PROPOSER_IMPL_H

#include "consensus/proposer.h"

/* The peer for this node, or NULL. */
struct pfs_peer *pfs_proposer_find(struct pfs_proposer *p, struct pfs_peer_id node);
/* Add a SEND; the caller fills in the rest of the message. */
struct pfs_message *pfs_proposer_send(struct pfs_proposer *p, enum pfs_message_type type,
                                      struct pfs_peer_id to, struct pfs_actions *out);
/* Update the list of peers to the members of p->config and p->target and, until the election, the
 * initial nodes in p->hint. All other peers are removed. */
void pfs_proposer_set_peers(struct pfs_proposer *p);
void pfs_proposer_enter(struct pfs_proposer *p, enum pfs_proposer_phase phase);
void pfs_proposer_break(struct pfs_proposer *p, const char *why, struct pfs_actions *out);
/* Handle a reply from a node that isn't a peer. If a peer has the same id, that peer may have lost
 * its disk: record the sender's incarnation in the peer's `stranger` field. */
void pfs_proposer_see_stranger(struct pfs_proposer *p, struct pfs_peer_id node);
/* A term above ours was seen, which belongs to the proposer `leader`. If we lead, we are fenced. */
void pfs_proposer_see_term(struct pfs_proposer *p, pfs_term term, uint64_t leader,
                           struct pfs_actions *out);

/* proposer_elect.c */
void pfs_proposer_ask(struct pfs_proposer *p, struct pfs_actions *out);
void pfs_proposer_ask_one(struct pfs_proposer *p, struct pfs_peer *peer, struct pfs_actions *out);
void pfs_proposer_on_welcome(struct pfs_proposer *p, const struct pfs_message *m,
                             struct pfs_actions *out);
void pfs_proposer_on_vote(struct pfs_proposer *p, const struct pfs_message *m,
                          struct pfs_actions *out);
/* Note that an acceptor has answered in ASK. Returns its peer, or NULL if the sender isn't a
 * peer. */
struct pfs_peer *pfs_proposer_welcome(struct pfs_proposer *p, const struct pfs_message *m,
                                      struct pfs_actions *out);
/* Request votes in this term. */
void pfs_proposer_campaign(struct pfs_proposer *p, pfs_term term, struct pfs_actions *out);
/* proposer_probe.c */
void pfs_proposer_on_presence(struct pfs_proposer *p, const struct pfs_message *m,
                              struct pfs_actions *out);
/* proposer_fetch.c */
void pfs_proposer_fetch(struct pfs_proposer *p, struct pfs_actions *out);
void pfs_proposer_read(struct pfs_proposer *p, struct pfs_actions *out);
void pfs_proposer_on_data(struct pfs_proposer *p, const struct pfs_message *m,
                          struct pfs_actions *out);
/* proposer_lead.c */
void pfs_proposer_lead(struct pfs_proposer *p, struct pfs_actions *out);
void pfs_proposer_tell_elected(struct pfs_proposer *p, struct pfs_peer *peer,
                               struct pfs_actions *out);
void pfs_proposer_on_position(struct pfs_proposer *p, const struct pfs_message *m,
                              struct pfs_actions *out);
/* Repeat to one peer what may have been lost. */
void pfs_proposer_remind(struct pfs_proposer *p, struct pfs_peer *peer, struct pfs_actions *out);
void pfs_proposer_lead_tick(struct pfs_proposer *p, struct pfs_actions *out);
/* How much of our journal a peer has on disk; 0 if it doesn't follow us. For
 * pfs_config_agreed(). */
uint64_t pfs_proposer_say_flush(const void *p, struct pfs_peer_id node);
/* proposer_members.c */
void pfs_proposer_tell_config(struct pfs_proposer *p, struct pfs_peer *peer,
                              struct pfs_actions *out);
void pfs_proposer_advance_config(struct pfs_proposer *p, struct pfs_actions *out);

#endif
