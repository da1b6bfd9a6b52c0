/* On a pageserver, protects the branch states that mounts on other machines read from garbage
 * collection. Each such *kept* state is pinned for one mount, while that mount's lease lists it or
 * until a timeout (calls.h has the rules), or until its branch is deleted. Threads: any. */
#ifndef PFS_SERVE_KEPT_STATES_H
#define PFS_SERVE_KEPT_STATES_H

#include <jansson.h>

#include "fs/serve/calls.h"
#include "fs/volume/volume.h"
#include "net/rights.h"

struct pfs_kept_states;

/* Create the set of kept states; borrows the volume. The volume's horizons (the LSNs at which
 * readable history begins) never pass a kept state. At first they don't move at all, so that mounts
 * have time to request the states again that an earlier process kept for them, here or on another
 * machine. This delay doesn't apply to a branch whose journal this process has begun, which has no
 * such states. */
int pfs_kept_states_create(struct pfs_volume *vol, struct pfs_kept_states **out) PFS_MUST_USE;
/* `ks` may be NULL; all connections must be closed. */
void pfs_kept_states_destroy(struct pfs_kept_states *ks);

/* Keep the state that a call of kind STATE requests, and add its description to the answer, with
 * `traits`, the pageserver's PFS_SERVED_… flags. Errors: those of pfs_volume_at(). */
int pfs_kept_states_ask(struct pfs_kept_states *ks, uint32_t branch, const struct pfs_call *call,
                        uint64_t traits, struct pfs_buf *answer) PFS_MUST_USE;

/* Carry out a call of kind KEEP. States that the rights don't cover aren't kept. Errors: PFS_EINVAL
 * the call is malformed; PFS_ENOMEM. */
int pfs_kept_states_list(struct pfs_kept_states *ks, const struct pfs_rights *rights,
                         const struct pfs_call *call, struct pfs_buf *answer) PFS_MUST_USE;
/* Record that a connection has carried a call with this lease; the lease can't expire while the
 * connection is open. *held is the lease that the connection holds, 0 at first. When the connection
 * closes, call this with lease 0. */
void pfs_kept_states_connect(struct pfs_kept_states *ks, uint64_t *held, uint64_t lease);

/* A list with an object for each mount and branch: "mount", "connected", "branch", "lsn" of its
 * oldest state, and "holds_back": whether that state is holding back garbage collection. */
json_t *pfs_kept_states_holders(struct pfs_kept_states *ks);

/* Release what has expired. Call this every few seconds. */
void pfs_kept_states_expire(struct pfs_kept_states *ks);
unsigned pfs_kept_states_count(struct pfs_kept_states *ks);

#endif
