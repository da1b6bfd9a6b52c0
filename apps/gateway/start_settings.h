/* Chooses the Postgres settings with which the server of a gateway's database starts. Threads: only
 * the thread that holds the database (database_impl.h). */
#ifndef PFS_APPS_GATEWAY_START_SETTINGS_H
#define PFS_APPS_GATEWAY_START_SETTINGS_H

#include "apps/gateway/database/database_impl.h"
#include "pg/instance/instance.h"

/* Add the settings of the gateway, its operator and the database to s. */
int pfs_db_choose_settings(const struct pfs_db *db, enum pfs_db_purpose purpose,
                           const struct pfs_pg_cluster *c, const char *hba_file,
                           struct pfs_pg_settings *s) PFS_MUST_USE;

/* Reset each max_* setting that the database no longer overrides to the value in the cluster's
 * configuration. The instance must already be configured. */
int pfs_db_restore_limits(const struct pfs_db *db, struct pfs_pg_instance *i) PFS_MUST_USE;

#endif
