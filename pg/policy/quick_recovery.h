/* Speeds up a recovery that isn't lazy. Postgres reads a page for almost every record, in random
 * order, and on a new machine each read waits for the network. So the WAL is surveyed first, and
 * the kernel reads the pages that it names in file order. The server of a *private* copy, which a
 * command or a gateway runs, also gets buffers for the pages that it will change. Postgres still
 * replays every record itself. */
#ifndef PFS_PG_POLICY_QUICK_RECOVERY_H
#define PFS_PG_POLICY_QUICK_RECOVERY_H

#include "pg/process/server.h"

#define PFS_PG_SMALL_BUFFERS (UINT64_C(64) << 20) /* minimum for a private server */

/* The bytes of shared buffers that one recovery may use beyond PFS_PG_SMALL_BUFFERS, based on the
 * memory that is free now. */
uint64_t pfs_pg_recovery_budget(void);

/* Survey the WAL, start reading pages, and return how much of budget_bytes the recovery needs.
 * *replay is set to the WAL that was found. What can't be read is left to Postgres, which says what
 * is wrong. It can be canceled. */
uint64_t pfs_pg_recovery_prepare(const struct pfs_pg_cluster *c, uint64_t budget_bytes,
                                 struct pfs_pg_replay *replay);

/* Whether the user has given settings that rule out any but the usual kind of recovery. */
bool pfs_pg_recovery_has_user_settings(const struct pfs_pg_settings *given);

/* Let the recovery of a copy end with a promotion, so that the server accepts clients before it
 * writes its buffers. The server then has a new timeline, and its files lag behind. Call
 * pfs_pg_cluster_detach() first. *out: whether this is possible; store it in the field `promotes`
 * of struct pfs_pg_child. */
int pfs_pg_recovery_skip_checkpoint(const struct pfs_pg_cluster *c, struct pfs_pg_settings *s,
                                    bool *out) PFS_MUST_USE;

#endif
