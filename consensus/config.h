/* The configuration of a branch: which acceptors it has.
 *
 * A configuration is a set of acceptors (`now`), or, during a change, two sets (`now` and `next`)
 * that both have to agree: a joint configuration. It isn't part of the journal. Each configuration
 * is identified by (term, generation). The generation grows by one with every change; the term is
 * that of the leader that created the configuration or took it over after an election. The higher
 * pair is newer; terms are compared first. This is the logless reconfiguration of MongoDB (Schultz,
 * Dardik, Tripakis: "Design and Analysis of a Logless Dynamic Reconfiguration Protocol", OPODIS
 * 2021) with joint sets instead of changes by one member, so that `replace` is one change. Its
 * rules, and the files that implement them:
 *
 * - an acceptor grants no vote to a proposer whose configuration is older than its own
 *   (acceptor_vote.c), and a proposer that sees a newer configuration adopts it (proposer_elect.c);
 * - a newly elected leader puts its own term into the configuration and sends it in ELECTED. It
 *   commits nothing before a quorum has that on disk (acceptor_follow.c);
 * - a leader replaces a configuration only after a quorum of it (in a joint one, of both sets) has
 *   it on disk in the leader's term, and has everything committed before it (proposer_members.c).
 *   This also raises the term on the new majority before the old one is dismissed.
 *
 * Configurations aren't records in the journal, as in Raft, because the journal belongs to its
 * writer, its records carry no term, and acceptors would have to understand them. They aren't kept
 * by a separate service, as in Neon, because that would have to be as available as the acceptors.
 *
 * A member is a node with its incarnation, the identity of its disk. A node that has lost its disk
 * has forgotten its votes. It comes back with another incarnation, and doesn't count until a change
 * of configuration makes it a member. */
#ifndef PFS_CONSENSUS_CONFIG_H
#define PFS_CONSENSUS_CONFIG_H

#include <stdbool.h>
#include <stdint.h>

#include "consensus/members.h"
#include "consensus/terms.h"

/* Real terms and generations never come near this: a higher value means damage. A journal
 * whose acceptors have voted in this term is sealed: it can never have another leader. */
#define PFS_TERM_MAX (UINT64_C(1) << 62)

struct pfs_config {
    pfs_term term;
    uint64_t generation; /* 0: no configuration exists yet; `now` may then list nodes to contact */
    struct pfs_members now;
    struct pfs_members next; /* empty unless this is a joint configuration */
};

static inline bool pfs_config_joint(const struct pfs_config *config)
{
    return config->next.n > 0;
}

/* Compare two configurations by (term, generation): > 0 if x is newer, 0 if they are the same, < 0
 * if x is older. */
int pfs_config_cmp(pfs_term x_term, uint64_t x_generation, pfs_term y_term, uint64_t y_generation);

/* Whether the node is in one of the sets. */
bool pfs_config_has(const struct pfs_config *config, struct pfs_peer_id node);

/* Whether the configuration is valid: both sets pass pfs_members_valid() (members.h), and there are
 * members unless the generation is 0. */
bool pfs_config_valid(const struct pfs_config *config);

/* A callback that returns one node's value for the functions below: an LSN, or 1 for yes and 0 for
 * no. */
typedef uint64_t pfs_member_value_fn(const void *ctx, struct pfs_peer_id node);

/* Return the highest value that a majority of the members has reached, or 0 if there are no
 * members. For a joint configuration, return the lower of the two sets' results. With LSNs, the
 * result is how much journal a quorum holds; with yes and no, it is 1 iff a quorum says yes. */
uint64_t pfs_members_agreed(const struct pfs_members *members, pfs_member_value_fn *say,
                            const void *ctx);
uint64_t pfs_config_agreed(const struct pfs_config *config, pfs_member_value_fn *say,
                           const void *ctx);

#endif
