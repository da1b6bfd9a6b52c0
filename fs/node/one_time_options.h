/* Carries out the mount options that change a volume before it is opened for writing:
 * safekeepers=none and ignore=moved. Each does nothing once its work is done, so it may stay in
 * /etc/fstab. Threads: the one that opens the node. */
#ifndef PFS_NODE_ONE_TIME_OPTIONS_H
#define PFS_NODE_ONE_TIME_OPTIONS_H

#include "fs/node/node.h"

/* For a node without a store, before its directory is opened. May set node->was_revived.
 * Errors: PFS_EINVAL the volume is served; those of leave_safekeepers.h. */
int pfs_one_time_options_in_dir(struct pfs_node *node) PFS_MUST_USE;

/* For a node whose remote is open, which has dealt with ignore=moved. *has_changed: the store has
 * another root now, so the caller must open the remote again. */
int pfs_one_time_options_in_store(struct pfs_node *node, bool *has_changed) PFS_MUST_USE;

#endif
