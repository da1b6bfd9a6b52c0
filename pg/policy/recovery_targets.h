/* Cancels leftover recovery settings. A cluster that was once recovered from a backup, or was a
 * standby, often still has them, since a primary ignores them. A standby that pagefs creates from
 * the cluster would obey them: it would stop at the old target, or delete WAL that backups need
 * from the archive. */
#ifndef PFS_PG_POLICY_RECOVERY_TARGETS_H
#define PFS_PG_POLICY_RECOVERY_TARGETS_H

#include "pg/process/server.h"

/* Add the settings that override the leftover recovery settings, for Postgres 12 and later. Errors:
 * the cluster's configuration can't be read. */
int pfs_pg_recovery_targets_cancel(struct pfs_pg_settings *s,
                                   const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
