/* Identifies the participants in consensus, and compares and combines sets of acceptors
 * (safekeepers). */
#ifndef PFS_CONSENSUS_MEMBERS_H
#define PFS_CONSENSUS_MEMBERS_H

#include <stdbool.h>
#include <stdint.h>

#define PFS_MEMBERS_MAX 7
#define PFS_ADDRESS_MAX 128 /* with its final NUL */

/* An acceptor has an id, assigned by the administrator, and an incarnation, assigned to its disk
 * when that was empty; neither is ever 0. A proposer is a peer too, with a random id and
 * incarnation 0. */
struct pfs_peer_id {
    uint64_t id;
    uint64_t incarnation;
};

struct pfs_member {
    struct pfs_peer_id node;
    char address[PFS_ADDRESS_MAX]; /* "host:port"; not interpreted by the state machines */
};

struct pfs_members {
    unsigned n;
    struct pfs_member at[PFS_MEMBERS_MAX];
};

static inline bool pfs_peer_id_same(struct pfs_peer_id x, struct pfs_peer_id y)
{
    return x.id == y.id && x.incarnation == y.incarnation;
}

/* Whether both sets have the same nodes, in any order. */
bool pfs_members_same(const struct pfs_members *x, const struct pfs_members *y);
bool pfs_members_have(const struct pfs_members *members, struct pfs_peer_id node);

/* Whether both sets have the same nodes at the same addresses. */
bool pfs_members_identical(const struct pfs_members *x, const struct pfs_members *y);
/* The member at this address, or NULL. */
const struct pfs_member *pfs_members_at(const struct pfs_members *members, const char *address);
/* The nodes to connect to while `now` changes to `next`, which may be empty: the members of both
 * sets, as far as they fit into one valid set. */
void pfs_members_both(const struct pfs_members *now, const struct pfs_members *next,
                      struct pfs_members *out);

/* For each member that is also in `known`, copy its address from `known`. */
void pfs_members_locate(struct pfs_members *members, const struct pfs_members *known);

/* Whether the set keeps the limits, has no node twice, and every address is terminated. */
bool pfs_members_valid(const struct pfs_members *members);

#endif
