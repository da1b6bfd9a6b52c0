/* A standby learns of new safekeepers from the old ones. If it was paused or cut off while they
 * were replaced, these may be gone. So while it has no quorum, a task reads the members from the
 * root in object storage. */
#ifndef PFS_NODE_MEMBER_SEARCH_H
#define PFS_NODE_MEMBER_SEARCH_H

#include "base/workers.h"
#include "consensus/client/quorum.h"
#include "fs/node/node.h"

/* Set the first two fields, and leave zeros in the rest. */
struct pfs_member_search {
    struct pfs_node *node; /* stands by; its `remote` stays open until the search is stopped */
    struct pfs_quorum *quorum;
    struct pfs_task task;
    uint64_t catalog; /* generation of the last one that was read */
};

/* Errors: those of pfs_task_start(). */
int pfs_member_search_start(struct pfs_member_search *search) PFS_MUST_USE;
/* Waits for a look that is under way. */
void pfs_member_search_stop(struct pfs_member_search *search);

#endif
