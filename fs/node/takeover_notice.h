/* Informs the user after one machine has taken a volume over from another. The new writer reports
 * which writes it lacks, and the replaced machine reports where those writes are now. Private to
 * fs/node. */
#ifndef PFS_NODE_TAKEOVER_NOTICE_H
#define PFS_NODE_TAKEOVER_NOTICE_H

#include "fs/node/node.h"

/* Report that the volume was taken over from the writer `who`. The node's directory must be
 * open. */
void pfs_takeover_report(const struct pfs_node *node, const char *who);

/* If opening the volume has set aside local writes that were never uploaded, turn them into a
 * branch. If that fails, the user is told which directory still has them, and the node
 * continues. */
void pfs_takeover_rescue(struct pfs_node *node);

#endif
