/* Decides whether a server would still start with more shared buffers. Having the memory isn't
 * enough: the kernel has other limits, which the server would meet only after it was stopped. */
#ifndef PFS_PG_POLICY_BUFFER_LIMITS_H
#define PFS_PG_POLICY_BUFFER_LIMITS_H

#include "pg/policy/tune_cluster.h"

/* The size that a value of shared_buffers stands for, with pages of 8 KiB; 0 if it is invalid. */
uint64_t pfs_pg_buffers_bytes(const char *value);

/* Why shared_buffers can't safely change from one size to another, and what to do; or "". */
const char *pfs_pg_buffers_obstacle(const struct pfs_pg_tune *t, uint64_t from_bytes,
                                    uint64_t to_bytes);

#endif
