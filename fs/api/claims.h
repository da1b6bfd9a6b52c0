/* Claims keep requests to one node apart, from their checks to their end. Threads: any. */
#ifndef PFS_API_CLAIMS_H
#define PFS_API_CLAIMS_H

#include "fs/node/node.h"

/* Lives on the stack of the thread that holds it. */
struct pfs_claim {
    enum { PFS_CLAIM_NAME, PFS_CLAIM_ALL_NAMES } kind;
    const char *name; /* of a branch; "" for the other kinds */
    struct pfs_claim *next;
};

/* Take a claim, when none of the same kind and name is held, before taking any lock. Stopping a
 * server may take minutes, so the user may give up meanwhile. Errors: PFS_ECANCELED. */
int pfs_claim_wait(struct pfs_node *node, struct pfs_claim *claim) PFS_MUST_USE;
/* Does nothing if the claim isn't held. */
void pfs_claim_release(struct pfs_node *node, const struct pfs_claim *claim);

#endif
