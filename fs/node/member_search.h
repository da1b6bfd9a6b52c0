/* Lets a standby find a volume's safekeepers after they were replaced. Normally the old safekeepers
 * tell it about the new ones, but they may be gone if the standby was paused or cut off during the
 * change. So while the standby has no quorum, a task reads the members from the volume's root
 * object (fs/layout/root.h) in object storage. */
#ifndef PFS_NODE_MEMBER_SEARCH_H
#define PFS_NODE_MEMBER_SEARCH_H

#include "base/workers.h"
#include "consensus/client/quorum.h"
#include "fs/node/node.h"

/* Set the first two fields, and leave zeros in the rest. */
struct pfs_member_search {
    struct pfs_node *node; /* the standby; its `remote` stays open until the search is stopped */
    struct pfs_quorum *quorum;
    struct pfs_task task;
    uint64_t catalog; /* generation of the catalog that was read last */
};

/* Start the task. Errors: those of pfs_task_start(). */
int pfs_member_search_start(struct pfs_member_search *search) PFS_MUST_USE;
/* Stop the task. Waits for a check that is in progress. */
void pfs_member_search_stop(struct pfs_member_search *search);

#endif
