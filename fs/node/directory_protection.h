/* Makes sure that safekeepers protect a volume in a directory. Such a volume has no bucket, so a
 * lost disk can only be replaced from the safekeepers, which need each branch's journal from its
 * first record. They never get what had become layers before they were added.
 * Threads: the one that opens the node. */
#ifndef PFS_NODE_DIRECTORY_PROTECTION_H
#define PFS_NODE_DIRECTORY_PROTECTION_H

#include "fs/node/node.h"

/* Check that safekeepers that are added now would get all of the volume.
 * Errors: PFS_EPERM, with the way to protect it; those of reading a manifest. */
int pfs_directory_check_protectable(struct pfs_volume_dir *dir,
                                    const struct pfs_catalog *catalog) PFS_MUST_USE;

/* Send the branches that weren't opened since the safekeepers were added, and report a problem if
 * they lack a part of any branch. Does nothing unless the node manages a directory that has
 * safekeepers. */
void pfs_directory_protect(struct pfs_node *node);

#endif
