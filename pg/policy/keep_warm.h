/* Keeps a server warm: its last checkpoint stays so recent that a branch of it has next to nothing
 * to recover. Branches remain ordinary ones, so only their speed depends on this.
 *
 * A process beside the server, its *keeper*, asks for the checkpoints (warm_pace.h). It runs as the
 * cluster's owner and exits with the server. It works by SQL alone, so it never keeps a branch or
 * the mount busy. warm_setting.h records whether the user wants it. */
#ifndef PFS_PG_POLICY_KEEP_WARM_H
#define PFS_PG_POLICY_KEEP_WARM_H

#include <stdint.h>

#include "fs/postgres/markers.h"
#include "pg/policy/warm_setting.h"
#include "pg/process/server.h"

#define PFS_PG_WARM_BYTES (UINT64_C(256) << 10) /* the default limit */
/* Prefix of the keeper's slot, which no standby uses. */
#define PFS_PG_WARM_SLOT "pagefs_keep_warm_"

/* Keep the cluster's server warm, now if it runs, and after each pfs_pg_warm_resume(). A keeper
 * that runs is replaced. Returns when the server is warm.
 * *limit_bytes: the amount of WAL between two checkpoints; 0 is replaced by the last limit given,
 * or the default. *server: set to the running server, or zeros.
 * Errors:  those of pfs_pg_keeper_open() and _step(), and of files.
 * Threads: the process must have only one, since the keeper is a fork of it. */
int pfs_pg_warm_on(const struct pfs_pg_cluster *c, const char *branch, uint64_t *limit_bytes,
                   struct pfs_pg_server *server) PFS_MUST_USE;

/* Only record the limit, and start no keeper. It applies once a follower is promoted. */
int pfs_pg_warm_save(const struct pfs_pg_cluster *c, const char *branch,
                     uint64_t *limit_bytes) PFS_MUST_USE;

/* Stop keeping the cluster warm. Succeeds if it wasn't being kept warm. */
int pfs_pg_warm_off(const struct pfs_pg_cluster *c, const char *branch) PFS_MUST_USE;

/* Call this when a primary has started. If its branch is to be kept warm, this runs `pagefs pg
 * keep-warm`, which starts the keeper and reports the outcome to the user. pgdata: relative to the
 * root of the branch. Unless `waits` is set, returns the pid of that command, which the caller must
 * reap; 0 if there is none. */
pid_t pfs_pg_warm_resume(const struct pfs_pg_cluster *c, const char *volume, const char *branch,
                         const char *pgdata, bool waits);

/* The pid of the backend that serves the keeper's session; 0 if the server isn't being kept
 * warm. */
pid_t pfs_pg_warm_backend(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server);

#endif
