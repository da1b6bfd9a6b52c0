/* Functions that the files of a node (node.h) share. A node's *parts* are the components that its
 * role needs, such as `volume`, `remote` and `safekeepers`. Private to fs/node.
 * Lock order: a standby's mu, node->mu, then the locks of the parts. */
#ifndef PFS_NODE_NODE_IMPL_H
#define PFS_NODE_NODE_IMPL_H

#include "fs/node/node.h"

/* The frontend of a node that has none (no_frontend.c). */
extern const struct pfs_frontend pfs_no_frontend;

/* --- node_roles.c --- */

/* Open the parts of node->role. After an error the caller closes those that are open. */
int pfs_node_open_parts(struct pfs_node *node) PFS_MUST_USE;
/* Open the parts of a closed node as the copy of the volume from which a standby answers reads. */
int pfs_node_open_copy(struct pfs_node *node) PFS_MUST_USE;
/* The configuration of this node's pageserver: where and how it listens. The caller adds the
 * callbacks. */
struct pfs_pageserver_config pfs_node_listener(const struct pfs_node *node);
/* Close all parts that are open. Returns an error if written data may be lost. */
int pfs_node_close_parts(struct pfs_node *node);
/* If the volume is in object storage, open node->remote as a writer would. If node->remote is
 * already open, read its state from the store again. */
int pfs_node_open_home(struct pfs_node *node) PFS_MUST_USE;

/* --- node.c; threads: any --- */

/* Make all of the node's current and future waits for other processes fail. */
void pfs_node_cancel_waits(struct pfs_node *node);
/* Register a part whose waits pfs_node_cancel_waits() cancels. Pass NULL before closing the
 * part. */
void pfs_node_set_quorum(struct pfs_node *node, struct pfs_quorum *quorum);
void pfs_node_set_served(struct pfs_node *node, struct pfs_served_volume *served);
void pfs_node_set_remote(struct pfs_node *node, struct pfs_remote *remote);
/* The quorum's `lost` callback: this node can no longer write the branch. */
void pfs_node_lose(void *node, uint32_t branch, int err, const char *why);

#endif
