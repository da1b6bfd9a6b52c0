/* Checks whether the replicas that users have started serve current data: for `pagefs pg list`,
 * `pagefs status`, and a mount's /health and metrics. An agent of `pagefs ha` and a gateway watch
 * their own replicas, by the same measure (replica_lag.h). */
#ifndef PFS_PG_REPLICA_REPLICA_HEALTH_H
#define PFS_PG_REPLICA_REPLICA_HEALTH_H

#include "pg/cluster/mount_facts.h"
#include "pg/process/server.h"

struct pfs_pg_replica_health {
    enum { PFS_REPLICA_CURRENT, PFS_REPLICA_FAILING, PFS_REPLICA_UNCHECKED } state;
    struct pfs_path why; /* unless it is current */
    uint64_t lag_ns;     /* a lower bound, from the earlier checks of this server */
};

/* Check the server on `data`. Returns false if that isn't a ready standby of a user, and otherwise
 * sets *out. If the server hangs, this waits as long as pfs_pg_admission_open() does. */
bool pfs_pg_replica_check(const char *data, struct pfs_pg_replica_health *out);

/* Check all replicas of originals on a mount, and return the field "replicas" of a status
 * (pagefs(5)). Only the files of branches on which such a replica runs are used. */
json_t *pfs_pg_replicas_check(const struct pfs_mount_facts *m) PFS_MUST_USE;

#endif
