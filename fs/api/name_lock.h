/* Locks on branch names and on other things of a node, which a request holds from its checks to its
 * end. Threads: any. */
#ifndef PFS_API_NAME_LOCK_H
#define PFS_API_NAME_LOCK_H

#include "fs/node/node.h"

/* Lives on the stack of the thread that holds it. */
struct pfs_name_lock {
    enum { PFS_LOCK_NAME, PFS_LOCK_ALL_NAMES, PFS_LOCK_TRAFFIC } kind;
    const char *name; /* of a branch; "" for the other kinds */
    struct pfs_name_lock *next;
};

/* Wait until no lock of the same kind and name is held, and take the lock. It comes first in the
 * lock order. The holder may take minutes to stop a server, so the wait can be canceled. Errors:
 * PFS_ECANCELED. */
int pfs_name_lock_acquire(struct pfs_node *node, struct pfs_name_lock *lock) PFS_MUST_USE;
/* Does nothing if the lock isn't held. */
void pfs_name_lock_release(struct pfs_node *node, const struct pfs_name_lock *lock);

#endif
