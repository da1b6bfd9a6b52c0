/* Functions shared by the acceptor's files. Names in capitals are messages (message.h), or actions
 * (actions.h) that the functions add to `out`. Private to consensus/. */
#ifndef PFS_CONSENSUS_ACCEPTOR_IMPL_H
#define PFS_CONSENSUS_ACCEPTOR_IMPL_H

#include "consensus/acceptor.h"

/* Add a SEND; the caller fills in the rest of the returned message. */
struct pfs_message *pfs_acceptor_send(struct pfs_acceptor *a, enum pfs_message_type type,
                                      struct pfs_peer_id to, struct pfs_actions *out);
void pfs_acceptor_refuse(struct pfs_acceptor *a, struct pfs_peer_id to, enum pfs_refusal reason,
                         struct pfs_actions *out);
/* Send the leader a POSITION. flags: PFS_MSG_MISFIT or 0. */
void pfs_acceptor_tell_position(struct pfs_acceptor *a, uint32_t flags, struct pfs_actions *out);

/* Add a SYNC, if not everything written is durable. */
void pfs_acceptor_sync(struct pfs_acceptor *a, struct pfs_actions *out);
/* Add a COMMIT if more of the flushed journal is now known to be committed. */
void pfs_acceptor_learn_commit(struct pfs_acceptor *a, pfs_lsn leader_commit,
                               struct pfs_actions *out);
/* Fetch from peers what is missing below `first`, the first LSN that the leader can send. */
void pfs_acceptor_fetch_below(struct pfs_acceptor *a, pfs_lsn first, struct pfs_actions *out);
/* Ask a peer for the missing journal. */
void pfs_acceptor_fetch(struct pfs_acceptor *a, struct pfs_actions *out);
/* Record that the peer refused a fetch, or had no journal to send. The next tick tries another
 * peer. */
void pfs_acceptor_fetch_failed(struct pfs_acceptor *a);

/* One handler per message type (acceptor_vote.c, acceptor_follow.c, acceptor_log.c,
 * acceptor_fetch.c). */
void pfs_acceptor_on_hello(struct pfs_acceptor *a, const struct pfs_message *m,
                           struct pfs_actions *out);
void pfs_acceptor_on_probe(struct pfs_acceptor *a, const struct pfs_message *m,
                           struct pfs_actions *out);
void pfs_acceptor_on_vote_request(struct pfs_acceptor *a, const struct pfs_message *m,
                                  struct pfs_actions *out);
void pfs_acceptor_on_elected(struct pfs_acceptor *a, const struct pfs_message *m,
                             struct pfs_actions *out);
void pfs_acceptor_on_configure(struct pfs_acceptor *a, const struct pfs_message *m,
                               struct pfs_actions *out);
void pfs_acceptor_on_append(struct pfs_acceptor *a, const struct pfs_message *m,
                            struct pfs_actions *out);
void pfs_acceptor_on_read(struct pfs_acceptor *a, const struct pfs_message *m,
                          struct pfs_actions *out);
void pfs_acceptor_on_data(struct pfs_acceptor *a, const struct pfs_message *m,
                          struct pfs_actions *out);

#endif
