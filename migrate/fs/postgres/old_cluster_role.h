/* Finds the role of a cluster that version 0.8 has imported or run. */
#ifndef PFS_MIGRATE_FS_POSTGRES_OLD_CLUSTER_ROLE_H
#define PFS_MIGRATE_FS_POSTGRES_OLD_CLUSTER_ROLE_H

#include "fs/postgres/cluster_role.h"

/* Version 0.8 gave each import the file pagefs.source. It was a trial until a server that wasn't a
 * copy had run on it; if pg_ctl started that server, the file is still there. */
int pfs_old_cluster_is_trial(struct pfs_tree *tree, uint64_t data, bool *out) PFS_MUST_USE;

/* Up to version 0.8, a pod ran its cloned claim as an original, and an operator may have made that
 * its primary. Since then a server only runs on a clone after it was disarmed. */
bool pfs_old_cluster_ran_as_claim(struct pfs_tree *tree, uint64_t data,
                                  const struct pfs_branch_role *branch);

#endif
