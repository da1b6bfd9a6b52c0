/* The settings that depend on what a server mostly does. Unlike those in tuning_rules.h they have a
 * price, so they are advised only to a user who names a workload, and then replace any value.
 *
 * A page that Postgres reads is cached twice by the kernel: as part of its file on the mount, and
 * compressed, as part of a layer. Transactions are faster if the memory of the first copy goes to
 * shared buffers instead. Scans need that copy, for the kernel's read-ahead. */
#ifndef PFS_PG_POLICY_WORKLOAD_H
#define PFS_PG_POLICY_WORKLOAD_H

#include "pg/policy/tune_cluster.h"

#define PFS_PG_MEMORY_MIN (UINT64_C(256) << 20)

struct pfs_pg_workload {
    const char *name;
    unsigned buffers_percent; /* shared_buffers, as a percentage of the memory */
    const char *wal_sync_method;
    bool is_direct; /* the volume's setting direct_io */
    const char *sync_reason, *direct_reason;
    const char *price; /* a sentence about the drawback of these settings, or "" */
};

/* Find a workload by name. Returns NULL if there is none. */
const struct pfs_pg_workload *pfs_pg_workload_named(const char *name);

/* Add the workload's settings to those that pfs_pg_tune_inspect() has found for the default branch.
 * memory_bytes: for the server and its mount; 0: all that the server may use.
 * Errors: PFS_EINVAL `memory_bytes` is more than the server may use, or is 0 while no server
 * runs. */
int pfs_pg_workload_advise(const struct pfs_pg_workload *w, uint64_t memory_bytes,
                           struct pfs_pg_tune *t) PFS_MUST_USE;

#endif
