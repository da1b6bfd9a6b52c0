/* Records whether the user wants a cluster to be *kept warm*: checkpointed often, so that new
 * branches start quickly (keep_warm.h).
 *
 * The catalog stores this setting for one cluster of a branch, so it stays with the branch's name
 * through a restore or a fail-over. A file in the data directory also stores it, as "LIMIT BRANCH".
 * The file applies only where the catalog has no value: for further clusters, for users who may not
 * change the catalog, and in data that earlier releases have stored. */
#ifndef PFS_PG_POLICY_WARM_SETTING_H
#define PFS_PG_POLICY_WARM_SETTING_H

#include <stdint.h>

#include "pg/cluster/cluster.h"

/* Return the recorded limit on the bytes of WAL between two checkpoints; 0 if the cluster isn't
 * kept warm. Queries only the local mount. */
uint64_t pfs_pg_warm_limit(const struct pfs_pg_cluster *c, const char *branch);
/* Record a new limit. Errors: those of files and of branch.set. */
int pfs_pg_warm_record(const struct pfs_pg_cluster *c, const char *branch,
                       uint64_t limit_bytes) PFS_MUST_USE;

#endif
