/* Branches of a volume that its safekeepers have but this machine's directory doesn't have yet.
 * After a takeover from another machine, each branch is fetched when it is first opened, and only a
 * mount does that. A command that reads the volume without a mount uses this module to fetch the
 * missing branches first. */
#ifndef PFS_NODE_ABSENT_BRANCHES_H
#define PFS_NODE_ABSENT_BRANCHES_H

#include "base/err.h"
#include "fs/node/mount_options.h"

/* Fetch the missing branches of the volume at path, if any. For this, the process becomes the
 * volume's writer for a moment, as a mount would, but not while another writer is active. Errors:
 * PFS_EBUSY another process writes, or too few safekeepers answer; those of opening a volume and
 * its branches. */
int pfs_absent_branches_fetch(const char *path) PFS_MUST_USE;
/* Like pfs_absent_branches_fetch(), but bring every branch of opt->volume up to its last commit. */
int pfs_all_branches_fetch(const struct pfs_mount_options *opt) PFS_MUST_USE;

#endif
