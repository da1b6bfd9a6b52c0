/* What a mount says about a takeover: which writes it lacks, and on the machine that was replaced,
 * where those writes are now. Private to fs/node. */
#ifndef PFS_NODE_TAKEOVER_NOTICE_H
#define PFS_NODE_TAKEOVER_NOTICE_H

#include "fs/node/node.h"

/* Report that the volume was taken over from the writer `who`. The node's directory must be
 * open. */
void pfs_takeover_report(const struct pfs_node *node, const char *who);

/* Rescue the writes that opening the volume has set aside, if any. If that fails, they stay there,
 * and the node goes on. */
void pfs_takeover_rescue(struct pfs_node *node);

#endif
