/* Updates the local branches of a replicated volume whose last process didn't exit cleanly. The
 * volume's directory doesn't say which of their last records are committed, so a reader would
 * otherwise miss commits. */
#ifndef PFS_NODE_UNSETTLED_BRANCHES_H
#define PFS_NODE_UNSETTLED_BRANCHES_H

#include "base/err.h"
#include "fs/node/mount_options.h"

/* Bring such branches of opt->volume up to a barrier (wal/replica.h), without becoming the writer
 * of any branch. Does nothing while a writer has the directory. Errors: PFS_EBUSY another reader
 * has it; too few safekeepers answer; those of opening a volume and its branches. */
int pfs_unsettled_branches_fetch(const struct pfs_mount_options *opt) PFS_MUST_USE;

#endif
