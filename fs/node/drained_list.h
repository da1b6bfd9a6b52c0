/* Stores the list of *drained* pageservers: those that should hand their volumes over to other
 * pageservers. The list is sealed JSON (fs/store/sealed.h) in the prefix's object store, replaced
 * by compare-and-swap:
 *
 *     pageservers/drained    {"sequence": 3, "drained": ["HOST:PORT"], "by": a random number}
 *
 * Errors: those of the store; PFS_ECORRUPT. Threads: any; base/cancel.h cancels the waits. */
#ifndef PFS_NODE_DRAINED_LIST_H
#define PFS_NODE_DRAINED_LIST_H

#include "fs/node/placement.h"
#include "objstore/objstore.h"

struct pfs_drained {
    uint64_t sequence; /* grows with each change; 0: the list was never changed */
    /* The drained pageservers: bit i stands for addresses[i] of struct pfs_placement. */
    unsigned which;
};

/* Read the list. */
int pfs_drained_read(struct pfs_objstore *store, const struct pfs_placement *p,
                     struct pfs_drained *out) PFS_MUST_USE;
/* Add the pageserver with this index to the list, or remove it. Errors: also PFS_EBUSY every
 * pageserver in the bit mask `live` would be drained. */
int pfs_drained_change(struct pfs_objstore *store, const struct pfs_placement *p, unsigned index,
                       bool drained, unsigned live, struct pfs_drained *out) PFS_MUST_USE;

#endif
